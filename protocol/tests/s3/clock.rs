//! Tests that a wall-clock jump never shortens a grace period, retention period or lifecycle age.

use protocol_base::WallTime;
use protocol_metadata::metadata::s3::{
    BucketChange, DefaultRetention, Expiration, LifecycleRule, Period, Retention, RetentionMode,
    S3Refusal, VersionChange, VersionId, query as s3_query,
};
use protocol_metadata::metadata::{
    Actor, ClockReading, Command, DueEntry, Op, RequestId, StampedCommand, Tags, query,
};
use protocol_samples::ops;

use super::store::{DAY_MS, HOUR_MS, change, configure, delete, key};
use crate::cluster::{Cluster, name};

/// Midnight on a day in 2026.
const START_MS: u64 = 20_500 * DAY_MS;

/// Wrong wall times: never set, two hours slow, two hours fast and decades ahead.
const WRONG_MS: [u64; 4] = [0, START_MS - 2 * HOUR_MS, START_MS + 2 * HOUR_MS, 2 * START_MS];

fn at(millis: u64) -> WallTime {
    WallTime::from_unix_millis(millis)
}

fn tags(value: &str) -> Tags {
    Tags::new([("t".to_owned(), value.to_owned())].into()).unwrap()
}

impl Cluster {
    fn timed(object_lock: bool) -> Self {
        let mut cluster = Self::new().with_bucket(object_lock);
        cluster.pass(START_MS);
        cluster
    }

    fn cluster_time(&self) -> WallTime {
        query::cluster_clock(&self.state).unwrap().unwrap().now
    }

    fn set_rule(&mut self, rule: LifecycleRule) {
        let rule = LifecycleRule { id: "rule".to_owned(), enabled: true, ..rule };
        self.s3(configure(BucketChange::Lifecycle(vec![rule]))).unwrap();
    }

    fn is_locked(&mut self, id: VersionId) -> bool {
        match self.s3(delete("a", Some(id), false)) {
            Ok(_) => false,
            Err(refusal) => refusal == S3Refusal::Locked.into() || panic!("{refusal}"),
        }
    }
}

/// Every pair of a wall time during an operation and one afterwards.
fn jumps() -> impl Iterator<Item = (WallTime, WallTime)> {
    let times = || WRONG_MS.into_iter().chain([START_MS]).map(at);
    times().flat_map(move |during| times().map(move |after| (during, after)))
}

#[test]
fn a_grace_period_lasts_its_length_whatever_the_wall_clock_does() {
    for (during, after) in jumps() {
        let mut cluster = Cluster::timed(false);
        let upload = cluster.upload();
        cluster.write("a");
        cluster.now = during;
        cluster.s3(delete("a", None, false)).unwrap();
        cluster.now = after;
        cluster.pass(999);
        let entries: Vec<DueEntry> = query::due(&cluster.state, at(u64::MAX - 1), 48).unwrap();
        cluster.apply(Actor::System, Op::Purge { entries }).unwrap();
        assert!(!cluster.is_freed(upload), "{during:?} {after:?}");
        cluster.pass(1);
        assert!(cluster.is_freed(upload), "{during:?} {after:?}");
    }
}

#[test]
fn only_differences_between_readings_of_one_term_count() {
    let mut cluster = Cluster::timed(false);
    let mut tick = |reading: Option<(u64, u64)>| {
        cluster.reading = reading.map(|(term, millis)| ClockReading {
            leader: 1,
            term,
            millis: START_MS + millis,
        });
        // A rejected command counts too.
        cluster.run("ann", Op::Purge { entries: Vec::new() }).unwrap_err();
        cluster.cluster_time().as_unix_millis() - START_MS
    };
    assert_eq!(tick(Some((1, 50))), 50);
    assert_eq!(tick(Some((1, 40))), 50);
    assert_eq!(tick(Some((1, 60))), 60);
    assert_eq!(tick(Some((2, 9_000))), 60);
    assert_eq!(tick(Some((2, 9_005))), 65);
    assert_eq!(tick(None), 65);
    assert_eq!(tick(Some((2, 20_000))), 65);
}

#[test]
fn a_leader_whose_clock_was_never_set_uses_cluster_time_for_timestamps() {
    let mut cluster = Cluster::timed(false);
    cluster.now = at(0);
    cluster.pass(5);
    cluster.write("a");
    assert_eq!(cluster.find("a", None).unwrap().object.modified, at(START_MS + 5));
}

#[test]
fn lifecycle_ages_are_not_shortened() {
    let current = LifecycleRule { expiration: Some(Expiration::Days(2)), ..Default::default() };
    let noncurrent = LifecycleRule { noncurrent_days: Some(2), ..Default::default() };
    for rule in [current, noncurrent] {
        for (during, after) in jumps() {
            let mut cluster = Cluster::timed(false);
            cluster.set_versioning(true);
            cluster.set_rule(rule.clone());
            cluster.now = during;
            cluster.write("a");
            cluster.write("a");
            let written = cluster.ids("a");
            cluster.now = after;
            cluster.run_rules_after(2 * DAY_MS - 1);
            assert_eq!(cluster.ids("a"), written, "{during:?} {after:?}");
            cluster.now = at(3 * START_MS);
            cluster.run_rules_after(HOUR_MS + 1);
            assert_ne!(cluster.ids("a"), written, "{during:?} {after:?}");
        }
    }
}

