//! Tests of which heads the registry accepts and forwards, and which clusters it evicts.

use core::time::Duration;
use std::collections::BTreeSet;

use bytes::Bytes;
use protocol_base::limits::{
    CATALOG_CLOCK_SKEW_MAX, CATALOG_EXPIRY, CATALOG_HEAD_PAUSE, CATALOG_KEPT, CATALOG_NEW_BURST,
    CATALOG_NEW_FORWARD_INTERVAL, CATALOG_RESIDENCY_MIN, CATALOG_TRIAL,
};
use protocol_base::{Instant, WallTime};

use super::super::catalog_test::{head, key};
use super::super::pace::silent_after;
use super::super::{CatalogVersion, ClusterKey, Head, HeadOutcome, Reachability, RegistryLimits};
use super::{CheckedRegistry, at, head_at, hear, id, known, limits, pull, whole};

#[test]
fn accepts_newer_heads_and_ignores_older_ones() {
    let mut registry = CheckedRegistry::new(limits());
    assert_eq!(hear(&mut registry, 0, &head(1, 5), 1), HeadOutcome::New(id(1)));
    for sequence in [5, 4, 1] {
        assert_eq!(hear(&mut registry, 60, &head(1, sequence), 1), HeadOutcome::Old, "{sequence}");
    }
    let earlier = Head { issued: WallTime::from_unix_millis(9_000_000), ..head(1, 4) };
    assert_eq!(hear(&mut registry, 60, &earlier, 1), HeadOutcome::Old, "rolled back");
    assert!(matches!(hear(&mut registry, 60, &head(1, 9), 2), HeadOutcome::Refused(_)));
    assert_eq!(hear(&mut registry, 60, &head(1, 6), 1), HeadOutcome::New(id(1)));
    let next_epoch = Head { version: CatalogVersion { epoch: 2, sequence: 1 }, ..head(1, 1) };
    assert_eq!(hear(&mut registry, 61, &next_epoch, 1), HeadOutcome::New(id(1)));
}

#[test]
fn own_head_is_forwarded_once_and_not_stored() {
    let mut registry = CheckedRegistry::new(limits());
    assert_eq!(hear(&mut registry, 9, &head(0, 5), 0), HeadOutcome::New(id(0)));
    for sequence in [5, 4] {
        assert_eq!(hear(&mut registry, 60, &head(0, sequence), 0), HeadOutcome::Old, "{sequence}");
    }
    assert_eq!(hear(&mut registry, 60, &head(0, 6), 0), HeadOutcome::New(id(0)));
    assert_eq!((registry.known(at(60).0), registry.take_changed()), (Vec::new(), Vec::new()));
}

#[test]
fn refreshes_are_rate_limited_but_changes_are_not() {
    let mut registry = CheckedRegistry::new(limits());
    let mut refresh = head(1, 5);
    hear(&mut registry, 100, &refresh, 1);
    let pause = CATALOG_HEAD_PAUSE.as_secs();
    refresh.issued = WallTime::from_unix_millis(50_000);
    assert_eq!(hear(&mut registry, 101, &refresh, 1), HeadOutcome::Old);
    assert_eq!(hear(&mut registry, 101, &head(1, 6), 1), HeadOutcome::New(id(1)));
    let refresh = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 6) };
    assert_eq!(hear(&mut registry, 101 + pause, &refresh, 1), HeadOutcome::New(id(1)));
}

#[test]
fn admission_of_new_clusters_is_rate_limited() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 10_000, ..limits() });
    let mut news = 0;
    for seed in 0..2_000_u16 {
        let mut bytes = [7; 32];
        bytes[..2].copy_from_slice(&seed.to_be_bytes());
        let secret = ClusterKey::from_seed(bytes);
        let head = Head { key: secret.public(), ..head(1, 1) };
        let heard = registry.on_gossiped_head(at(1).0, at(1).1, &head.sign(&secret).unwrap());
        news += u32::from(matches!(heard, HeadOutcome::New(_)));
    }
    assert!((CATALOG_NEW_BURST..CATALOG_NEW_BURST + 2).contains(&news), "{news}");
}

