//! Tests of the order and timing of catalog pulls.

use protocol_base::limits::{
    CATALOG_BAN, CATALOG_CHANGE_PAUSE, CATALOG_CHANGES_FREE, CATALOG_FAULTS_MAX,
    CATALOG_PULL_PENALTY, CATALOG_RETRY, CATALOG_RETRY_HEARD, CATALOG_SLOW, CATALOG_UNPROVEN_MAX,
    CATALOG_UNUSED_MAX,
};
use protocol_base::{ClusterId, WallTime};

use super::super::catalog_test::head;
use super::super::{CatalogVersion, Head, Pull, PullOutcome, Reachability, RegistryLimits};
use super::{CheckedRegistry, at, hear, id, known, limits, pull, pull_many, whole};

#[test]
fn pulls_a_catalog_until_complete_and_after_each_change() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    assert_eq!(known(&registry, 0, 1).current_at, None);
    assert_eq!(pull(&mut registry, 1, whole(5, 3)), Some(id(1)));
    assert_eq!(pull(&mut registry, 2, whole(5, 3)), None, "nothing is new");
    let now = known(&registry, 9, 1);
    assert_eq!((now.held, now.reach, now.current_at), (3, Reachability::Reached, Some(at(1).1)));
    // A refreshed head confirms that the stored entries are current.
    let life = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 5) };
    hear(&mut registry, 30, &life, 1);
    assert_eq!(known(&registry, 30, 1).current_at, Some(at(30).1));
    hear(&mut registry, 40, &head(1, 6), 1);
    assert_eq!(known(&registry, 40, 1).current_at, Some(at(30).1));
    // Each cluster has at most one pull in progress.
    assert!(registry.next_pull(at(41).0).is_some());
    assert!(registry.next_pull(at(41).0).is_none());
}

#[test]
fn unreachable_cluster_backs_off_until_its_next_head() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    let mut tries = 0;
    for second in 0..600 {
        tries += u64::from(pull(&mut registry, second, PullOutcome::Unreached).is_some());
    }
    assert!((8..14).contains(&tries), "{tries} tries in ten minutes");
    assert_eq!(known(&registry, 600, 1).reach, Reachability::Unreached);
    let deadline = registry.next_deadline().unwrap();
    assert!(deadline > at(600).0);
    // A new head brings the retry forward, but not once per head.
    let soon = 600 + CATALOG_RETRY_HEARD.as_secs();
    for sequence in 6..16 {
        hear(&mut registry, 600, &head(1, sequence), 1);
        assert_eq!(pull(&mut registry, 600, whole(6, 1)), None);
    }
    assert_eq!(pull(&mut registry, soon, whole(15, 1)), Some(id(1)));
    assert_eq!(known(&registry, soon, 1).reach, Reachability::Reached);
}

#[test]
fn never_pulls_a_version_older_than_the_stored_one() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    // The contact was ahead of the gossiped head.
    assert_eq!(pull(&mut registry, 1, whole(9, 3)), Some(id(1)));
    hear(&mut registry, 20, &head(1, 7), 1);
    assert_eq!(registry.next_pull(at(30).0), None, "a newer version is stored");
    hear(&mut registry, 40, &head(1, 10), 1);
    assert_eq!(
        registry.next_pull(at(40).0).unwrap().version,
        CatalogVersion { epoch: 1, sequence: 10 }
    );
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    let first = registry.next_pull(at(0).0).unwrap();
    hear(&mut registry, 1, &head(1, 6), 1);
    registry.pulled(at(1), first.cluster, whole(5, 3), (None, 0));
    assert_eq!(registry.next_pull(at(1).0), None, "a lagging contact is not retried at once");
    assert_eq!(
        registry.next_pull(at(3).0).unwrap().version,
        CatalogVersion { epoch: 1, sequence: 6 }
    );
}

#[test]
fn repeated_invalid_data_causes_a_temporary_ban() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    let mut second = 0;
    for _ in 0..CATALOG_FAULTS_MAX {
        while pull(&mut registry, second, PullOutcome::Invalid).is_none() {
            second += 1;
        }
    }
    assert_eq!(known(&registry, second, 1).reach, Reachability::Banned);
    hear(&mut registry, second + 600, &head(1, 6), 1);
    assert_eq!(pull(&mut registry, second + 600, whole(6, 1)), None);
    let after = second + CATALOG_BAN.as_secs();
    assert_eq!(registry.next_deadline(), Some(at(second).0.after(CATALOG_BAN)));
    assert_eq!(pull(&mut registry, after, whole(6, 1)), Some(id(1)));
}

#[test]
fn new_catalog_waits_longer_but_does_not_starve() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 1), 1);
    pull(&mut registry, 0, whole(1, 3));
    let waits = CATALOG_PULL_PENALTY.as_secs();
    hear(&mut registry, 10, &head(2, 1), 2);
    hear(&mut registry, 20, &head(1, 2), 1);
    assert_eq!(pull(&mut registry, 20, whole(2, 3)), Some(id(1)));
    hear(&mut registry, 11 + waits, &head(1, 3), 1);
    assert_eq!(
        pull(&mut registry, 11 + waits, whole(1, 3)),
        Some(id(2)),
        "the new catalog has waited long enough"
    );
}

