//! Tests of the priority of friends and of the limit on all other clusters.

use super::{
    CheckedRegistry, Head, PullOutcome, at, head, head_at, hear, id, known, limits, pull, whole,
};
use crate::catalog::Preference;

fn with_private_friend(seed: u8) -> CheckedRegistry {
    let mut registry = CheckedRegistry::new(limits());
    let friend = Preference::Friend {
        contacts: vec!["/roster".to_owned()],
        is_private: true,
        is_down: false,
    };
    registry.prefer(at(0).0, [(id(seed), friend)].into());
    registry
}

#[test]
fn a_friend_enters_a_full_registry_and_stays_until_it_is_removed() {
    let mut registry = with_private_friend(9);
    for seed in [1, 2, 3, 4, 9] {
        hear(&mut registry, 1, &head_at(seed, 1, 60), seed);
        assert_eq!(pull(&mut registry, 1, whole(1, 60)), Some(id(seed)));
        registry.used(at(1).1, id(seed));
    }
    assert_eq!(registry.known(at(1).0).iter().map(|known| known.held).sum::<u64>(), 240);
    assert_eq!(known(&registry, 1, 9).contacts, ["/roster"]);
    assert_eq!(registry.heads(9).len(), 4, "the friend's head is not passed on");
    assert!(registry.all_heads().told(&[id(9)]).is_empty());
    registry.expire(at(365 * 86_400).1);
    assert_eq!(known(&registry, 1, 9).held, 60);
    registry.prefer(at(2).0, [].into());
    registry.expire(at(2).1);
    assert_eq!(registry.known(at(2).0), []);
}

#[test]
fn a_former_friends_earlier_catalog_does_not_return() {
    let mut registry = with_private_friend(9);
    let version = |sequence| Head { issued: at(1).1, entries: 60, ..head(9, sequence) };
    hear(&mut registry, 1, &version(5), 9);
    registry.prefer(at(2).0, [].into());
    registry.expire(at(2).1);
    let saved = registry.former_head(id(9)).unwrap().clone();
    let mut restarted = CheckedRegistry::new(limits());
    assert!(!restarted.restore_former_head(at(365 * 86_400).1, saved.clone()));
    assert!(restarted.restore_former_head(at(3).1, saved));
    for mut registry in [registry, restarted] {
        hear(&mut registry, 3, &version(4), 9);
        assert_eq!((registry.known(at(3).0), registry.heads(9)), (vec![], vec![]));
        hear(&mut registry, 4, &version(5), 9);
        assert_eq!(pull(&mut registry, 4, whole(5, 60)), Some(id(9)));
    }
}

#[test]
fn strangers_share_one_allowance_that_does_not_delay_friends() {
    let mut registry = with_private_friend(9);
    for seed in [1, 2, 9] {
        registry.charge(at(1).0, id(seed), 257 << 20);
    }
    for seed in [3, 9] {
        hear(&mut registry, 1, &head_at(seed, 1, 5), seed);
    }
    assert_eq!(pull(&mut registry, 1, whole(1, 5)), Some(id(9)));
    assert_eq!(pull(&mut registry, 8, whole(1, 5)), None);
    assert_eq!(registry.next_deadline(), Some(at(9).0));
}

#[test]
fn an_interrupted_pull_leaves_no_stored_version() {
    let mut registry = with_private_friend(9);
    hear(&mut registry, 1, &head_at(9, 1, 5), 9);
    pull(&mut registry, 1, whole(1, 5));
    assert!(registry.stored_versions()[&id(9)].is_latest);
    hear(&mut registry, 2, &Head { issued: at(2).1, ..head(9, 2) }, 9);
    assert!(!registry.stored_versions()[&id(9)].is_latest);
    pull(&mut registry, 2, PullOutcome::Unreached);
    assert!(registry.stored_versions().is_empty());
}
