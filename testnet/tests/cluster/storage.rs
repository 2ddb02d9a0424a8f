//! The `storage` scenario is deterministic, and its workload reaches everything that it checks.

use std::collections::BTreeSet;

use shoal_testnet::sim::scenario::storage::{Options, Workload, run};

#[test]
fn a_seed_determines_the_run() {
    let options = Options::default();
    let first = run(21, &options).unwrap();
    assert_ne!(run(22, &options).unwrap().summary, first.summary);
    assert_eq!(run(21, &options).unwrap(), first);
}

/// A cluster that rejects every request would pass all checks.
#[test]
fn every_operation_succeeds_and_every_deadline_passes() {
    let (options, mut missing) =
        (Options::default(), BTreeSet::from_iter(Workload::Storage.expected_counts()));
    // The `simulation` step of `testnet/test` runs seeds 1 to 20. Seed 2 is repeated here, because
    // few runs see a multipart upload expire.
    for seed in [2].into_iter().chain(21..=80) {
        let outcome = run(seed, &options).unwrap();
        assert_eq!(outcome.violations, [], "{}", outcome.summary);
        missing.retain(|name| !outcome.counts.contains_key(name));
        if missing.is_empty() {
            break;
        }
    }
    assert!(missing.is_empty(), "never reached: {missing:?}");
}
