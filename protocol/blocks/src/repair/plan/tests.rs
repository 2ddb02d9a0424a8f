//! Tests of repair ordering, settling and slot limits.

use core::time::Duration;

use proptest::prelude::*;
use protocol_base::limits::{
    REPAIR_ROWS_MAX, REPAIR_SETTLE, REPAIR_SURVEYED_MAX, REPAIRS_IN_FLIGHT_MAX,
};
use protocol_base::{Instant, Prng};

use super::{Plan, PlanUpdate, Repair};
use crate::repair::Row;
use crate::repair::testing::{owner, peer, row, secs};

fn repair(prng: &mut Prng, copies: u8) -> Repair {
    Repair { row: row(prng, 1), sources: vec![peer(1)], target: peer(2), copies }
}

fn plan() -> Plan {
    Plan::new(Duration::ZERO, 1_000)
}

proptest! {
    #[test]
    fn repairs_come_least_redundant_first_then_oldest_then_by_block(seed: u64, count in 1..60u64) {
        let mut prng = Prng::new(seed);
        let mut plan = plan();
        let mut expected = Vec::new();
        for number in 0..count {
            let copies = u8::try_from(prng.below(4)).unwrap();
            let repair = repair(&mut prng, copies);
            let since = secs(number / 7);
            expected.push((copies, since, repair.row.key()));
            plan.update(since, |_| false, vec![repair]);
        }
        expected.sort();
        let taken = core::iter::from_fn(|| plan.take(secs(100)));
        let taken: Vec<_> = taken.map(|(since, r)| (r.copies, since, r.row.key())).collect();
        prop_assert_eq!(taken, expected);
        prop_assert!(plan.waiting.is_empty() && plan.ranks.is_empty());
    }

    #[test]
    fn full_plan_keeps_the_most_urgent_repairs(seed: u64, count in 1..60u64) {
        let mut prng = Prng::new(seed);
        let mut plan = Plan::new(Duration::ZERO, 10);
        let repairs: Vec<Repair> = (0..count)
            .map(|_| { let copies = u8::try_from(prng.below(8)).unwrap(); repair(&mut prng, copies) })
            .collect();
        let mut copies: Vec<u8> = repairs.iter().map(|repair| repair.copies).collect();
        copies.sort_unstable();
        copies.truncate(10);
        plan.update(secs(1), |_| true, repairs);
        prop_assert_eq!(plan.repairs().count(), plan.ranks.len());
        let taken: Vec<u8> =
            core::iter::from_fn(|| plan.take(secs(2))).map(|(_, repair)| repair.copies).collect();
        prop_assert_eq!(taken, copies);
    }
}

#[test]
fn repair_starts_after_the_settle_time() {
    let mut prng = Prng::new(1);
    let mut plan = Plan::default();
    let young = repair(&mut prng, 1);
    let old = repair(&mut prng, 2);
    plan.update(secs(10), |_| false, vec![old.clone()]);
    plan.update(secs(20), |_| false, vec![young.clone()]);
    let due = secs(10).after(REPAIR_SETTLE);
    assert_eq!(plan.next_deadline(), Some(due));
    assert_eq!(plan.take(Instant::from_nanos(due.as_nanos() - 1)), None);
    // A more urgent repair that has not settled does not block one that has.
    assert_eq!(plan.take(due), Some((secs(10), old)));
    let later = secs(20).after(REPAIR_SETTLE);
    assert_eq!(plan.take(later), Some((secs(20), young)));
    assert_eq!((plan.take(later), plan.next_deadline()), (None, None));
}

#[test]
fn update_keeps_ages_and_drops_obsolete_repairs() {
    let mut prng = Prng::new(1);
    let mut plan = plan();
    let stays = repair(&mut prng, 1);
    let goes = repair(&mut prng, 1);
    let elsewhere = repair(&mut prng, 1);
    plan.update(secs(1), |_| true, vec![stays.clone(), goes, elsewhere.clone()]);
    let was_looked_at = |partition| partition != elsewhere.row.partition();
    let fewer = Repair { copies: 0, ..stays.clone() };
    plan.update(secs(5), was_looked_at, vec![fewer.clone()]);
    assert_eq!(plan.take(secs(5)), Some((secs(1), fewer.clone())));
    assert_eq!(plan.take(secs(5)), Some((secs(1), elsewhere.clone())));
    assert!(!plan.is_empty() && plan.take(secs(500)).is_none());
    plan.ended(fewer.id());
    plan.ended(elsewhere.id());
    assert!(plan.is_empty());
    plan.update(secs(6), |_| true, vec![stays]);
    plan.retain(|_| false);
    assert!(plan.is_empty() && plan.ranks.is_empty());
}

