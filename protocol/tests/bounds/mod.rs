//! Tests that every Raft command has a worst case, that its work stays within fixed counts, and that
//! it keeps its feature level and its audit entry.

mod steps;

use std::collections::BTreeSet;

use protocol_checks::worst_cases::GROUPS;
use protocol_checks::worst_cases::world::{Work, World};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::oidc::OidcOp;
use protocol_metadata::metadata::alerts::AlertOp;
use protocol_metadata::metadata::follows::FollowOp;
use protocol_metadata::metadata::friends::FriendOp;
use protocol_metadata::metadata::https::HttpsOp;
use protocol_metadata::metadata::path_grant::PathGrantOp;
use protocol_metadata::metadata::s3::{BucketChange, VersionChange};
use protocol_metadata::metadata::{BucketSetting, FeatureLevel, Op};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Returns the variants of the enum that `T` expects where `probe` has a string, if it expects one.
fn variants<T: DeserializeOwned>(probe: Value) -> Vec<String> {
    let error = serde_json::from_value::<T>(probe).err().unwrap().to_string();
    let expected = error.strip_prefix("unknown variant `?`").unwrap_or_default();
    expected.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

fn all_commands() -> BTreeSet<String> {
    let mut commands = BTreeSet::new();
    let mut add = |parent: &str, children: Vec<String>| {
        commands.remove(parent);
        commands.extend(children.is_empty().then(|| parent.to_owned()));
        commands.extend(children.iter().map(|child| format!("{parent}.{child}")));
    };
    for name in variants::<Op>(json!("?")) {
        add(&name, variants::<Op>(json!({ &name: "?" })));
    }
    add("S3.ConfigureBucket", variants::<BucketChange>(json!("?")));
    add("S3.SetVersion", variants::<VersionChange>(json!("?")));
    add("Login.Account", variants::<AccountOp>(json!("?")));
    add("Login.Oidc", variants::<OidcOp>(json!("?")));
    add("Setting.Bucket", variants::<BucketSetting>(json!("?")));
    add("Share.Grant", variants::<PathGrantOp>(json!("?")));
    add("Setting.Friend", variants::<FriendOp>(json!("?")));
    add("Setting.Follow", variants::<FollowOp>(json!("?")));
    add("Setting.Https", variants::<HttpsOp>(json!("?")));
    add("Setting.Alert", variants::<AlertOp>(json!("?")));
    commands
}

fn is_bounded(work: &Work) -> bool {
    work.reads <= 40_000
        && work.read_bytes <= 64 << 20
        && work.decoded_bytes <= 16 << 20
        && work.writes <= 20_000
        && work.written_bytes <= 16 << 20
        && work.pattern_steps <= 24_000_000
}

/// Replicas of different builds diverge if a released row changes. A new command adds a row.
fn check_levels_and_audits(measured: &[Work]) {
    let row = |work: &Work| format!("{} level={} audit={}", work.command, work.level, work.audit);
    let rows: BTreeSet<String> = measured.iter().map(row).collect();
    let golden = include_str!("../vectors/commands.txt").lines().map(str::to_owned).collect();
    let (new, gone) = (&rows - &golden, &golden - &rows);
    assert!(rows == golden, "commands.txt lacks {new:#?}, and no command matches {gone:#?}");
}

#[test]
#[ignore = "long"]
fn every_command_has_a_worst_case_within_the_bounds() {
    let mut measured = Vec::new();
    for group in GROUPS {
        let mut world = World::new(FeatureLevel::LATEST);
        group(&mut world);

        measured.append(&mut world.measured);
    }
    let covered: BTreeSet<String> = measured.iter().map(|work| work.command.clone()).collect();
    let missing = &all_commands() ^ &covered;
    assert!(missing.is_empty(), "add a worst case to protocol/checks for {missing:?}");
    check_levels_and_audits(&measured);
    measured.retain(|work| !is_bounded(work));
    assert!(measured.is_empty(), "these commands do too much work: {measured:#?}");
}