#[test]
fn unproven_clusters_do_not_block_responsive_ones() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 100, ..limits() });
    hear(&mut registry, 0, &head(1, 1), 1);
    pull(&mut registry, 0, whole(1, 3));
    (2..20).for_each(|seed| drop(hear(&mut registry, 1, &head(seed, 1), seed)));
    let started: Vec<Pull> = (0..20).map_while(|_| registry.next_pull(at(1).0)).collect();
    assert_eq!(started.len(), CATALOG_UNPROVEN_MAX);
    assert_eq!(registry.next_deadline(), None, "a pull must end first");
    hear(&mut registry, 20, &head(1, 2), 1);
    assert_eq!(pull(&mut registry, 20, whole(2, 3)), Some(id(1)));
    // A cluster that failed goes after those not tried yet.
    registry.pulled(at(20), started[0].cluster, PullOutcome::Unreached, (None, 0));
    let later = 20 + CATALOG_RETRY.as_secs();
    let next = registry.next_pull(at(later).0).unwrap().cluster;
    assert!(started.iter().all(|started| started.cluster != next));
}

#[test]
fn constantly_changing_catalog_is_throttled() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 1), 1);
    let free = u64::from(CATALOG_CHANGES_FREE);
    pull_many(&mut registry, 0, whole(1, 3), free);
    hear(&mut registry, 10, &head(1, 2), 1);
    let minute = u64::try_from(60_000 / CATALOG_CHANGE_PAUSE.as_millis()).unwrap();
    assert_eq!(pull_many(&mut registry, 10, whole(2, 3), free + minute), Some(id(1)));
    for second in 11..70 {
        hear(&mut registry, second, &head(1, second), 1);
        assert_eq!(pull(&mut registry, second, whole(second, 3)), None, "{second}");
    }
    assert_eq!(pull(&mut registry, 70, whole(70, 3)), Some(id(1)));
    // Small batches and failed pulls do not evade the limit.
    for (from, taken, is_whole) in [(1_000, free, true), (2_000, minute, false)] {
        let mut brought = 0;
        for second in from..from + 600 {
            hear(&mut registry, second, &head(1, second), 1);
            let end = if is_whole { whole(second, 3) } else { PullOutcome::Unreached };
            brought += pull_many(&mut registry, second, end, taken).map_or(0, |_| taken);
        }
        assert!(brought <= taken + 10 * minute, "{brought}");
        assert!(brought >= 5 * minute, "{brought}");
    }
}

#[test]
fn used_catalogs_do_not_wait_for_unused_ones() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 100, ..limits() });
    for seed in 1..20 {
        hear(&mut registry, 0, &head(seed, 1), seed);
        pull(&mut registry, 0, whole(1, 3));
    }
    registry.used(at(1).1, id(19));
    (1..20).for_each(|seed| drop(hear(&mut registry, 60 + u64::from(seed), &head(seed, 2), seed)));
    let next =
        |registry: &mut CheckedRegistry| registry.next_pull(at(90).0).map(|pull| pull.cluster);
    let started: Vec<ClusterId> = (0..20).map_while(|_| next(&mut registry)).collect();
    assert_eq!(started.len(), CATALOG_UNUSED_MAX + 1);
    assert_eq!(started.last(), Some(&id(19)));
}

#[test]
fn returning_used_cluster_does_not_queue_behind_new_ones() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 100, ..limits() });
    hear(&mut registry, 0, &head(1, 1), 1);
    pull(&mut registry, 0, whole(1, 3));
    registry.used(at(0).1, id(1));
    hear(&mut registry, 10, &head(1, 2), 1);
    for second in 10..1_000 {
        pull(&mut registry, second, PullOutcome::Unreached);
    }
    for seed in 2..20 {
        hear(&mut registry, 1_000, &head(seed, 1), seed);
    }
    let silent = core::iter::from_fn(|| registry.next_pull(at(1_000).0)).count();
    assert_eq!(silent, CATALOG_UNPROVEN_MAX);
    hear(&mut registry, 1_001, &head(1, 3), 1);
    let soon = 1_001 + CATALOG_RETRY_HEARD.as_secs();
    assert_eq!(registry.next_pull(at(soon).0).map(|pull| pull.cluster), Some(id(1)));
}

#[test]
fn slow_clusters_do_not_block_fast_ones() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 100, ..limits() });
    for seed in 1..20 {
        hear(&mut registry, 0, &head(seed, 1), seed);
        let cluster = registry.next_pull(at(0).0).unwrap().cluster;
        // All but the first respond slowly.
        let took = if cluster == id(1) { 0 } else { CATALOG_SLOW.as_secs() + 1 };
        registry.pulled(at(took), cluster, whole(1, 3), (Some(3), 3));
    }
    (1..20).for_each(|seed| drop(hear(&mut registry, 60, &head(seed, 2), seed)));
    let started: Vec<ClusterId> =
        (0..20).map_while(|_| Some(registry.next_pull(at(60).0)?.cluster)).collect();
    assert_eq!(started.len(), CATALOG_UNPROVEN_MAX + 1);
    assert!(started.contains(&id(1)));
}
