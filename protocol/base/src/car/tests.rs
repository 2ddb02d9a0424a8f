//! Tests of the CAR codec and completeness check.

use bytes::Bytes;

use super::{CarDecoder, CarError, CarInventory, CarItem, CarSummary, block_prefix, header};
use crate::cid::{Cid, Codec, VersionedCid};
use crate::dag::Block;
use crate::dag::directory::{self, Entry};

/// The empty UnixFS directory.
const EMPTY_DIRECTORY: &str = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn";

fn archive(root: Cid, blocks: &[Block]) -> Vec<u8> {
    let mut out = header(&[root.into()]).to_vec();
    for block in blocks {
        out.extend(block_prefix(block.cid.into(), block.bytes.len()));
        out.extend_from_slice(&block.bytes);
    }
    out
}

fn check(input: &[u8], piece_len: usize) -> Result<CarSummary, CarError> {
    let mut decoder = CarDecoder::default();
    let mut inventory = CarInventory::new(Vec::new());
    for piece in input.chunks(piece_len) {
        decoder.push(piece);
        while let Some(item) = decoder.next_item()? {
            match item {
                CarItem::Header(roots) => inventory = CarInventory::new(roots),
                CarItem::Block(cid, block) => _ = inventory.add(cid, &block)?,
            }
        }
    }
    decoder.finish()?;
    inventory.finish()
}

fn leaf(text: &'static str) -> Block {
    Block { cid: Cid::of(Codec::Raw, text.as_bytes()), bytes: Bytes::from_static(text.as_bytes()) }
}

/// Returns a directory with two names for one file, and its blocks. The declared sizes are wrong.
fn sample() -> (Cid, Vec<Block>) {
    let mut blocks = vec![leaf("hello")];
    let cid = blocks[0].cid;
    let entries = ["a", "b"].map(|name| Entry { name: name.to_owned(), cid, dag_bytes: 0 });
    (directory::build(entries.into(), &mut blocks).unwrap().cid, blocks)
}

#[test]
fn version_0_archives_have_the_specified_bytes() {
    let root: VersionedCid = EMPTY_DIRECTORY.parse().unwrap();
    let multihash = [&[0x12, 32], &root.cid().digest()[..]].concat();
    let block = b"\x0a\x02\x08\x01";
    let start = [&b"\x38\xa2\x65roots\x81\xd8\x2a\x58\x23\x00"[..], &multihash, b"\x67version\x01"];
    assert_eq!(header(&[root]), start.concat());
    assert_eq!(block_prefix(root, block.len()), [&[38], &multihash[..]].concat());
    let whole = [&start.concat()[..], &[38], &multihash, block].concat();
    assert_eq!(check(&whole, 1).unwrap().roots[0].cid.to_string(), EMPTY_DIRECTORY);
}

#[test]
fn order_duplicates_and_piece_size_do_not_matter() {
    let (root, mut blocks) = sample();
    let summary = check(&archive(root, &blocks), usize::MAX).unwrap();
    assert_eq!(summary.roots[0].dag_bytes, 10 + blocks[1].bytes.len() as u64);
    assert_eq!(summary.unreachable_blocks, 0);
    blocks.reverse();
    blocks.extend([leaf("hello"), leaf("unrelated")]);
    assert_eq!(
        check(&archive(root, &blocks), 3),
        Ok(CarSummary { unreachable_blocks: 1, ..summary })
    );
}

#[test]
fn every_truncation_and_bit_flip_is_detected() {
    let (root, blocks) = sample();
    let whole = archive(root, &blocks);
    for at in 0..whole.len() {
        let error = check(&whole[..at], 7).unwrap_err();
        assert!(matches!(error, CarError::Truncated { .. } | CarError::Missing { .. }), "{error}");
        for bit in 0..8 {
            let mut corrupt = whole.clone();
            corrupt[at] ^= 1 << bit;
            assert!(check(&corrupt, 7).is_err(), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn a_missing_block_is_named() {
    let (root, blocks) = sample();
    let missing = CarError::Missing { root: root.into(), cid: blocks[0].cid.into() };
    assert_eq!(check(&archive(root, &blocks[1..]), 64), Err(missing));
}

#[test]
fn unsupported_and_oversized_input_is_rejected_before_it_is_buffered() {
    assert_eq!(check(b"\x0a\xa1\x67version\x02", 64), Err(CarError::Version(2)));
    assert!(matches!(check(&header(&[]), 64), Err(CarError::Header(_))));
    assert!(matches!(check(b"a short text file", 64), Err(CarError::Header(_))));
    assert!(matches!(check(&super::probe(), 64), Err(CarError::Cid { .. })));
    assert!(matches!(check(b"\xff\xff\x7f", 64), Err(CarError::Header(_))));
    let huge = [&archive(sample().0, &[])[..], b"\xff\xff\xff\x7f"].concat();
    assert!(matches!(check(&huge, 64), Err(CarError::Section { .. })));
}
