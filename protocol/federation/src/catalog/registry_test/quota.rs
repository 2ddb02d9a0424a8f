//! Tests of catalog quotas and eviction.

use std::collections::BTreeSet;

use protocol_base::limits::{
    CATALOG_GROWTH, CATALOG_KEPT, CATALOG_TRIAL, SUMMARY_CROWDED_PAUSE, SUMMARY_RATE_BYTES,
};

use super::super::catalog_test::head;
use super::super::{CatalogVersion, Head, PullOutcome, Reachability, RegistryLimits};
use super::{CheckedRegistry, at, head_at, hear, id, known, limits, pull, whole};

#[test]
fn pulls_in_progress_count_towards_the_quota() {
    let mut registry = CheckedRegistry::new(limits());
    for seed in 1..=4 {
        hear(&mut registry, 0, &Head { entries: 90, ..head(seed, 1) }, seed);
    }
    let room: Vec<u64> = (0..4).map(|_| registry.next_pull(at(0).0).unwrap().entries_max).collect();
    assert_eq!(room, [100, 100, 50, 50]);
}

#[test]
fn restored_cluster_without_entries_is_pulled_again() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    pull(&mut registry, 1, whole(5, 3));
    let (_, kept) = registry.take_changed().pop().unwrap();
    let mut again = CheckedRegistry::new(limits());
    assert!(again.restore(at(0).0, kept.clone().unwrap(), false));
    assert_eq!((known(&again, 0, 1).held, known(&again, 0, 1).current_at), (0, None));
    assert_eq!(pull(&mut again, 0, whole(5, 3)), Some(id(1)));
    let blocked = RegistryLimits { blocked: BTreeSet::from([id(1)]), ..limits() };
    assert!(!CheckedRegistry::new(blocked).restore(at(0).0, kept.unwrap(), true));
}

#[test]
fn quotas_bound_what_is_pulled() {
    let mut registry = CheckedRegistry::new(limits());
    for (seed, entries) in [(1, 90), (2, 90), (3, 90)] {
        hear(&mut registry, 0, &head(seed, 1), seed);
        let pull = registry.next_pull(at(0).0).unwrap();
        assert!(pull.entries_max <= 100);
        let room = 250 - 90 * (u64::from(seed) - 1);
        assert_eq!(pull.entries_max, room.min(100), "cluster {seed}");
        registry.pulled(at(0), pull.cluster, whole(1, entries), (None, 0));
    }
    // A catalog that outgrows its space loses its entries and is queried remotely.
    hear(&mut registry, 1, &Head { entries: 71, ..head(1, 2) }, 1);
    assert_eq!(registry.evict_for_next_pull(at(1).0, at(1).1), [id(1)]);
    assert_eq!(
        (known(&registry, 1, 1).held, known(&registry, 1, 1).reach),
        (0, Reachability::TooLarge)
    );
    assert!(registry.next_pull(at(1).0).unwrap().is_too_large);
    let summed =
        PullOutcome::Summed { version: CatalogVersion { epoch: 1, sequence: 2 }, bytes: 9 };
    registry.pulled(at(1), id(1), summed, (None, 0));
    // Its head declares a smaller catalog.
    hear(&mut registry, 600, &head(1, 3), 1);
    assert_eq!(pull(&mut registry, 600, whole(3, 1)), Some(id(1)));
    assert_eq!(known(&registry, 600, 1).reach, Reachability::Reached);
}

#[test]
fn reservation_follows_the_declared_size() {
    let mut registry = CheckedRegistry::new(RegistryLimits {
        entries_of_one: 1 << 20,
        entries: 1 << 20,
        ..limits()
    });
    for seed in 1..=4 {
        hear(&mut registry, 0, &Head { entries: 0, ..head(seed, 1) }, seed);
        assert_eq!(registry.next_pull(at(0).0).unwrap().entries_max, CATALOG_GROWTH);
    }
}

#[test]
fn reservations_do_not_evict_a_stored_catalog() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &Head { entries: 50, ..head(1, 1) }, 1);
    pull(&mut registry, 0, whole(1, 50));
    registry.used(at(0).1, id(1));
    for seed in [2, 3] {
        hear(&mut registry, 1, &Head { entries: 100, ..head(seed, 1) }, seed);
        assert!(!registry.next_pull(at(1).0).unwrap().is_too_large);
    }
    hear(&mut registry, 2, &Head { entries: 51, ..head(1, 2) }, 1);
    assert_eq!(registry.evict_for_next_pull(at(2).0, at(2).1), []);
}

