//! Measures the traffic of inventory comparisons. To print the figures for `docs/internals/benchmarks.md`,
//! run `./testnet/tools/edit test protocol-blocks repair::figures --include-ignored --nocapture`.

use protocol_base::Prng;

use super::Row;
use super::comparison_test::compared;
use super::testing::{desired, placement, row};
use crate::repair::testing::peer;

/// Returns rows that peer 1 coordinates and peer 2 should also hold.
fn rows(count: usize, desired: &super::ReplicaAssignment) -> Vec<Row> {
    let mut prng = Prng::new(1);
    let mut rows = Vec::with_capacity(count);
    while rows.len() < count {
        let found = row(&mut prng, rows.len() as u64 / 16);
        if desired.is_compared(found.partition(), peer(1), peer(2)) {
            rows.push(found);
        }
    }
    rows.sort();
    rows
}

#[test]
#[expect(clippy::print_stdout, reason = "this test prints benchmark figures")]
#[ignore = "long"]
fn comparisons_cost_little_where_little_differs() {
    let placement = placement(3, 3);
    let desired = desired(&placement, &[]);
    for count in [100, 10_000, 1_000_000] {
        let ours = rows(count, &desired);
        let mut theirs = ours.clone();
        let equal = compared(&desired, &ours, &theirs);
        theirs.remove(count / 2);
        let one = compared(&desired, &ours, &theirs);
        println!(
            "{count} rows: equal {} requests, {} bytes; one row missing {} requests, {} bytes",
            equal.requests, equal.bytes, one.requests, one.bytes
        );
        assert_eq!((equal.requests, one.missing.len()), (1, 1));
        assert!(equal.bytes <= 64 && one.bytes <= 32 << 10, "{equal:?} {}", one.bytes);
        assert!(one.requests <= 3, "{}", one.requests);
    }
    let ours = rows(100_000, &desired);
    let empty = compared(&desired, &ours, &[]);
    println!("empty responder, 100000 rows: {} requests, {} bytes", empty.requests, empty.bytes);
    let back = compared(&desired, &[], &ours);
    println!(
        "empty requester, 100000 rows: {} requests, {} bytes per row",
        back.requests,
        back.bytes / 100_000
    );
    assert!(back.bytes / 100_000 <= 100);
}
