//! Tests for deriving repairs from the comparisons with several replicas.

use protocol_base::placement::{Partition, Placement};
use protocol_base::{PeerId, Prng};

use super::{Findings, Repair};
use crate::repair::testing::{self, desired, peer, placement, row};
use crate::repair::{Absence, Missing, ReplicaAssignment, Row, Side, Summary, View};

const OWN: u64 = 1;

/// Returns a row in a partition that satisfies `is_wanted` and has a coordinator.
fn row_of(desired: &ReplicaAssignment, is_wanted: impl Fn(Partition) -> bool) -> Row {
    let mut prng = Prng::new(1);
    loop {
        let found = row(&mut prng, 1);
        if is_wanted(found.partition()) && desired.steward(found.partition()).is_some() {
            return found;
        }
    }
}

fn own_row(desired: &ReplicaAssignment) -> (Row, Vec<PeerId>) {
    let row = row_of(desired, |partition| desired.steward(partition) == Some(peer(OWN)));
    let others = desired.peers(row.partition()).filter(|found| *found != peer(OWN)).collect();
    (row, others)
}

fn repairs(desired: &ReplicaAssignment, findings: &Findings) -> Vec<(Vec<PeerId>, PeerId, u8)> {
    let summary = Summary::new();
    let view = View { own: peer(OWN), desired, summary: &summary };
    let brief = |repair: Repair| (repair.sources, repair.target, repair.copies);
    findings.repairs(&view, None).into_iter().map(brief).collect()
}

#[test]
fn coordinator_copies_a_row_to_each_peer_that_lacks_it() {
    let desired = desired(&placement(5, 3), &[]);
    let (row, others) = own_row(&desired);
    let mut findings = Findings::default();
    for other in &others {
        findings.missing(*other, Missing { row, side: Side::There });
        findings.compared(*other);
    }
    let own = vec![peer(OWN)];
    assert_eq!(repairs(&desired, &findings), [(own.clone(), others[0], 1), (own, others[1], 2)]);
}

#[test]
fn incompletely_compared_peer_is_not_a_source() {
    let desired = desired(&placement(5, 3), &[]);
    let (row, others) = own_row(&desired);
    let mut findings = Findings::default();
    findings.missing(others[0], Missing { row, side: Side::There });
    let own = peer(OWN);
    assert_eq!(repairs(&desired, &findings), [(vec![own], others[0], 1)]);
    findings.compared(others[1]);
    assert_eq!(repairs(&desired, &findings), [(vec![own, others[1]], others[0], 2)]);
}

#[test]
fn peers_that_match_the_coordinator_lack_what_it_lacks() {
    let desired = desired(&placement(5, 3), &[]);
    let (row, others) = own_row(&desired);
    let mut findings = Findings::default();
    findings.missing(others[0], Missing { row, side: Side::Here });
    findings.compared(others[0]);
    // Nothing is known about a peer whose comparison is incomplete.
    let first = (vec![others[0]], peer(OWN), 1);
    assert_eq!(repairs(&desired, &findings), std::slice::from_ref(&first));
    findings.compared(others[1]);
    assert_eq!(repairs(&desired, &findings), [first, (vec![others[0]], others[1], 2)]);
}

#[test]
fn offline_peer_is_neither_source_nor_target() {
    let placement = placement(5, 3);
    let all = desired(&placement, &[]);
    let (row, others) = own_row(&all);
    let number = (1..=5).find(|number| peer(*number) == others[0]).unwrap();
    let desired = desired(&placement, &[(number, Absence::Brief)]);
    let mut findings = Findings::default();
    for other in &others {
        findings.missing(*other, Missing { row, side: Side::There });
    }
    assert_eq!(repairs(&desired, &findings), [(vec![peer(OWN)], others[1], 1)]);
}

#[test]
fn only_the_coordinator_repairs() {
    let desired = desired(&placement(5, 3), &[]);
    let row = row_of(&desired, |partition| {
        desired.steward(partition) != Some(peer(OWN)) && desired.should_hold(partition, peer(OWN))
    });
    let mut findings = Findings::default();
    for other in desired.peers(row.partition()) {
        findings.missing(other, Missing { row, side: Side::There });
        findings.compared(other);
    }
    assert_eq!(repairs(&desired, &findings), []);
}