#[test]
fn tagging_does_not_restart_the_lifecycle_age() {
    let mut cluster = Cluster::timed(false);
    cluster.set_rule(LifecycleRule { expiration: Some(Expiration::Days(2)), ..Default::default() });
    let id = cluster.write("a");
    cluster.run_rules_after(2 * DAY_MS - 1);
    cluster.s3(change("a", id, VersionChange::Tags(tags("old")))).unwrap();
    cluster.run_rules_after(HOUR_MS + 1);
    assert_eq!(cluster.ids("a"), []);
    assert!(!cluster.state.keys().any(|key| key.starts_with(b"@v")));
}

#[test]
fn a_lifecycle_date_does_not_arrive_by_a_jump() {
    let mut cluster = Cluster::timed(false);
    cluster.write("a");
    let expiration = Some(Expiration::Date(at(START_MS + DAY_MS)));
    cluster.set_rule(LifecycleRule { expiration, ..Default::default() });
    cluster.now = at(2 * START_MS);
    cluster.run_rules_after(DAY_MS - 1);
    assert_eq!(cluster.ids("a").len(), 1);
    cluster.run_rules_after(1);
    assert_eq!(cluster.ids("a"), []);
}

#[test]
fn a_default_retention_is_not_shortened() {
    for (during, after) in jumps() {
        let mut cluster = Cluster::timed(true);
        let retention =
            DefaultRetention { mode: RetentionMode::Compliance, period: Period::Days(1) };
        cluster.s3(configure(BucketChange::ObjectLock(Some(retention)))).unwrap();
        cluster.now = during;
        let id = cluster.write("a");
        cluster.now = after;
        cluster.pass(DAY_MS - 1);
        assert!(cluster.is_locked(id), "{during:?} {after:?}");
        cluster.now = at(3 * START_MS);
        cluster.pass(1);
        assert!(!cluster.is_locked(id), "{during:?} {after:?}");
    }
}

#[test]
fn extending_a_retention_under_a_fast_clock_does_not_shorten_it() {
    let mut cluster = Cluster::timed(true);
    let id = cluster.write("a");
    let until = |millis| {
        let retention = Some(Retention { mode: RetentionMode::Compliance, until: at(millis) });
        change("a", id, VersionChange::Retention { retention, bypass: false })
    };
    cluster.s3(until(START_MS + DAY_MS)).unwrap();
    cluster.now = at(2 * START_MS);
    cluster.s3(until(2 * START_MS + 1)).unwrap();
    cluster.pass(DAY_MS - 1);
    assert!(cluster.is_locked(id));
    cluster.pass(1);
    assert!(!cluster.is_locked(id));
}

#[test]
fn a_locked_version_keeps_its_tags_number_owner_and_time() {
    let mut cluster = Cluster::timed(true);
    let id = cluster.write("a");
    cluster.s3(change("a", id, VersionChange::LegalHold(true))).unwrap();
    let before = cluster.find("a", None).unwrap();
    cluster.pass(5);
    let set = |tags, public| ops::set_object(name("box"), name("a"), tags, None, public);
    let locked = Err(S3Refusal::Locked.into());
    assert_eq!(cluster.run("admin", set(Some(tags("x")), None)), locked);
    assert_eq!(cluster.s3(change("a", id, VersionChange::Tags(tags("x")))), locked);
    cluster.s3(change("a", id, VersionChange::Tags(Tags::default()))).unwrap();

    let root = before.object.content.as_ref().unwrap().root;
    for public in [true, false] {
        cluster.admin(set(None, Some(public)));
        assert_eq!(query::is_public(&cluster.state, &root), Ok(public));
    }
    assert_eq!(s3_query::current(&cluster.state, &key("a")), Ok(Some(before)));
}

#[test]
fn the_formats_are_fixed() {
    let op = Op::Purge { entries: Vec::new() };
    let command = Command { request: RequestId([9; 16]), at: at(5), actor: Actor::System, op };
    let plain = command.encode().unwrap();
    let reading = Some(ClockReading { leader: 6, term: 7, millis: 8 });
    let entry =
        StampedCommand { command: command.clone(), reading, client: None }.encode().unwrap();
    assert_eq!(entry, [&[2, 6, 7, 8], &plain[1..]].concat());
    assert_eq!(Command::decode(&entry), Ok(command));

    let mut cluster = Cluster::at_level(2).with_bucket(true);
    cluster.now = at(100);
    cluster.raise_level(3);
    cluster.pass(0);
    let id = cluster.write("a");
    let retention = Some(Retention { mode: RetentionMode::Governance, until: at(120) });
    cluster.s3(change("a", id, VersionChange::Retention { retention, bypass: false })).unwrap();
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'@');
    let rows: Vec<(&[u8], &[u8])> = rows.map(|(key, value)| (&key[..], &value[..])).collect();
    let expected: [(&[u8], &[u8]); 3] = [
        (b"@c", &[1, 100, 1, 1, 1, 0, 11, 9, 9, 100]),
        (b"@t\0\0\0\0\0\0\0\x09", &[1, 100, 100]),
        (b"@vbox\0a\0\0\0\0\0\0\0\0\x0a", &[1, 0, 1, 120]),
    ];
    assert_eq!(rows, expected);
}