#[test]
fn started_repairs_are_not_duplicated_and_obsolete_ones_stop() {
    let mut prng = Prng::new(1);
    let mut plan = plan();
    let [stays, goes, urgent, elsewhere] = [2, 2, 2, 2].map(|copies| repair(&mut prng, copies));
    let all = vec![stays.clone(), goes.clone(), urgent.clone(), elsewhere.clone()];
    assert_eq!(plan.update(secs(1), |_| true, all), PlanUpdate::default());
    assert_eq!(core::iter::from_fn(|| plan.take(secs(1))).count(), 4);
    assert_eq!(plan.repairs().count(), 4);

    // One is still missing, one is not, and one now has fewer replicas.
    let was_looked_at = |partition| partition != elsewhere.row.partition();
    let urgent = Repair { copies: 1, ..urgent };
    let updated = plan.update(secs(2), was_looked_at, vec![stays.clone(), urgent.clone()]);
    let PlanUpdate { mut stopped, bytes_received: 0 } = updated else { panic!("{updated:?}") };
    let mut expected = [goes.id(), urgent.id()];
    stopped.sort_unstable();
    expected.sort_unstable();
    assert_eq!(stopped, expected);
    // The requeued repair keeps its age.
    assert_eq!(plan.take(secs(2)), Some((secs(1), urgent.clone())));
    assert_eq!((plan.take(secs(2)), plan.repairs().count()), (None, 3));

    for repair in [stays, urgent, elsewhere] {
        plan.ended(repair.id());
    }
    assert!(plan.is_empty());
}

#[test]
fn shared_block_is_counted_when_its_last_repair_ends() {
    let mut prng = Prng::new(1);
    let mut plan = plan();
    let one = repair(&mut prng, 1);
    let shared = Repair { row: Row { owner: owner(9), ..one.row }, ..one.clone() };
    let elsewhere = Repair { target: peer(3), ..one.clone() };
    plan.update(secs(1), |_| true, vec![one.clone(), shared.clone(), elsewhere.clone()]);
    while plan.take(secs(1)).is_some() {}
    let bytes = u64::from(one.row.bytes);
    assert_eq!(plan.ended(one.id()), 0);
    assert_eq!(plan.ended(elsewhere.id()), bytes);
    assert_eq!(plan.ended(shared.id()), bytes);
    assert_eq!(plan.ended(shared.id()), 0, "the repair had already ended");
}

#[test]
fn obsolete_repairs_count_each_block_once_per_target() {
    let mut prng = Prng::new(1);
    let mut plan = plan();
    let one = repair(&mut prng, 1);
    let stays = repair(&mut prng, 1);
    let shared = Repair { row: Row { owner: owner(9), ..one.row }, ..one.clone() };
    let other = Repair { target: peer(3), ..one.clone() };
    plan.update(secs(1), |_| true, vec![one.clone(), shared.clone(), other, stays.clone()]);
    let brought = |plan: &mut Plan, left| plan.update(secs(2), |_| true, left).bytes_received;
    let bytes = u64::from(one.row.bytes);
    // Peer 2 still lacks the block for one of two owners. Peer 3 no longer lacks it.
    assert_eq!(brought(&mut plan, vec![shared, stays.clone()]), bytes);
    assert_eq!(brought(&mut plan, vec![stays.clone()]), bytes);
    assert_eq!(brought(&mut plan, vec![stays]), 0);
}

#[test]
fn slow_target_leaves_slots_for_others() {
    let mut prng = Prng::new(1);
    let mut plan = Plan::new(Duration::ZERO, 10_000);
    let mut lacks = |target| {
        let of_one = |_| Repair { target: peer(target), ..repair(&mut prng, 2) };
        (0..2 * REPAIRS_IN_FLIGHT_MAX).map(of_one).collect::<Vec<_>>()
    };
    // Repairs for the first target never finish.
    plan.update(secs(1), |_| false, lacks(2));
    let slow = core::iter::from_fn(|| plan.take(secs(1))).count();
    assert_eq!(slow, REPAIRS_IN_FLIGHT_MAX / 2);
    assert_eq!(plan.next_deadline(), None, "no waiting repair has a slot");
    let quick = lacks(3);
    plan.update(secs(2), |_| false, quick.clone());
    let mut done = 0;
    while let Some((_, repair)) = plan.take(secs(2)) {
        assert_eq!(repair.target, peer(3));
        plan.ended(repair.id());
        done += 1;
    }
    assert_eq!(done, quick.len());
}

#[test]
fn next_survey_starts_once_there_is_room() {
    let mut prng = Prng::new(2);
    let mut plan = Plan::new(Duration::ZERO, REPAIR_ROWS_MAX);
    let repairs = (0..=REPAIR_SURVEYED_MAX).map(|_| repair(&mut prng, 2)).collect();
    plan.update(secs(1), |_| false, repairs);
    assert!(!plan.has_room());
    let (_, one) = plan.take(secs(1)).unwrap();
    assert!(!plan.has_room(), "a started repair still counts");
    assert!(!plan.wants_survey(true));
    plan.ended(one.id());
    assert!(plan.has_room());
    // After a complete survey, the next one waits for the repairs so that it can verify them.
    assert!(plan.wants_survey(true) && !plan.wants_survey(false));
    while let Some((_, repair)) = plan.take(secs(1)) {
        plan.ended(repair.id());
    }
    assert!(plan.wants_survey(true) && plan.wants_survey(false));
}

#[test]
fn a_certain_repair_starts_after_a_second() {
    let mut prng = Prng::new(1);
    let mut plan = Plan::default();
    let certain = repair(&mut prng, 2);
    let repairs = vec![repair(&mut prng, 2), certain.clone()];
    plan.update_with(secs(0), |_| true, |repair| *repair == certain, repairs);
    assert_eq!(plan.take(secs(1)).map(|(_, repair)| repair), Some(certain));
    assert_eq!(plan.next_deadline(), Some(secs(0).after(REPAIR_SETTLE)));
}
