//! Thinned history, free restores, and uploads that a bucket's owner pays for.

use std::sync::Arc;

use protocol_base::limits::{THIN_ROWS_STEP, THINNED_VERSIONS_MAX};
use protocol_metadata::metadata::path_grant::{PathGrantOp, Recipient};
use protocol_metadata::metadata::s3::{BucketChange, Origin, PutObject, S3Op};
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::trash::{TrashOp, TrashRefusal};
use protocol_metadata::metadata::{
    Access, Actor, BucketSetting, Content, ContentType, Op, Precondition, QuotaOp, Refusal,
    SettingOp, check_room, query, thinning,
};
use protocol_samples::ops;

use super::{begin, charge, part, set_bucket, set_quota, usage_of};
use crate::cluster::{Applied, Cluster, assert_golden, command_line, name, object, root};

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
const FILE: &str = "home-bob/shared/file";

/// Returns a cluster in which `bob` has a quota of 100 bytes, and a home that `ann` edits a part of.
fn household() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.run("bob", Op::Setting(SettingOp::CreateHome)).unwrap();
    cluster.admin(set_quota("bob", Some(100), None));
    save(&mut cluster, "bob", "home-bob/shared/", 0).unwrap();
    let (bucket, recipient) = (name("home-bob"), Recipient::User(name("ann")));
    let share = PathGrantOp::Set { bucket, key: name("shared/"), recipient, access: Access::Write };
    cluster.run("bob", share.into()).unwrap();
    cluster
}

/// Writes new content, checks that `check_room` predicted the result, and returns the version.
fn save(cluster: &mut Cluster, user: &str, target: &str, size: u64) -> Result<u64, Refusal> {
    let (actor, file) = (Actor::User(name(user)), object(target));
    let room = check_room(&cluster.state, &actor, Arc::default(), &file, size, cluster.now);
    let (root, upload) = (root(&cluster.index.to_string()), cluster.upload());
    let content = Content { root, size, content_type: ContentType::default(), upload };
    let result = cluster.apply(actor, ops::put(file.bucket, file.key, content)).map(drop);
    assert_eq!(room.unwrap(), result);
    result.map(|()| cluster.index)
}

fn delete(cluster: &mut Cluster, target: &str) -> Applied {
    let (file, precondition) = (object(target), Precondition::default());
    cluster.run("bob", Op::Delete { bucket: file.bucket, key: file.key, precondition })
}

fn restore(cluster: &mut Cluster, target: &str, version: u64) -> Applied {
    let (file, precondition) = (object(target), Precondition::default());
    cluster.run("bob", Op::Restore { bucket: file.bucket, key: file.key, version, precondition })
}

fn thin(bucket: &str, is_on: bool) -> Op {
    Op::Setting(SettingOp::Bucket {
        name: name(bucket),
        setting: BucketSetting::ThinHistory(is_on),
    })
}

fn versions(cluster: &Cluster, target: &str) -> Vec<u64> {
    let file = object(target);
    let all = query::versions(&cluster.state, &file.bucket, &file.key, None, 1000).unwrap();
    all.iter().map(|it| it.version).collect()
}

fn wait(cluster: &mut Cluster, millis: u64) {
    cluster.pass(millis);
    while thinning::has_due_sweep(&cluster.state).unwrap() {
        cluster.apply(Actor::System, Op::Quota(QuotaOp::Sweep)).unwrap();
    }
}

#[test]
fn no_way_of_saving_fills_a_home() {
    for way in ["in place", "recipient", "delete", "temporary", "backup"] {
        let (cluster, scratch) = (&mut household(), "home-bob/shared/file~");
        let original = save(cluster, "bob", FILE, 30).unwrap();
        for _ in 0..150 {
            wait(cluster, MINUTE_MS);
            match way {
                "delete" => drop(delete(cluster, FILE).unwrap()),
                "backup" => _ = cluster.admin(ops::rename(object(FILE), object(scratch))),
                _ => {}
            }
            let user = if way == "recipient" { "ann" } else { "bob" };
            save(cluster, user, if way == "temporary" { scratch } else { FILE }, 30).expect(way);
            if way == "temporary" {
                cluster.run(user, ops::rename(object(scratch), object(FILE))).unwrap();
            }
            delete(cluster, scratch).unwrap();
        }
        let kept = [FILE, scratch].map(|it| versions(cluster, it)).concat();
        assert!(
            kept.len() < 20 && (way == "backup" || kept.contains(&original)),
            "{way}: {kept:?}"
        );
        assert_eq!(usage_of(cluster, "bob").total(), 30, "{way}");
    }
}

#[test]
fn versions_of_each_age_and_the_one_before_a_burst_survive() {
    let (cluster, file) = (&mut household(), object(FILE));
    for _ in 0..16 * 48 {
        save(cluster, "bob", FILE, 40).unwrap();
        wait(cluster, 30 * MINUTE_MS);
    }
    let kept = query::versions(&cluster.state, &file.bucket, &file.key, None, 100).unwrap();
    for period in [60 * MINUTE_MS, DAY_MS, 7 * DAY_MS].map(u128::from) {
        let mut ages = kept.iter().map(|it| cluster.now.since(it.modified).as_millis());
        assert!(ages.any(|age| age > period && age <= 3 * period), "{period}: {kept:?}");
    }
    let to = cluster.now;
    wait(cluster, 1);
    cluster.admin(ops::rename(file.clone(), object("home-bob/locked")));
    for _ in 0..200 {
        save(cluster, "bob", "home-bob/locked", 60).unwrap();
        wait(cluster, MINUTE_MS);
    }
    wait(cluster, 20 * DAY_MS);
    assert!(versions(cluster, "home-bob/locked").len() <= 4, "the sweep thins an idle file");
    let revert = TrashOp::Revert { name: file, to, precondition: Precondition::default() };
    cluster.run("bob", Op::Trash(revert)).unwrap();
}

