//! Tests of lifecycle rules: what the scan proposes, and what the state machine then removes.

use protocol_metadata::metadata::s3::{
    BucketChange, Expiration, LifecycleRule, LifecycleScan, RuleFilter, S3Op, VersionChange, query,
};
use protocol_metadata::metadata::{Actor, Op};

use super::store::{DAY_MS, HOUR_MS, change, configure, key};
use crate::cluster::Cluster;

fn rule(prefix: &str) -> LifecycleRule {
    let filter = RuleFilter { prefix: prefix.to_owned(), ..RuleFilter::default() };
    LifecycleRule { enabled: true, filter, ..LifecycleRule::default() }
}

impl Cluster {
    fn set_rules(&mut self, rules: &[LifecycleRule]) {
        self.s3(configure(BucketChange::Lifecycle(rules.to_vec()))).unwrap();
    }

    fn scan(&self) -> Vec<S3Op> {
        let (bucket, revision) = query::lifecycle_revisions(&self.state, None).unwrap().remove(0);
        let (mut scan, mut ops) = (LifecycleScan::new(bucket, revision), Vec::new());
        while !scan.is_done() {
            ops.extend(scan.step(&self.state, self.now).unwrap());
        }
        ops
    }

    fn expire(&mut self, ops: Vec<S3Op>) {
        for op in ops {
            self.apply(Actor::System, Op::S3(op)).unwrap();
        }
    }

    /// Lets time pass in ticks of an hour at most, then runs the lifecycle rules.
    pub(super) fn run_rules_after(&mut self, millis: u64) {
        (0..millis / HOUR_MS).for_each(|_| self.pass(HOUR_MS));
        self.pass(millis % HOUR_MS);
        self.expire(self.scan());
    }
}

#[test]
fn objects_and_uploads_expire_at_the_midnight_after_their_last_day() {
    let mut cluster = Cluster::new().with_bucket(false);
    let expiration = Some(Expiration::Days(1));
    cluster.set_rules(&[LifecycleRule { expiration, abort_days: Some(1), ..rule("tmp/") }]);
    cluster.pass(1);
    for number in 0..300 {
        cluster.write(&format!("tmp/{number}"));
    }
    cluster.write("kept");
    let upload = cluster.start("tmp/big");
    cluster.run_rules_after(2 * DAY_MS - 2);
    assert_eq!(cluster.ids("").len(), 301);
    cluster.run_rules_after(1);
    assert_eq!((cluster.ids("").len(), cluster.ids("kept").len()), (1, 1));
    assert_eq!(query::upload(&cluster.state, &key("tmp/big"), upload), Ok(None));
}

#[test]
fn noncurrent_versions_expire_unless_they_are_kept_or_locked() {
    let mut cluster = Cluster::new().with_bucket(true);
    let ids: Vec<_> = (0..5).map(|_| cluster.write("a")).collect();
    cluster.s3(change("a", ids[0], VersionChange::LegalHold(true))).unwrap();
    let noncurrent = LifecycleRule { noncurrent_days: Some(1), ..rule("") };
    cluster.set_rules(&[LifecycleRule { noncurrent_kept: Some(1), ..noncurrent.clone() }]);
    cluster.run_rules_after(DAY_MS);
    assert_eq!(cluster.ids("a"), [ids[4], ids[3], ids[0]]);

    cluster.s3(change("a", ids[0], VersionChange::LegalHold(false))).unwrap();
    cluster.set_rules(&[LifecycleRule { expiration: Some(Expiration::Days(1)), ..noncurrent }]);
    cluster.run_rules_after(0);
    assert_eq!(cluster.ids("a")[1..], [ids[4]], "the current version only gets a marker");
    // The marker's age counts from the next hourly checkpoint.
    cluster.run_rules_after(DAY_MS + HOUR_MS);
    cluster.run_rules_after(0);
    assert!(cluster.ids("a").is_empty());
}

#[test]
fn a_write_or_new_rules_void_a_proposed_expiry() {
    let mut cluster = Cluster::new().with_bucket(false);
    cluster.write("a");
    cluster.set_rules(&[LifecycleRule { expiration: Some(Expiration::Days(1)), ..rule("") }]);
    for interfere in [
        |cluster: &mut Cluster| _ = cluster.write("a"),
        |cluster: &mut Cluster| cluster.set_rules(&[]),
    ] {
        cluster.pass(DAY_MS);
        let ops = cluster.scan();
        assert_eq!(ops.len(), 1);
        interfere(&mut cluster);
        cluster.expire(ops);
        assert!(cluster.find("a", None).is_some());
    }
}
