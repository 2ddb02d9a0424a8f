//! When a holder may serve its copy, and what a relayed copy says about its origin.

use protocol_base::limits::CATALOG_SILENCE_MAX;

use super::{CheckedRegistry, Head, at, head, hear, id, known, limits, pull, whole};
use crate::catalog::{CatalogVersion, Reachability};

fn issued(seconds: u64, sequence: u64) -> Head {
    Head { issued: at(seconds).1, ..head(1, sequence) }
}

/// Returns a registry that has pulled version 5, whose head is from second 100.
fn holder(now: u64) -> CheckedRegistry {
    let mut registry = CheckedRegistry::new(limits());
    hear(&mut registry, now, &issued(100, 5), 1);
    assert_eq!(pull(&mut registry, now, whole(5, 3)), Some(id(1)));
    registry
}

fn serves(registry: &CheckedRegistry, seconds: u64) -> bool {
    let (copy, (now, wall)) = (CatalogVersion { epoch: 1, sequence: 5 }, at(seconds));
    registry.holding(id(1)).unwrap().may_serve(copy, now, wall)
}

#[test]
fn a_holder_stops_when_its_copy_is_outdated_or_its_origin_closes_or_falls_silent() {
    let week = 100 + CATALOG_SILENCE_MAX.as_secs();
    let closing = Head { peers: 0, contacts: Vec::new(), ..issued(101, 5) };
    for (heads, last, first_refused) in [
        (vec![], Some(week - 1), week),
        (vec![(200, issued(200, 6)), (250, issued(250, 7))], Some(259), 260),
        (vec![(101, closing.clone())], None, 101),
        (vec![(101, closing), (200, issued(200, 5))], Some(week + 99), week + 100),
    ] {
        let mut registry = holder(100);
        for (seconds, head) in &heads {
            hear(&mut registry, *seconds, head, 1);
        }
        assert!(last.is_none_or(|seconds| serves(&registry, seconds)), "{heads:?}");
        assert!(!serves(&registry, first_refused), "{heads:?}");
    }
}

#[test]
fn a_relayed_copy_is_as_old_as_its_head() {
    let mut registry = holder(5_000);
    registry.note_relayed(at(5_000).1, id(1), at(90).1);
    let status = known(&registry, 5_000, 1);
    assert_eq!((status.current_at, status.reach), (Some(at(100).1), Reachability::Unreached));
    hear(&mut registry, 6_000, &issued(6_000, 5), 1);
    assert_eq!(known(&registry, 6_000, 1).reach, Reachability::Reached);
}

#[test]
fn a_catalog_without_its_signed_form_is_pulled_once_and_stays_complete() {
    let mut registry = holder(100);
    registry.want_copies(at(100).0, |_| false);
    assert_eq!(pull(&mut registry, 130, super::PullOutcome::Unreached), Some(id(1)));
    assert!(registry.stored_versions().contains_key(&id(1)) && registry.next_deadline().is_none());
}