#[test]
fn trash_and_versioned_history_are_bounded_by_refusing_writes() {
    for is_versioned in [false, true] {
        let cluster = &mut household();
        if is_versioned {
            let change = BucketChange::Versioning { enabled: true };
            cluster.admin(Op::S3(S3Op::ConfigureBucket { name: name("home-bob"), change }));
        }
        let files = [0, 1, 2, 3, 4].map(|number| {
            let file = format!("home-bob/{}", if is_versioned { 0 } else { number });
            let version = save(cluster, "bob", &file, 100).unwrap();
            delete(cluster, &file).unwrap();
            (file, version)
        });
        wait(cluster, 29 * DAY_MS);
        cluster.admin(thin("docs", true));
        assert_eq!(save(cluster, "bob", "docs/a", 1), Err(TrashRefusal::HistoryFull.into()));
        for (file, version) in files {
            restore(cluster, &file, version).unwrap();
        }
        assert!(save(cluster, "bob", "home-bob/0", 100).is_err());
    }
}

#[test]
fn an_upload_completes_although_a_lowered_quota_has_filled_the_history() {
    let cluster = &mut super::cluster();
    cluster.set_versioning(true);
    cluster.admin(thin("box", true));
    save(cluster, "bob", "box/a", 600).unwrap();
    save(cluster, "bob", "box/a", 1).unwrap();
    let id = cluster.start("a");
    part(cluster, id, 1, 50).unwrap();
    cluster.admin(set_bucket("box", None, Some(100)));
    assert_eq!(save(cluster, "bob", "box/b", 1), Err(TrashRefusal::HistoryFull.into()));
    let whole = PutObject { origin: Origin::Multipart(id), size: 50, ..cluster.new_put("a", 1) };
    cluster.submit(whole).expect("its parts already counted");
}

#[test]
fn a_restore_is_free_but_makes_no_room_for_new_content() {
    let cluster = &mut household();
    cluster.admin(ops::keep_versions(name("docs"), Some(3)));
    let mut version = save(cluster, "bob", "docs/a", 100).unwrap();
    for _ in 0..5 {
        restore(cluster, "docs/a", version).unwrap();
        version = cluster.index;
    }
    cluster.run("bob", ops::rename(object("docs/a"), object("docs/b"))).unwrap();
    assert_eq!(usage_of(cluster, "bob").total(), 100);
    let refusal = save(cluster, "bob", "docs/b", 100).unwrap_err();
    assert!(refusal.to_string().contains("--thin-history true"), "{refusal}");
    delete(cluster, "docs/b").unwrap();
    wait(cluster, DAY_MS);
    save(cluster, "bob", "docs/b", 70).unwrap();
    assert_eq!(usage_of(cluster, "bob").total(), 70);
}

#[test]
fn an_existing_bucket_is_counted_in_steps_once_its_owner_opts_in() {
    let cluster = &mut household();
    cluster.admin(set_quota("bob", None, None));
    let files = 2 * THIN_ROWS_STEP as u64;
    for number in (0..files).chain([0; 110]) {
        save(cluster, "bob", &format!("docs/{number}"), 1).unwrap();
    }
    assert_eq!(versions(cluster, "docs/0").len(), 111);
    cluster.run("bob", thin("docs", true)).unwrap();
    for file in ["docs/0", "docs/99"] {
        save(cluster, "bob", file, 6).unwrap();
    }
    wait(cluster, 1);
    assert_eq!(usage_of(cluster, "bob").total(), files + 10);
    assert_eq!(versions(cluster, "docs/0").len(), THINNED_VERSIONS_MAX);
    cluster.run("bob", thin("docs", false)).unwrap();
    assert_eq!(usage_of(cluster, "bob").total(), files + 110);
}

#[test]
fn the_owner_pays_for_an_upload_only_if_it_is_for_their_bucket() {
    let cluster = &mut household();
    cluster.admin(set_quota("ann", Some(1), None));
    save(cluster, "bob", FILE, 90).unwrap();
    let upload = begin(cluster, "ann");
    let charge_for = |bucket, bytes| {
        Op::Quota(QuotaOp::ChargeUploadFor {
            upload,
            bytes,
            is_shared: false,
            bucket: name(bucket),
        })
    };
    let own_quota = Err(Refusal::UserQuotaExceeded { user: name("ann"), limit: 1, used: 0 });
    assert_eq!(cluster.run("ann", charge_for("docs", 2)), own_quota);
    cluster.run("ann", charge_for("home-bob", 80)).unwrap();
    cluster.run("ann", charge(upload, 10, false)).unwrap();
    assert_eq!(
        cluster.run("ann", charge_for("home-bob", 200)),
        Err(ShareRefusal::OwnerFull.into())
    );
    assert_eq!(cluster.run("ann", Op::Pin { root: root("x"), size: 1, upload }), own_quota);

    // The state now gets a row of every kind, whose encodings must never change.
    wait(cluster, 10 * MINUTE_MS);
    let version = save(cluster, "ann", FILE, 90).unwrap();
    restore(cluster, FILE, version).unwrap();
    let commands = [thin("docs", true), charge_for("docs", 2), Op::Quota(QuotaOp::Sweep)];
    let mut lines = commands.map(command_line).to_vec();
    let refusal = Refusal::from(TrashRefusal::HistoryFull);
    lines.push(format!("refusal {}", hex::encode(refusal.encode().unwrap())));
    let rows = cluster.state.iter();
    let rows =
        rows.filter(|it| matches!(it.0[..], [b'8', 4..=7, ..] | [b'B', 13, ..] | [b'^', 6, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("history.txt"));
}
