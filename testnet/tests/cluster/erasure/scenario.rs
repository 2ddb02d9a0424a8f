//! The `erasure` scenario is deterministic, reaches what it checks and detects its injected bug.

use std::collections::BTreeSet;

use protocol_base::fault_injection::Bug;
use shoal_testnet::sim::scenario::storage::{Options, Workload, run, violated_by};

use crate::cluster::helpers::seeds_from;

fn options() -> Options {
    Options { workload: Workload::Erasure, ..Options::default() }
}

/// A cluster that converts nothing would pass all checks.
#[test]
#[ignore = "long"]
fn runs_repeat_and_reach_conversions_decoded_reads_and_recoveries() {
    let (options, mut missing) =
        (options(), BTreeSet::from_iter(Workload::Erasure.expected_counts()));
    // The first seeds are known to reach everything together. The others are for when the workload changes.
    for seed in [1, 36, 6].into_iter().chain(21..=60) {
        let outcome = run(seed, &options).unwrap();
        assert_eq!(outcome.violations, [], "{}", outcome.summary);
        missing.retain(|name| !outcome.counts.contains_key(name));
        if missing.is_empty() {
            assert_eq!(run(seed, &options).unwrap(), outcome);
            break;
        }
    }
    assert!(missing.is_empty(), "never reached: {missing:?}");
}

#[test]
#[ignore = "long"]
fn detects_early_release_of_replicas() {
    assert_detected(Bug::ReleaseEarly);
}

#[test]
#[ignore = "long"]
fn detects_an_acknowledgement_before_all_fragments() {
    assert_detected(Bug::AckBeforeFragments);
}

fn assert_detected(bug: Bug) {
    let options = Options { bug: Some(bug), ..options() };
    let is_detected = |seed: u64| {
        let violations = run(seed, &options).unwrap().violations;
        violations.iter().any(|found| Some(found.property) == violated_by(bug))
    };
    assert!(seeds_from(1, 20).any(is_detected));
}
