//! Tests that a comparison of two peers finds exactly the rows that differ.

use std::collections::BTreeSet;

use proptest::prelude::*;
use protocol_base::limits::{INVENTORY_PARTITIONS_MAX, INVENTORY_ROWS_MAX};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;
use protocol_base::{Cid, Prng};

use super::testing::{desired, peer, placement, row, summary};
use super::{
    Comparison, InventoryRequest, InventoryResponse, Missing, Page, ReplicaAssignment,
    ResponseAction, Row, RowComparison, RowStep, Side, Step, Summary, View, answer, check,
};

/// Returns the response to a request, and the size of both in bytes.
pub(super) fn respond(
    view: &View<'_>,
    rows: &[Row],
    request: InventoryRequest,
) -> (InventoryResponse, usize) {
    let asked = request.encode().len();
    let answer = match answer(view, peer(1), request) {
        ResponseAction::Now(answer) => answer,
        ResponseAction::Read { partitions, after } => {
            let is_in = |row: &&Row| {
                partitions.binary_search(&row.partition()).is_ok()
                    && after.is_none_or(|after| after < row.key())
            };
            InventoryResponse::Rows(Page::of(rows.iter().filter(is_in).copied()))
        }
    };
    let bytes = asked + answer.encode().len();
    (answer, bytes)
}

/// The result and cost of a complete comparison.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) differing: Vec<Partition>,
    pub(super) missing: Vec<Missing>,
    pub(super) requests: usize,
    pub(super) bytes: usize,
}

/// Compares the sorted rows of peers 1 and 2.
pub(super) fn compared(desired: &ReplicaAssignment, ours: &[Row], theirs: &[Row]) -> Outcome {
    let our_summary = summary(ours);
    let their_summary = summary(theirs);
    let here = View { own: peer(1), desired, summary: &our_summary };
    let there = View { own: peer(2), desired, summary: &their_summary };
    let mut outcome = Outcome::default();
    let (mut comparison, mut request) = Comparison::new(&here, peer(2));
    loop {
        let (answer, bytes) = respond(&there, theirs, request);
        outcome.requests += 1;
        outcome.bytes += bytes;
        match comparison.answered(&here, &answer) {
            Step::Ask(next) => request = next,
            Step::Done(differing) => break outcome.differing = differing,
            Step::OtherEpoch(_) | Step::Nonsense => panic!("{answer:?}"),
        }
    }
    for part in outcome.differing.clone().chunks(INVENTORY_PARTITIONS_MAX) {
        let rows = RowComparison::new(desired.epoch(), part.to_vec());
        compare_rows((&here, ours), (&there, theirs), rows, &mut outcome);
    }
    outcome
}

