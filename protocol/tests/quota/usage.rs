//! Tests of usage accounting across deletion, purging, bucket modes, upgrade and recovery.

use protocol_base::limits::{S3_UPLOAD_IDLE_MS, USAGE_COUNT_STEP};
use protocol_metadata::metadata::s3::S3Op;
use protocol_metadata::metadata::{
    Actor, ControlOp, FeatureLevel, Member, ObjectName, Op, Precondition, QuotaOp, Refusal, Usage,
    query,
};

use super::{begin, charge, cluster, part, pin, put, set_bucket, set_quota, usage_of};
use crate::cluster::{Cluster, LATEST, create_restricted, name, object, root};

fn delete(cluster: &mut Cluster, target: &str) {
    let ObjectName { bucket, key } = object(target);
    cluster.admin(Op::Delete { bucket, key, precondition: Precondition::default() });
}

#[test]
fn a_version_counts_for_as_long_as_its_bucket_keeps_it() {
    // After two writes, after the delete, and after the grace period.
    for (target, versioning, expected) in [
        ("docs/a", None, [30, 30, 0]),
        ("box/a", None, [20, 0, 0]),
        ("box/a", Some(true), [30, 30, 30]),
        ("box/a", Some(false), [20, 0, 0]),
    ] {
        let mut cluster = cluster();
        if let Some(enabled) = versioning {
            cluster.set_versioning(enabled);
        }
        put(&mut cluster, "bob", target, 10).unwrap();
        put(&mut cluster, "bob", target, 20).unwrap();
        let written = usage_of(&cluster, "bob").total();
        delete(&mut cluster, target);
        let deleted = usage_of(&cluster, "bob").total();
        cluster.pass(1000);
        let found = [written, deleted, usage_of(&cluster, "bob").total()];
        assert_eq!(found, expected, "{target} {versioning:?}");
    }
}

#[test]
fn parts_stop_counting_when_replaced_aborted_abandoned_or_removed_with_their_bucket() {
    let mut cluster = cluster();
    let [aborted, abandoned] = [(); 2].map(|()| cluster.start("a"));
    for (id, size) in [(aborted, 500), (aborted, 1), (abandoned, 20)] {
        part(&mut cluster, id, 1, size).unwrap();
    }
    assert_eq!(usage_of(&cluster, "bob"), Usage { parts: 21, ..Usage::default() });
    cluster.s3(S3Op::AbortMultipart { name: object("box/a"), id: aborted }).unwrap();
    assert_eq!(usage_of(&cluster, "bob").total(), 20);
    cluster.pass(S3_UPLOAD_IDLE_MS);
    assert_eq!(usage_of(&cluster, "bob").total(), 0);
    let id = cluster.start("a");
    part(&mut cluster, id, 1, 7).unwrap();
    cluster.admin(Op::RemoveBucket { name: name("box") });
    assert_eq!(usage_of(&cluster, "bob").total(), 0);
}

#[test]
fn blocks_outside_the_committed_content_count_until_the_upload_is_freed() {
    let mut cluster = cluster();
    let [abandoned, upload] = [(); 2].map(|()| begin(&mut cluster, "ann"));
    cluster.run("ann", charge(abandoned, 5, false)).unwrap();
    cluster.run("ann", charge(upload, 100, false)).unwrap();
    cluster.run("ann", Op::Pin { root: root("x"), size: 1, upload }).unwrap();
    for upload in [abandoned, upload] {
        cluster.run("ann", Op::EndUpload { upload }).unwrap();
    }
    assert_eq!(usage_of(&cluster, "ann"), Usage { pins: 1, uploads: 99, ..Usage::default() });
    cluster.run("ann", Op::Unpin { root: root("x") }).unwrap();
    cluster.pass(1000);
    assert_eq!(usage_of(&cluster, "ann"), Usage::default());
    assert!(!cluster.state.keys().any(|key| key.starts_with(b"8\x03")), "no charge is left");
}

/// Adds up a user's buckets and pins.
fn recount(cluster: &Cluster, user: &str) -> Usage {
    let principal = cluster.principal(user);
    let buckets = principal.buckets(&cluster.state, None, usize::MAX).unwrap();
    let owned = buckets.iter().filter(|(bucket, _)| bucket.owner.as_str() == user);
    let pins = principal.pins(&cluster.state, None, 1000).unwrap();
    Usage {
        objects: owned.map(|(bucket, _)| bucket.bytes).sum(),
        pins: pins.iter().map(|(pin, _)| pin.size).sum(),
        ..Usage::default()
    }
}

#[test]
fn the_upgrade_counts_existing_data_while_it_changes() {
    let mut cluster = Cluster::at_level(2);
    cluster.admin(create_restricted("eve"));
    pin(&mut cluster, "eve", "left behind", 1 << 30).unwrap();
    cluster.admin(Op::RemoveUser { name: name("eve") });
    cluster.admin(create_restricted("eve"));
    let count = USAGE_COUNT_STEP as u64 + 200;
    for number in 0..count {
        put(&mut cluster, "ann", &format!("b{number:04}/a"), number).unwrap();
        pin(&mut cluster, "eve", &number.to_string(), number).unwrap();
    }
    assert!(!cluster.state.keys().any(|key| key[0] == b'8'), "level 2 writes no usage");
    cluster.raise_level(LATEST);
    let early = cluster.run("admin", set_quota("ann", Some(1), None));
    assert!(matches!(early, Err(Refusal::Invalid { .. })), "{early:?}");

    let mut steps = 0;
    while query::is_counting_usage(&cluster.state).unwrap() {
        steps += 1;
        // These lie on both sides of the count's position.
        for number in (steps..count).step_by(50) {
            put(&mut cluster, "admin", &format!("b{number:04}/b"), 3).unwrap();
            cluster.admin(set_bucket(&format!("b{number:04}"), Some("eve"), None));
            cluster.run("eve", Op::Unpin { root: root(&number.to_string()) }).unwrap();
            pin(&mut cluster, "ann", &number.to_string(), 5).unwrap();
        }
        cluster.apply(Actor::System, Op::Quota(QuotaOp::Count)).unwrap();
    }
    assert_eq!(steps, 2);
    cluster.apply(Actor::System, Op::Quota(QuotaOp::Count)).unwrap();
    for user in ["ann", "eve"] {
        assert_eq!(usage_of(&cluster, user), recount(&cluster, user), "{user}");
    }
}

#[test]
fn recovery_counts_an_older_backup_once() {
    let mut cluster = Cluster::at_level(2).with_bucket(false);
    let id = cluster.start("a");
    part(&mut cluster, id, 1, 4).unwrap();
    put(&mut cluster, "bob", "docs/a", 30).unwrap();
    let member = query::members(&cluster.state, None, 1).unwrap().remove(0);
    for raft_id in [8, 9] {
        let (survivor, level) = (Member { raft_id, ..member.clone() }, FeatureLevel::LATEST);
        cluster.apply(Actor::System, Op::Control(ControlOp::Recover { survivor, level })).unwrap();
        assert_eq!(usage_of(&cluster, "bob"), Usage { objects: 30, parts: 4, ..Usage::default() });
    }
}