#[test]
fn hands_over_only_rows_that_no_replica_has() {
    let desired = desired(&placement(5, 3), &[]);
    let row = row_of(&desired, |partition| !desired.should_hold(partition, peer(OWN)));
    let holders: Vec<PeerId> = desired.peers(row.partition()).collect();
    let mut findings = Findings::default();
    let summary = Summary::new();
    let view = View { own: peer(OWN), desired: &desired, summary: &summary };
    for holder in &holders {
        assert_eq!(findings.hand_overs(&view), []);
        findings.missing(*holder, Missing { row, side: Side::There });
        findings.compared(*holder);
    }
    let expected = Repair { row, sources: vec![peer(OWN)], target: holders[0], copies: 0 };
    assert_eq!(findings.hand_overs(&view), [expected]);
    assert_eq!(findings.repairs(&view, None), []);
}

#[test]
fn keeps_the_lowest_rows_in_any_arrival_order() {
    let desired = desired(&placement(2, 2), &[]);
    let mut prng = Prng::new(3);
    let mut rows: Vec<Row> = (0..100).map(|n| row(&mut prng, n)).collect();
    rows.retain(|row| desired.steward(row.partition()) == Some(peer(OWN)));
    let mut findings = Findings::new(10);
    for row in &rows {
        findings.missing(peer(2), Missing { row: *row, side: Side::There });
    }
    assert!(findings.is_cut());
    rows.sort();
    let summary = Summary::new();
    let view = View { own: peer(OWN), desired: &desired, summary: &summary };
    let found: Vec<Row> =
        findings.repairs(&view, None).into_iter().map(|repair| repair.row).collect();
    assert_eq!(found, rows[..10]);
}

#[test]
fn former_holders_make_a_move_less_urgent_than_a_loss() {
    let before = placement(5, 3);
    let now = placement(6, 3);
    let desired = desired(&now, &[]);
    let newcomer = peer(6);
    let moves = |partition: Partition| {
        desired.steward(partition) == Some(peer(OWN)) && desired.should_hold(partition, newcomer)
    };
    let row = row_of(&desired, moves);
    let former: Vec<PeerId> = before
        .replica_set(row.partition())
        .filter(|found| !desired.should_hold(row.partition(), *found))
        .collect();
    assert_eq!(former.len(), 1, "the new peer displaced one holder");
    let mut findings = Findings::default();
    for other in desired.peers(row.partition()).filter(|found| *found != peer(OWN)) {
        if other == newcomer {
            findings.missing(other, Missing { row, side: Side::There });
        }
        findings.compared(other);
    }
    let copies = |desired: &ReplicaAssignment, before: Option<&Placement>| {
        let summary = Summary::new();
        let view = View { own: peer(OWN), desired, summary: &summary };
        findings.repairs(&view, before).into_iter().map(|repair| repair.copies).collect::<Vec<_>>()
    };
    assert_eq!((copies(&desired, None), copies(&desired, Some(&before))), (vec![2], vec![3]));
    // If a previous holder lacks the row, it was lost and former holders do not count.
    let held = |found: &PeerId| ![peer(OWN), newcomer].contains(found);
    let other = desired.peers(row.partition()).find(held).unwrap();
    let mut lost = Findings::default();
    lost.missing(other, Missing { row, side: Side::There });
    [other, newcomer].into_iter().for_each(|compared| lost.compared(compared));
    let summary = Summary::new();
    let view = View { own: peer(OWN), desired: &desired, summary: &summary };
    let repairs = lost.repairs(&view, Some(&before));
    assert_eq!(repairs.iter().map(|repair| repair.copies).collect::<Vec<_>>(), [2]);
    // An offline former holder does not count.
    let number = (1..=5).find(|number| peer(*number) == former[0]).unwrap();
    let gone = testing::desired(&now, &[(number, Absence::Brief)]);
    assert_eq!(copies(&gone, Some(&before)), [2]);
}