#[test]
fn rapid_changes_are_recorded_but_not_all_forwarded() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 1, &head(1, 1), 1);
    assert_eq!(hear(&mut registry, 1, &head(1, 2), 1), HeadOutcome::Soon);
    assert_eq!(registry.next_pull(at(1).0).unwrap().version.sequence, 2);
    assert_eq!(hear(&mut registry, 2, &head(1, 3), 1), HeadOutcome::New(id(1)));
}

#[test]
fn requested_head_is_forwarded_when_it_arrives_by_gossip() {
    let mut registry = CheckedRegistry::new(limits());
    let signed = |sequence| head(1, sequence).sign(&key(1)).unwrap();
    registry.on_fetched_head(at(1).0, at(1).1, &signed(1));
    assert_eq!(hear(&mut registry, 1, &head(1, 1), 1), HeadOutcome::New(id(1)));
    assert_eq!(hear(&mut registry, 1, &head(1, 1), 1), HeadOutcome::Old);
    registry.on_fetched_head(at(3).0, at(3).1, &signed(3));
    assert_eq!(hear(&mut registry, 3, &head(1, 2), 1), HeadOutcome::Old);
    assert_eq!(hear(&mut registry, 3, &head(1, 3), 1), HeadOutcome::New(id(1)));
    registry.on_fetched_head(at(5).0, at(5).1, &signed(3));
    assert_eq!(hear(&mut registry, 5, &head(1, 3), 1), HeadOutcome::Old);
}

#[test]
fn ignores_heads_from_the_future() {
    let mut registry = CheckedRegistry::new(limits());
    let ahead = CATALOG_CLOCK_SKEW_MAX.as_secs() + 2;
    let head_of = |seconds: u64| Head { issued: at(seconds).1, ..head(1, 1) };
    assert_eq!(hear(&mut registry, 1, &head_of(ahead), 1), HeadOutcome::Old);
    assert_eq!(hear(&mut registry, 1, &head_of(ahead - 1), 1), HeadOutcome::New(id(1)));
}

#[test]
fn silent_cluster_is_reported_unreachable() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    pull(&mut registry, 1, whole(5, 3));
    let late = silent_after(2).as_secs() + 1;
    assert_eq!(known(&registry, late - 1, 1).reach, Reachability::Reached);
    let silent = known(&registry, late, 1);
    assert_eq!(
        (silent.reach, silent.current_at, silent.held),
        (Reachability::Unreached, Some(at(1).1), 3)
    );
    let refresh = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 5) };
    hear(&mut registry, late, &refresh, 1);
    assert_eq!(known(&registry, late, 1).reach, Reachability::Reached);
}

#[test]
fn only_the_stored_version_can_be_confirmed() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    pull(&mut registry, 1, whole(5, 3));
    let late = silent_after(2).as_secs() + 1;
    for (sequence, reach, current) in
        [(6, Reachability::Unreached, 1), (5, Reachability::Reached, late)]
    {
        registry.confirm(at(late).0, at(late).1, &head(1, sequence).sign(&key(1)).unwrap());
        let status = known(&registry, late, 1);
        assert_eq!((status.reach, status.current_at), (reach, Some(at(current).1)));
    }
}

#[test]
fn counts_untracked_clusters() {
    let mut registry =
        CheckedRegistry::new(RegistryLimits { allowed: BTreeSet::from([id(1)]), ..limits() });
    hear(&mut registry, 0, &head(1, 1), 1);
    assert_eq!(registry.clusters(), 2);
    (2..9).for_each(|seed| drop(hear(&mut registry, 0, &head(seed, 1), seed)));
    assert_eq!((registry.known(at(0).0).len(), registry.clusters()), (1, 2 + limits().clusters));
}

