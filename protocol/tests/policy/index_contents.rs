//! The bucket setting that lets search cover the text of documents.

use protocol_base::WallTime;
use protocol_metadata::metadata::{
    Access, Command, Draft, Effect, FeatureLevel, RequestId, StampedCommand, apply_stamped, query,
};

use super::*;
use crate::cluster::grant;

fn index(bucket: &str, is_on: bool) -> Op {
    Op::Setting(SettingOp::Bucket {
        name: name(bucket),
        setting: BucketSetting::IndexContents(is_on),
    })
}

fn indexed(cluster: &Cluster) -> Vec<String> {
    query::content_buckets(&cluster.state).unwrap().iter().map(ToString::to_string).collect()
}

fn command_of(op: Op) -> Command {
    let at = WallTime::from_unix_millis(300);
    Command { request: RequestId([3; 16]), at, actor: Actor::System, op }
}

/// Applies a command, and returns whether it notifies the indexer.
fn notifies(cluster: &mut Cluster, op: Op) -> bool {
    let entry =
        StampedCommand { command: command_of(op.clone()), reading: cluster.reading, client: None };
    let effects = {
        let mut draft = Draft::new(&cluster.state);
        apply_stamped(&mut draft, cluster.index + 1, &entry).unwrap().unwrap();
        draft.take_effects()
    };
    cluster.admin(op);
    effects.contains(&Effect::SettingsChanged)
}

#[test]
fn it_needs_level_4() {
    for is_on in [true, false] {
        assert_eq!(index("box", is_on).required_level(), FeatureLevel(4));
        let refusal = cluster_at(3).refusal("bob", index("box", is_on));
        assert!(refusal.to_string().contains("feature level 4"), "{refusal}");
    }
}

#[test]
fn only_the_owner_changes_it_and_the_change_is_audited() {
    let mut cluster = cluster_with(LATEST, true);
    cluster.admin(grant("box", "ann", Access::Write));
    cluster.set_policy(&[allow("eve", "*", "box box/*")]);
    for user in ["ann", "eve", "uma", NOBODY] {
        cluster.refusal(user, index("box", true));
    }
    cluster.refusal("admin", index("missing", true));
    cluster.run("bob", index("box", true)).unwrap();
    assert_eq!(indexed(&cluster), ["box"]);
    let log = query::audit_log(&cluster.state, None, 1).unwrap();
    assert_eq!(log[0].describe().1, "change bucket box: index contents true");
}

#[test]
fn each_change_of_the_indexed_buckets_notifies_the_indexer() {
    let mut cluster = cluster();
    assert!(notifies(&mut cluster, index("docs", true)));
    assert!(notifies(&mut cluster, index("box", true)));
    assert!(!notifies(&mut cluster, index("box", true)));
    assert_eq!(indexed(&cluster), ["box", "docs"]);

    assert!(notifies(&mut cluster, index("box", false)));
    assert!(!notifies(&mut cluster, Op::RemoveBucket { name: name("box") }));
    assert!(notifies(&mut cluster, Op::RemoveBucket { name: name("docs") }));
    cluster.admin(Op::CreateBucket { name: name("docs") });
    assert!(indexed(&cluster).is_empty());
}

#[test]
fn every_indexed_bucket_is_listed() {
    let mut cluster = cluster();
    for count in 1..=40 {
        let bucket = format!("box-{count}");
        cluster.admin(Op::CreateBucket { name: name(&bucket) });
        cluster.admin(index(&bucket, true));
        assert_eq!(indexed(&cluster).len(), count);
    }
}

#[test]
fn encodings_are_unchanged() {
    let encoded = hex::encode(command_of(index("box", true)).encode().unwrap());
    assert_eq!(encoded, "0103030303030303030303030303030303ac0200330003626f780701");
    let mut cluster = cluster_at(4);
    cluster.admin(index("box", true));
    assert_eq!(hex::encode(&cluster.state[&b"B\x0cbox"[..]]), "0103626f78");
}
