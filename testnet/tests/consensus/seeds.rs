//! The `meta` scenario is deterministic, passes on correct code and detects injected bugs.

use shoal_testnet::sim::consensus::{InjectedBug, Options, run};
use shoal_testnet::sim::properties::Violation;

#[test]
#[ignore = "long"]
fn seed_determines_the_run() {
    let options = Options::default();
    let outcomes = || [21, 22].map(|seed| run(seed, &options).unwrap());
    let first = outcomes();
    assert_eq!(outcomes(), first);
    assert_ne!(first[0].digest, first[1].digest);
}

/// `testnet/test --full` also runs the seeds before these.
#[test]
#[ignore = "long"]
fn no_lost_writes_or_stale_reads_under_faults() {
    let (mut writes, mut reads) = (0, 0);
    for seed in 21..=24 {
        let outcome = run(seed, &Options::default()).unwrap();
        assert_eq!(outcome.violations, [], "{}", outcome.summary());
        assert!(outcome.writes.0 > 10 && outcome.reads.0 > 10, "{}", outcome.summary());
        writes += outcome.writes.0;
        reads += outcome.reads.0;
    }
    assert!(writes > 667 && reads > 667, "{writes} writes, {reads} reads");
}

/// In this seed, the leader crashes while promoting a peer that has voted but has no log entries.
/// No election succeeds without that peer's vote.
#[test]
fn voter_with_an_empty_log_can_vote() {
    let outcome = run(328, &Options::default()).unwrap();
    assert_eq!(outcome.violations, [], "{}", outcome.summary());
}

fn assert_detected(plant: InjectedBug, first: u64, count: u64) {
    let options = Options { plant: Some(plant), ..Options::default() };
    let detects_bug =
        |violation: &Violation| plant.violated_properties().contains(&violation.property);
    let found = (first..first + count)
        .find(|seed| run(*seed, &options).unwrap().violations.iter().any(detects_bug));
    assert!(found.is_some(), "{plant:?} was not detected in {count} seeds from {first}");
}

#[test]
#[ignore = "long"]
fn detects_leadership_resumed_after_restart() {
    assert_detected(InjectedBug::LeaderRestoreOn, 2, 20);
}

#[test]
#[ignore = "long"]
fn detects_stale_read() {
    assert_detected(InjectedBug::StaleRead, 5, 20);
}

#[test]
#[ignore = "long"]
fn detects_unsynced_vote() {
    assert_detected(InjectedBug::VoteNotSynced, 3, 100);
}

#[test]
#[ignore = "long"]
fn detects_reused_raft_id() {
    assert_detected(InjectedBug::ReusedId, 7, 20);
}

#[test]
#[ignore = "long"]
fn detects_lock_with_two_holders() {
    assert_detected(InjectedBug::LeaseCutShort, 8, 100);
}