#[test]
fn new_clusters_do_not_evict_active_ones() {
    let mut registry = CheckedRegistry::new(limits());
    for seed in 1..=4 {
        hear(&mut registry, 0, &head(seed, 1), seed);
    }
    for _ in 1..=4 {
        pull(&mut registry, 0, whole(1, 3));
    }
    assert_eq!(hear(&mut registry, 1, &head(5, 1), 5), HeadOutcome::Old, "every cluster is active");
    // One cluster has been silent for a long time.
    let later = CATALOG_KEPT.as_secs() + 1;
    for seed in [1, 3, 4] {
        hear(&mut registry, later, &head(seed, 2), seed);
    }
    registry.take_changed();
    assert_eq!(hear(&mut registry, later, &head(5, 1), 5), HeadOutcome::New(id(5)));
    let gone: Vec<_> =
        registry.take_changed().into_iter().filter(|(_, kept)| kept.is_none()).collect();
    assert_eq!(gone, [(id(2), None)], "its entries are deleted too");
    for seed in 6..100 {
        hear(&mut registry, later, &head(seed, 1), seed);
    }
    let known = registry.known(at(later).0);
    assert_eq!(known.len(), 4);
    assert_eq!(known.iter().filter(|known| known.held > 0).count(), 3);
}

#[test]
fn unused_newcomers_cannot_hold_every_slot() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 8, ..limits() });
    for seed in 1..=8 {
        hear(&mut registry, seed.into(), &head(seed, 1), seed);
        pull(&mut registry, seed.into(), whole(1, 3));
    }
    registry.used(at(9).1, id(1));
    let later = CATALOG_RESIDENCY_MIN.as_secs() + 9;
    assert_eq!(
        hear(&mut registry, later - 8, &head(9, 1), 9),
        HeadOutcome::Old,
        "newcomers have a guaranteed time"
    );
    assert_eq!(hear(&mut registry, later, &head(9, 1), 9), HeadOutcome::New(id(9)));
    let known = |registry: &CheckedRegistry, seed| {
        registry.known(at(later).0).into_iter().any(|known| known.cluster == id(seed))
    };
    assert!(known(&registry, 7) && !known(&registry, 8), "the latest eligible newcomer is evicted");
    // An established cluster stays, even if it is unused.
    let month = 4 * CATALOG_TRIAL.as_secs();
    for seed in [1, 2, 3, 4, 5, 6, 7, 9] {
        hear(&mut registry, month, &head_at(seed, month, 3), seed);
    }
    pull(&mut registry, month, whole(1, 3));
    assert_eq!(hear(&mut registry, month, &head_at(10, month, 3), 10), HeadOutcome::Old);
}

#[test]
fn own_and_blocked_clusters_are_not_tracked() {
    let none = |limits: RegistryLimits| {
        let mut registry = CheckedRegistry::new(limits);
        hear(&mut registry, 0, &head(1, 1), 1) == HeadOutcome::Old
    };
    assert!(!none(limits()));
    // The own cluster's head is forwarded but not stored.
    let mut registry = CheckedRegistry::new(RegistryLimits { own: id(1), ..limits() });
    assert_eq!(hear(&mut registry, 0, &head(1, 1), 1), HeadOutcome::New(id(1)));
    assert_eq!(hear(&mut registry, 0, &head(1, 1), 1), HeadOutcome::Old);
    assert!(registry.known(at(0).0).is_empty() && registry.next_pull(at(0).0).is_none());
    assert!(none(RegistryLimits { blocked: BTreeSet::from([id(1)]), ..limits() }));
    assert!(!none(RegistryLimits { allowed: BTreeSet::from([id(1)]), ..limits() }));
}