fn compare_rows(
    (here, ours): (&View<'_>, &[Row]),
    (there, theirs): (&View<'_>, &[Row]),
    mut rows: RowComparison,
    outcome: &mut Outcome,
) {
    loop {
        match rows.next(&mut outcome.missing) {
            RowStep::Done => return,
            RowStep::Ask(request) => {
                let (answer, bytes) = respond(there, theirs, request);
                outcome.requests += 1;
                outcome.bytes += bytes;
                let InventoryResponse::Rows(page) = answer else { panic!("{answer:?}") };
                assert!(rows.page(Side::There, page));
            }
            RowStep::Read { partitions, after } => {
                let request =
                    InventoryRequest::Rows { epoch: here.desired.epoch(), partitions, after };
                let (InventoryResponse::Rows(page), _) = respond(here, ours, request) else {
                    panic!()
                };
                assert!(rows.page(Side::Here, page));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn finds_exactly_the_missing_rows_in_coordinated_partitions(
        seed: u64, count in 0..400u64, common in 0..20u64,
    ) {
        let mut prng = Prng::new(seed);
        let placement = placement(4, 3);
        let desired = desired(&placement, &[]);
        let (mut ours, mut theirs): (Vec<Row>, Vec<Row>) = (Vec::new(), Vec::new());
        for number in 0..count {
            let found = row(&mut prng, number % 5);
            // Each block has two owners, and either side may know only one.
            let other = Row { owner: super::testing::owner(77), ..found };
            for found in [found, other] {
                let side = prng.below(common + 2);
                if side != 0 { ours.push(found); }
                if side != 1 { theirs.push(found); }
            }
        }
        ours.sort();
        theirs.sort();
        let is_compared = |row: &Row| desired.is_compared(row.partition(), peer(1), peer(2));
        let only = |of: &[Row], not: &[Row]| -> BTreeSet<Row> {
            of.iter().filter(|row| is_compared(row) && !not.contains(row)).copied().collect()
        };
        let outcome = compared(&desired, &ours, &theirs);
        let found = |side| -> BTreeSet<Row> {
            outcome.missing.iter().filter(|m| m.side == side).map(|m| m.row).collect()
        };
        prop_assert_eq!(found(Side::There), only(&ours, &theirs));
        prop_assert_eq!(found(Side::Here), only(&theirs, &ours));
        let all = only(&ours, &theirs).union(&only(&theirs, &ours)).count();
        prop_assert_eq!(outcome.missing.len(), all);
        if all == 0 {
            prop_assert_eq!(outcome.requests, 1);
        }
    }
}

#[test]
fn compares_a_block_whose_owners_span_pages() {
    let placement = placement(2, 2);
    let desired = desired(&placement, &[]);
    let mut prng = Prng::new(9);
    let mut first = row(&mut prng, 0);
    while desired.steward(first.partition()) != Some(peer(1)) {
        first = row(&mut prng, 0);
    }
    let owners = 2 * INVENTORY_ROWS_MAX as u64 + 10;
    let of_owner = |number| Row { owner: super::testing::owner(number), root: false, ..first };
    let theirs: Vec<Row> = (0..owners).map(of_owner).collect();
    let ours: Vec<Row> =
        theirs.iter().filter(|row| row.owner.as_bytes()[7] != 3).copied().collect();
    let outcome = compared(&desired, &ours, &theirs);
    assert_eq!(outcome.missing.len(), theirs.len() - ours.len());
    assert!(outcome.missing.iter().all(|missing| missing.side == Side::Here));
}

#[test]
fn differing_root_flag_is_a_difference() {
    let placement = placement(2, 2);
    let desired = desired(&placement, &[]);
    let mut prng = Prng::new(2);
    let rows: Vec<Row> = (0..50).map(|n| row(&mut prng, n)).collect();
    let rows: BTreeSet<Row> =
        rows.into_iter().filter(|row| desired.steward(row.partition()) == Some(peer(1))).collect();
    let ours: Vec<Row> = rows.into_iter().collect();
    let theirs: Vec<Row> = ours.iter().map(|row| Row { root: !row.root, ..*row }).collect();
    let outcome = compared(&desired, &ours, &theirs);
    assert_eq!(outcome.missing.len(), ours.len());
    assert!(outcome.missing.iter().all(|missing| missing.row.root));
}

#[test]
fn mismatched_response_aborts_the_comparison() {
    let placement = placement(2, 2);
    let desired = desired(&placement, &[]);
    let rows = [row(&mut Prng::new(1), 1)];
    let ours = summary(&rows);
    let nothing = Summary::new();
    let view = View { own: peer(1), desired: &desired, summary: &ours };
    let start = || Comparison::new(&view, peer(2)).0;
    let far = Partition::new(5).unwrap();
    for answer in [
        InventoryResponse::Partitions(vec![(far, 1)]),
        InventoryResponse::Differing(vec![far]),
        InventoryResponse::Rows(Page::default()),
        InventoryResponse::Epoch(desired.epoch()),
    ] {
        assert_eq!(start().answered(&view, &answer), Step::Nonsense, "{answer:?}");
    }
    let mut asked = start();
    assert!(matches!(
        asked.answered(&view, &InventoryResponse::Groups(vec![(1, 1)])),
        Step::Ask(_)
    ));
    for answer in [
        InventoryResponse::Groups(vec![]),
        InventoryResponse::Equal,
        InventoryResponse::Partitions(vec![(far, 1)]),
    ] {
        assert_eq!(asked.clone().answered(&view, &answer), Step::Nonsense, "{answer:?}");
    }
    // Reject pages of other partitions, empty non-final pages and repeated rows.
    let here = rows[0].partition();
    let mut merge = RowComparison::new(Epoch(1), vec![here]);
    let strange = Row { cid: Cid::of(protocol_base::Codec::Raw, b"elsewhere"), ..rows[0] };
    let page = |rows: &[Row], is_last| Page { rows: rows.to_vec(), is_last };
    assert!(!merge.page(Side::There, page(&[strange], true)));
    assert!(!merge.page(Side::There, page(&[], false)));
    assert!(merge.page(Side::There, page(&rows, false)));
    assert!(!merge.page(Side::There, page(&rows, false)));
    // A peer at another epoch responds with its epoch.
    let there = View { own: peer(2), desired: &desired, summary: &nothing };
    let InventoryRequest::Check { sums, .. } = check(&view, &[here]) else { panic!() };
    let request = InventoryRequest::Check { epoch: Epoch(9), sums };
    let expected = ResponseAction::Now(InventoryResponse::Epoch(desired.epoch()));
    assert_eq!(answer(&there, peer(1), request), expected);
}

#[test]
fn check_reports_the_differing_partitions() {
    let placement = placement(2, 2);
    let desired = desired(&placement, &[]);
    let mut prng = Prng::new(4);
    let mut rows: Vec<Row> = (0..20).map(|n| row(&mut prng, n)).collect();
    rows.sort();
    let ours = summary(&rows);
    let theirs = summary(&rows[1..]);
    let here = View { own: peer(1), desired: &desired, summary: &ours };
    let there = View { own: peer(2), desired: &desired, summary: &theirs };
    let partitions: Vec<Partition> = rows.iter().map(Row::partition).collect();
    let (answer, _) = respond(&there, &rows[1..], check(&here, &partitions));
    assert_eq!(answer, InventoryResponse::Differing(vec![rows[0].partition()]));
}