#[test]
fn oversized_catalog_is_summarised_at_a_limited_rate() {
    let mut registry = CheckedRegistry::new(limits());
    let large = |sequence| Head { entries: 101, ..head(1, sequence) };
    let summed = |sequence, bytes| PullOutcome::Summed {
        version: CatalogVersion { epoch: 1, sequence },
        bytes,
    };
    hear(&mut registry, 0, &large(1), 1);
    assert!(registry.clone().next_pull(at(0).0).unwrap().is_too_large);
    assert_eq!(pull(&mut registry, 0, summed(1, 1_000 * SUMMARY_RATE_BYTES)), Some(id(1)));
    assert!(registry.is_too_large(id(1)));
    assert_eq!(pull(&mut registry, 5_000, summed(1, 0)), None, "nothing changed");
    hear(&mut registry, 10, &large(2), 1);
    assert_eq!(pull(&mut registry, 999, summed(2, 0)), None, "the summary rate limit applies");
    assert_eq!(pull(&mut registry, 1_000, summed(2, 0)), Some(id(1)));
    // An evicted summary is fetched again after a pause.
    let later = 1_000 + SUMMARY_CROWDED_PAUSE.as_secs();
    for (is_kept, again) in [(true, None), (false, Some(id(1)))] {
        let mut registry = registry.clone();
        registry.summaries_kept(at(1_000).0, |_| is_kept);
        assert_eq!(pull(&mut registry, later - 1, summed(2, 0)), None);
        assert_eq!(pull(&mut registry, later, summed(2, 0)), again);
    }
    let reach = |seconds| known(&registry, seconds, 1).reach;
    assert_eq!(
        (reach(11), reach(1_000)),
        (Reachability::TooLarge, Reachability::Unreached),
        "a silent cluster is unreachable"
    );
    // Its head declares a smaller catalog.
    hear(&mut registry, 1_001, &head(1, 3), 1);
    assert!(!registry.next_pull(at(1_001).0).unwrap().is_too_large);
}

#[test]
fn evicts_unused_catalogs_but_never_used_ones() {
    let mut registry = CheckedRegistry::new(limits());
    for seed in 1..=3 {
        hear(&mut registry, 0, &head_at(seed, 0, 80), seed);
        pull(&mut registry, 0, whole(1, 80));
    }
    let week = CATALOG_TRIAL.as_secs();
    registry.used(at(week - 5).1, id(1));
    registry.used(at(week - 5).1, id(3));
    let (now, wall) = at(week);
    for seed in 1..=3 {
        hear(&mut registry, week, &head_at(seed, week, 80), seed);
    }
    assert_eq!(registry.evict_for_next_pull(now, wall), [], "no pull is due");
    hear(&mut registry, week, &head_at(4, week, 90), 4);
    assert_eq!(registry.evict_for_next_pull(now, wall), [id(2)]);
    assert_eq!(registry.evict_for_next_pull(now, wall), [], "there is room now");
    let kept = registry.take_changed().into_iter().find(|(cluster, _)| *cluster == id(2));
    assert_eq!(kept.unwrap().1.unwrap().held, 0);
    let taken = registry.next_pull(now).unwrap();
    assert_eq!((taken.cluster, taken.entries_max), (id(4), 90));
    registry.pulled((now, wall), id(4), whole(1, 90), (Some(90), 90));
    // The evicted catalog cannot return by displacing used or new ones.
    hear(&mut registry, week + 60, &head_at(2, week + 60, 80), 2);
    assert_eq!(registry.evict_for_next_pull(at(week + 60).0, at(week + 60).1), []);
    assert!(registry.next_pull(at(week + 60).0).unwrap().is_too_large);
    assert_eq!([1, 3, 4].map(|seed| known(&registry, week + 60, seed).held), [80, 80, 90]);
}

#[test]
fn nothing_is_evicted_for_a_catalog_over_the_cluster_quota() {
    let mut registry = CheckedRegistry::new(limits());
    for seed in 1..=3 {
        hear(&mut registry, 0, &head_at(seed, 0, 80), seed);
        pull(&mut registry, 0, whole(1, 80));
    }
    let late = 2 * CATALOG_TRIAL.as_secs();
    hear(&mut registry, late, &head_at(4, late, 101), 4);
    assert_eq!(registry.evict_for_next_pull(at(late).0, at(late).1), []);
}

#[test]
fn new_clusters_do_not_evict_a_used_offline_cluster() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 1), 1);
    pull(&mut registry, 0, whole(1, 3));
    registry.used(at(0).1, id(1));
    let later = 2 * CATALOG_KEPT.as_secs();
    for seed in 2..20 {
        let second = later + u64::from(seed) * 3_600;
        hear(&mut registry, second, &head_at(seed, second, 3), seed);
    }
    assert_eq!(known(&registry, later + 99 * 3_600, 1).held, 3);
}