#[test]
fn untracked_head_is_forwarded_once() {
    let mut registry =
        CheckedRegistry::new(RegistryLimits { allowed: BTreeSet::from([id(2)]), ..limits() });
    assert_eq!(hear(&mut registry, 0, &head(1, 5), 1), HeadOutcome::New(id(1)));
    for sequence in [5, 4] {
        assert_eq!(hear(&mut registry, 60, &head(1, sequence), 1), HeadOutcome::Old, "{sequence}");
    }
    assert_eq!(hear(&mut registry, 60, &head(1, 6), 1), HeadOutcome::New(id(1)));
    assert!(registry.known(at(60).0).is_empty() && registry.next_pull(at(60).0).is_none());
    assert!(registry.take_changed().is_empty(), "nothing is persisted");
    // An expired cluster is no longer counted.
    assert_eq!(registry.clusters(), 2);
    registry.expire(at(CATALOG_EXPIRY.as_secs() + 60).1);
    assert_eq!(registry.clusters(), 1);
}

#[test]
fn newcomers_share_a_forwarding_limit_without_starving() {
    let mut registry = CheckedRegistry::new(RegistryLimits { clusters: 100, ..limits() });
    (0..=51).for_each(|seed| drop(hear(&mut registry, 0, &head(seed, 1), seed)));
    registry.used(at(0).1, id(1));
    // All but the last change once a second, until the burst allowance is used up.
    let seconds = 40;
    let last = 10;
    let mut forwarded = [0; 51];
    for second in 1..=seconds {
        for seed in 1..=50 {
            let heard = hear(&mut registry, second, &head(seed, 1 + second), seed);
            assert_ne!(heard, HeadOutcome::Old, "the head is still recorded");
            let is_forwarded = second > seconds - last && heard == HeadOutcome::New(id(seed));
            forwarded[usize::from(seed)] += u128::from(is_forwarded);
        }
    }
    let allowed = u128::from(last) * 1_000 / CATALOG_NEW_FORWARD_INTERVAL.as_millis();
    let of_new: u128 = forwarded[2..].iter().sum();
    assert!((allowed..=2 * allowed).contains(&of_new), "{of_new}");
    assert_eq!(forwarded[1], last.into(), "a locally used cluster is exempt");
    assert_eq!(hear(&mut registry, seconds, &head(51, 2), 51), HeadOutcome::New(id(51)));
}

#[test]
fn registry_survives_a_restart() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head(1, 5), 1);
    pull(&mut registry, 1, whole(5, 3));
    let kept: Vec<_> = registry.take_changed().into_iter().filter_map(|(_, kept)| kept).collect();
    let mut again = CheckedRegistry::new(limits());
    for one in kept {
        assert!(again.restore(at(0).0, one, true));
    }
    let now = known(&again, 0, 1);
    assert_eq!((now.held, now.current_at), (3, Some(at(1).1)));
    assert_eq!(
        hear(&mut again, 1, &head(1, 4), 1),
        HeadOutcome::Old,
        "no rollback after a restart"
    );
    assert_eq!(again.next_pull(Instant::ZERO.after(Duration::from_secs(9))), None);
    assert_eq!(again.heads(9), [head(1, 5).sign(&key(1)).unwrap()]);
    assert_eq!(again.heads(0), Vec::<Bytes>::new());
}

#[test]
fn silent_cluster_expires_and_old_heads_do_not_revive_it() {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, 0, &head_at(1, 0, 3), 1);
    pull(&mut registry, 1, whole(1, 3));
    hear(&mut registry, 0, &head_at(2, 9, 3), 2);
    let late = CATALOG_EXPIRY.as_secs();
    registry.take_changed();
    registry.expire(at(late).1);
    assert_eq!(registry.take_changed(), []);
    registry.expire(at(late + 1).1);
    assert_eq!(registry.take_changed(), [(id(1), None)], "its entries are deleted too");
    assert_eq!(hear(&mut registry, late + 1, &head_at(1, 0, 3), 1), HeadOutcome::Old);
    assert_eq!(hear(&mut registry, late + 1, &head_at(1, late, 3), 1), HeadOutcome::New(id(1)));
    assert_eq!(registry.known(at(late).0).len(), 2);
}
