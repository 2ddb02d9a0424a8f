//! Tests of object lock under S3 and native commands.

use protocol_metadata::metadata::s3::{
    BucketChange, DefaultRetention, Period, Retention, RetentionMode, S3Refusal, VersionChange,
};
use protocol_metadata::metadata::{Access, Op, Precondition, Refusal};
use protocol_samples::ops;

use super::store::{DAY_MS, change, configure, delete};
use crate::cluster::{Applied, Cluster, LATEST, grant, name};

const LOCKED: Applied = Err(Refusal::S3(S3Refusal::Locked));

fn retaining(level: u32, mode: RetentionMode) -> Cluster {
    let mut cluster = Cluster::at_level(level).with_bucket(true);
    let retention = DefaultRetention { mode, period: Period::Days(2) };
    cluster.s3(configure(BucketChange::ObjectLock(Some(retention)))).unwrap();
    cluster.admin(grant("box", "ann", Access::Write));
    cluster
}

#[test]
fn no_native_command_removes_a_locked_version() {
    for level in [2, LATEST] {
        let mut cluster = retaining(level, RetentionMode::Compliance);
        cluster.put("bob", "box/a").unwrap();
        let id = cluster.ids("a")[0];
        let set = |content_type, public| {
            ops::set_object(name("box"), name("a"), None, content_type, public)
        };
        assert_eq!(cluster.run("admin", set(Some(name("text/plain")), None)), LOCKED);
        let published = cluster.admin(set(None, Some(true)));
        // From level 3, a locked version keeps its number.
        let version = if level == 2 { published } else { id.0 };
        let remove = Op::DeleteVersion { bucket: name("box"), key: name("a"), version };
        assert_eq!(cluster.run("admin", remove.clone()), LOCKED);
        cluster.admin(ops::keep_versions(name("box"), Some(1)));
        cluster.put("bob", "box/a").unwrap();
        let precondition = Precondition::default();
        cluster.admin(Op::Delete { bucket: name("box"), key: name("a"), precondition });
        cluster.pass(DAY_MS);
        assert!(cluster.find("a", Some(id)).is_some());
        assert!(cluster.run("admin", Op::RemoveBucket { name: name("box") }).is_err());
        cluster.pass(DAY_MS);
        cluster.admin(remove);
        assert_eq!(cluster.find("a", Some(id)), None);
    }
}

#[test]
fn compliance_mode_can_only_be_extended() {
    let mut cluster = retaining(LATEST, RetentionMode::Compliance);
    let id = cluster.write("a");
    let now = cluster.now;
    let mut set = |period: Option<(RetentionMode, u64)>| {
        let retention =
            period.map(|(mode, days)| Retention { mode, until: now.after_millis(days * DAY_MS) });
        let op = change("a", id, VersionChange::Retention { retention, bypass: true });
        cluster.run("admin", Op::S3(op))
    };
    assert_eq!(set(None), LOCKED);
    assert_eq!(set(Some((RetentionMode::Compliance, 1))), LOCKED);
    assert_eq!(set(Some((RetentionMode::Governance, 3))), LOCKED);
    set(Some((RetentionMode::Compliance, 3))).unwrap();
    assert_eq!(cluster.s3(delete("a", Some(id), true)), LOCKED);
    let suspend = cluster.s3(configure(BucketChange::Versioning { enabled: false }));
    assert_eq!(suspend, Err(Refusal::S3(S3Refusal::LockNeedsVersioning)));
}

#[test]
fn only_the_owner_bypasses_governance_mode_or_lifts_a_hold() {
    let mut cluster = retaining(LATEST, RetentionMode::Governance);
    let id = cluster.write("a");
    assert_eq!(cluster.s3(delete("a", Some(id), false)), LOCKED);
    assert_eq!(cluster.run("ann", Op::S3(delete("a", Some(id), true))), LOCKED);
    let hold = |is_on| change("a", id, VersionChange::LegalHold(is_on));
    cluster.run("ann", Op::S3(hold(true))).unwrap();
    assert_eq!(cluster.s3(delete("a", Some(id), true)), LOCKED);
    assert!(matches!(cluster.run("ann", Op::S3(hold(false))), Err(Refusal::Denied { .. })));
    cluster.s3(hold(false)).unwrap();
    cluster.s3(delete("a", Some(id), true)).unwrap();
    assert!(cluster.ids("a").is_empty());
}
