//! Encoding tests for inventory requests and responses.

use proptest::prelude::*;
use protocol_base::limits::PARTITIONS;
use protocol_base::{Codec, Prng};

use super::*;
use crate::repair::testing::{peer, row};

fn key() -> RowKey {
    let cid = Cid::from_digest(Codec::DagPb, [0xAB; 32]);
    RowKey { cid, owner: OwnerId::from_bytes([0xCD; 16]) }
}

/// Returns one request of each kind.
fn requests(prng: &mut Prng) -> Vec<InventoryRequest> {
    let absent = (0..prng.below(4))
        .map(|n| (peer(n), if prng.chance(1, 2) { Absence::Brief } else { Absence::Replaced }));
    let scope = Scope { epoch: Epoch(7), absent: absent.collect() };
    let partitions: Vec<Partition> = (3..6).filter_map(Partition::new).collect();
    let sums =
        partitions.iter().map(|partition| (*partition, u128::from(prng.next_u64()))).collect();
    let after = prng.chance(1, 2).then(key);
    vec![
        InventoryRequest::All { scope: scope.clone(), sum: u128::from(prng.next_u64()) << 64 },
        InventoryRequest::Groups { scope, groups: vec![0, 1, 511] },
        InventoryRequest::Check { epoch: Epoch(7), sums },
        InventoryRequest::Rows { epoch: Epoch(7), partitions, after },
    ]
}

fn responses(prng: &mut Prng) -> Vec<InventoryResponse> {
    let mut rows: Vec<Row> = (0..prng.below(20)).map(|n| row(prng, n)).collect();
    let more: Vec<Row> = rows.iter().map(|row| Row { owner: key().owner, ..*row }).collect();
    rows.extend(more);
    rows.sort();
    let partitions: Vec<Partition> = (3..6).filter_map(Partition::new).collect();
    vec![
        InventoryResponse::Equal,
        InventoryResponse::Epoch(Epoch(9)),
        InventoryResponse::Groups(vec![(3, 4), (5, u128::MAX)]),
        InventoryResponse::Partitions(partitions.iter().map(|partition| (*partition, 1)).collect()),
        InventoryResponse::Differing(partitions),
        InventoryResponse::Rows(Page { rows, is_last: prng.chance(1, 2) }),
    ]
}

#[test]
fn encodings_match_golden_vectors() {
    // One message of each kind. Changing these bytes needs a new version.
    let scope = Scope {
        epoch: Epoch(7),
        absent: [(PeerId::from_public_key([9; 32]), Absence::Brief)].into(),
    };
    let partitions = vec![Partition::new(1).unwrap(), Partition::new(0x1_0000).unwrap()];
    let requests = [
        InventoryRequest::All { scope: scope.clone(), sum: 5 },
        InventoryRequest::Groups {
            scope: Scope { epoch: Epoch(7), ..Scope::default() },
            groups: vec![1, 511],
        },
        InventoryRequest::Check { epoch: Epoch(7), sums: vec![(partitions[1], 6)] },
        InventoryRequest::Rows {
            epoch: Epoch(7),
            partitions: partitions.clone(),
            after: Some(key()),
        },
    ];
    let nine = "09".repeat(32);
    let zeros = "0".repeat(31);
    let block = "ab".repeat(32) + "70";
    let owner = "cd".repeat(16);
    let epoch = "0000000000000007";
    let expected = [
        format!("0101{epoch}0001{nine}02{zeros}5"),
        format!("0102{epoch}00000002000101ff"),
        format!("0103{epoch}000100010000{zeros}6"),
        format!("0104{epoch}0002000000010001000001{block}{owner}"),
    ];
    for (request, expected) in requests.iter().zip(expected) {
        assert_eq!(hex::encode(request.encode()), expected, "{request:?}");
    }
    let row = Row { cid: key().cid, owner: key().owner, root: true, bytes: 0x10_0000 };
    let responses = [
        InventoryResponse::Equal,
        InventoryResponse::Epoch(Epoch(7)),
        InventoryResponse::Groups(vec![(511, 6)]),
        InventoryResponse::Partitions(vec![(partitions[1], 6)]),
        InventoryResponse::Differing(partitions),
        InventoryResponse::Rows(Page { rows: vec![row], is_last: true }),
    ];
    let expected = [
        "0101".to_owned(),
        format!("0102{epoch}"),
        format!("0103000101ff{zeros}6"),
        format!("0104000100010000{zeros}6"),
        "010500020000000100010000".to_owned(),
        format!("01060001{block}001000000001{owner}0101"),
    ];
    for (answer, expected) in responses.iter().zip(expected) {
        assert_eq!(hex::encode(answer.encode()), expected, "{answer:?}");
    }
}

#[test]
fn the_largest_messages_fit_the_bound() {
    let mut prng = Prng::new(1);
    let absent = (0..REPAIR_ABSENT_MAX as u64).map(|n| (peer(n), Absence::Replaced)).collect();
    let scope = Scope { epoch: Epoch(u64::MAX), absent };
    let partitions: Vec<_> = Partition::all().take(INVENTORY_PARTITIONS_MAX).collect();
    let sums: Vec<_> = partitions.iter().map(|partition| (*partition, u128::MAX)).collect();
    let mut rows: Vec<Row> = (0..INVENTORY_ROWS_MAX as u64).map(|n| row(&mut prng, n)).collect();
    rows.sort();
    let groups = (0..512).map(|group| (group, u128::MAX)).collect();
    let lengths = [
        InventoryRequest::All { scope, sum: 0 }.encode().len(),
        InventoryRequest::Check { epoch: Epoch(1), sums: sums.clone() }.encode().len(),
        InventoryRequest::Rows { epoch: Epoch(1), partitions, after: Some(key()) }.encode().len(),
        InventoryResponse::Groups(groups).encode().len(),
        InventoryResponse::Partitions(sums).encode().len(),
        InventoryResponse::Rows(Page { rows, is_last: false }).encode().len(),
    ];
    for length in lengths {
        assert!(length <= INVENTORY_MESSAGE_BYTES_MAX, "{length}");
    }
}

#[test]
fn rejects_malformed_messages() {
    let refused = |bytes: &[u8]| {
        InventoryRequest::decode(bytes).is_err() && InventoryResponse::decode(bytes).is_err()
    };
    assert_eq!(InventoryRequest::decode(&[2, 1]), Err(RepairFormatError::Version { found: 2 }));
    let long = vec![REPAIR_VERSION; INVENTORY_MESSAGE_BYTES_MAX + 1];
    let too_long = RepairFormatError::TooLong { bytes: long.len() };
    assert_eq!(
        (InventoryRequest::decode(&long), InventoryResponse::decode(&long)),
        (Err(too_long), Err(too_long))
    );
    assert!(refused(&[]) && refused(&[1]) && refused(&[1, 9]));
    // An oversized count is rejected before any element is read.
    let mut counts = vec![1, 5, 0xFF, 0xFF];
    assert_eq!(
        InventoryResponse::decode(&counts),
        Err(RepairFormatError::Field { field: "partitions" })
    );
    counts[2..].copy_from_slice(&[0, 2]);
    for (twice, is_valid) in
        [([1u32, 1], false), ([2, 1], false), ([1, PARTITIONS], false), ([1, 2], true)]
    {
        let bytes: Vec<u8> =
            counts.iter().copied().chain(twice.iter().flat_map(|n| n.to_be_bytes())).collect();
        assert_eq!(InventoryResponse::decode(&bytes).is_ok(), is_valid, "{twice:?}");
    }
    let page = |rows: Vec<Row>| InventoryResponse::Rows(Page { rows, is_last: true }).encode();
    let row = Row { bytes: BLOCK_BYTES_MAX + 1, ..row(&mut Prng::new(1), 1) };
    assert!(InventoryResponse::decode(&page(vec![row])).is_err());
    let row = Row { bytes: 1, ..row };
    assert!(InventoryResponse::decode(&page(vec![row])).is_ok());
    assert!(InventoryResponse::decode(&page(vec![row, row])).is_err());
}

proptest! {
    #[test]
    fn messages_round_trip_and_truncation_is_rejected(seed: u64) {
        let mut prng = Prng::new(seed);
        for request in requests(&mut prng) {
            let bytes = request.encode();
            prop_assert_eq!(InventoryRequest::decode(&bytes), Ok(request));
            let part = &bytes[..prng.index(bytes.len()).unwrap()];
            prop_assert!(InventoryRequest::decode(part).is_err());
        }
        for answer in responses(&mut prng) {
            let bytes = answer.encode();
            prop_assert_eq!(InventoryResponse::decode(&bytes), Ok(answer));
            let part = &bytes[..prng.index(bytes.len()).unwrap()];
            prop_assert!(InventoryResponse::decode(part).is_err());
        }
    }
}
