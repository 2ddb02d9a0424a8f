//! Tests of reading files over any range and in any arrival order, including malicious DAGs.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::{Strategy, any, prop, prop_assert_eq, proptest};
use proptest::test_runner::TestCaseError;

use super::file::{Block, FileBuilder, Root};
use super::pb::{Link, Node};
use super::reader::{ByteRange, Reader};
use super::unixfs::{NodeKind, UnixFs};
use super::{Content, DagError, directory};
use crate::limits::{
    BLOCK_BYTES_MAX, DAG_DEPTH_MAX, NODE_LINKS_MAX, READ_LINKS_AHEAD_MAX, READ_LINKS_MAX,
};
use crate::{Cid, Codec, Prng};

type Blocks = BTreeMap<Cid, Bytes>;

const ALL: ByteRange = ByteRange { start: 0, end: None };

/// Builds a file from `leaves`. Returns its root, blocks and content.
fn build(leaves: &[Bytes]) -> (Root, Blocks, Vec<u8>) {
    let mut builder = FileBuilder::new();
    let mut nodes = Vec::new();
    let mut blocks = Blocks::new();
    for leaf in leaves {
        let cid = Cid::of(Codec::Raw, leaf);
        builder.leaf(cid, u32::try_from(leaf.len()).unwrap(), &mut nodes);
        blocks.insert(cid, leaf.clone());
    }
    let root = builder.finish(&mut nodes);
    blocks.extend(nodes.into_iter().map(|Block { cid, bytes }| (cid, bytes)));
    (root, blocks, leaves.concat())
}

/// Reads a range with up to `ahead` blocks in flight, which arrive in random order.
fn read(
    root: Cid,
    range: ByteRange,
    blocks: &Blocks,
    ahead: usize,
    prng: &mut Prng,
) -> Result<Vec<u8>, DagError> {
    let mut reader = Reader::new(root, range);
    let (mut in_flight, mut bytes): (Vec<Cid>, Vec<u8>) = (Vec::new(), Vec::new());
    while !reader.is_finished() {
        while in_flight.len() < ahead {
            let Some(wanted) = reader.next_wanted() else { break };
            in_flight.push(wanted.cid);
        }
        let index = prng.index(in_flight.len()).expect("an unfinished reader requests a block");
        let cid = in_flight.swap_remove(index);
        reader.supply(cid, blocks[&cid].clone())?;
        while let Some(more) = reader.next_bytes() {
            assert!(!more.is_empty());
            bytes.extend_from_slice(&more);
        }
    }
    assert_eq!((reader.next_bytes(), reader.bytes_ready()), (None, 0));
    Ok(bytes)
}

fn read_all(root: Cid, blocks: &Blocks) -> Result<Vec<u8>, DagError> {
    read(root, ALL, blocks, 4, &mut Prng::new(1))
}

fn leaves(count: usize) -> Vec<Bytes> {
    (0..count).map(|index| Bytes::from(index.to_string())).collect()
}

fn put(blocks: &mut Blocks, node: &Node) -> Cid {
    let block = Block::of_node(node);
    blocks.insert(block.cid, block.bytes);
    block.cid
}

/// Returns a file node over `children`, each a CID and its declared size.
fn node_of(children: &[(Cid, u64)]) -> Node {
    let mut unixfs = UnixFs::new(NodeKind::File);
    unixfs.block_sizes = children.iter().map(|(_, bytes)| *bytes).collect();
    unixfs.file_bytes = Some(unixfs.block_sizes.iter().sum());
    let link = |(cid, dag_bytes): &(Cid, u64)| Link {
        cid: *cid,
        name: Bytes::new(),
        dag_bytes: *dag_bytes,
    };
    Node { links: children.iter().map(link).collect(), data: Some(unixfs.encode()) }
}

fn unixfs_leaf(kind: NodeKind, bytes: &'static [u8]) -> Node {
    let mut unixfs = UnixFs::new(kind);
    unixfs.data = Some(Bytes::from_static(bytes));
    unixfs.file_bytes = Some(bytes.len() as u64);
    Node { links: Vec::new(), data: Some(unixfs.encode()) }
}

fn first_error(root: Cid, blocks: &Blocks) -> DagError {
    read_all(root, blocks).expect_err("the DAG is invalid")
}

fn arbitrary_leaves() -> impl Strategy<Value = Vec<Bytes>> {
    // Use few distinct bytes, so that leaves often repeat.
    let leaf = prop::collection::vec(0..2u8, 1..5).prop_map(Bytes::from);
    prop::collection::vec(leaf, 1..40)
}

proptest! {
    #[test]
    fn reads_any_range_of_a_small_file(
        leaves in arbitrary_leaves(), a in 0..200usize, b in 0..200usize, seed in any::<u64>(), ahead in 1..9usize,
    ) {
        let (root, blocks, bytes) = build(&leaves);
        check_range(&root, &blocks, &bytes, (a, b), ahead, seed)?;
    }

    #[test]
    fn reads_any_range_of_a_file_from_other_tools(
        seed in any::<u64>(), a in 0..200usize, b in 0..200usize, ahead in 1..9usize,
    ) {
        let mut prng = Prng::new(seed);
let mut blocks = Blocks::new();
let mut bytes = Vec::new();
        let cid = grow(&mut prng, 3, &mut blocks, &mut bytes);
        let root = Root { cid, size: 0, dag_bytes: 0 };
        check_range(&root, &blocks, &bytes, (a, b), ahead, seed)?;
    }

    #[test]
    fn arbitrary_blocks_do_not_panic(block in prop::collection::vec(any::<u8>(), 0..200)) {
        let block = Bytes::from(block);
        let mut reader = Reader::new(Cid::of(Codec::DagPb, &block), ALL);
        let wanted = reader.next_wanted().unwrap();
        // Only a panic would fail the test.
        drop(reader.supply(wanted.cid, block));
    }

    #[test]
    fn mutated_nodes_do_not_panic(
        leaves in arbitrary_leaves(), at in any::<prop::sample::Index>(), value in any::<u8>(), cut in any::<prop::sample::Index>(),
    ) {
        let (root, blocks, _) = build(&leaves);
        let mut block = blocks[&root.cid].to_vec();
        let at = at.index(block.len());
        block[at] = value;
        block.truncate(block.len() - cut.index(block.len()) / 8);
        let mut reader = Reader::new(root.cid, ALL);
        reader.next_wanted();
        drop(reader.supply(root.cid, block.into()));
        while reader.next_wanted().is_some() {}
    }
}

fn check_range(
    root: &Root,
    blocks: &Blocks,
    bytes: &[u8],
    (a, b): (usize, usize),
    ahead: usize,
    seed: u64,
) -> Result<(), TestCaseError> {
    let start = a.min(b);
    let end = a.max(b);
    let range = ByteRange { start: start as u64, end: Some(end as u64) };
    let read = read(root.cid, range, blocks, ahead, &mut Prng::new(seed));
    if start > bytes.len() {
        let size = bytes.len() as u64;
        prop_assert_eq!(read, Err(DagError::RangeOutside { start: start as u64, size }));
    } else {
        prop_assert_eq!(read.unwrap(), &bytes[start..end.min(bytes.len())]);
    }
    Ok(())
}

#[test]
fn a_file_of_three_levels_is_read_whole_and_by_ranges() {
    let (root, blocks, bytes) = build(&leaves(NODE_LINKS_MAX * 2 + 5));
    assert_eq!(root.size, bytes.len() as u64);
    let mut prng = Prng::new(7);
    for ahead in [1, 3, 50] {
        assert_eq!(read(root.cid, ALL, &blocks, ahead, &mut prng).unwrap(), bytes);
    }
    for seed in 0..50 {
        let a = prng.index(bytes.len()).unwrap();
        let b = prng.index(bytes.len()).unwrap();
        check_range(&root, &blocks, &bytes, (a, b), 5, seed).unwrap();
    }
}

/// Builds a random tree with the quirks of other tools: dag-pb leaves, inline data beside links,
/// empty parts and uneven depth. Returns its root and appends its content to `bytes`.
fn grow(prng: &mut Prng, depth: usize, blocks: &mut Blocks, bytes: &mut Vec<u8>) -> Cid {
    let own: Vec<u8> = (0..prng.below(6)).map(|_| if prng.chance(1, 2) { 0 } else { 1 }).collect();
    let own = Bytes::from(own);
    let before = bytes.len();
    bytes.extend_from_slice(&own);
    if depth == 0 && prng.chance(1, 2) {
        let cid = Cid::of(Codec::Raw, &own);
        blocks.insert(cid, own);
        return cid;
    }
    let children = if depth == 0 { 0 } else { prng.below(5) };
    let mut links = Vec::new();
    for _ in 0..children {
        let before = bytes.len();
        let cid = grow(prng, depth - 1, blocks, bytes);
        links.push((cid, (bytes.len() - before) as u64));
    }
    let mut unixfs = UnixFs::new(NodeKind::File);
    unixfs.data = (!own.is_empty()).then_some(own);
    unixfs.block_sizes = links.iter().map(|(_, bytes)| *bytes).collect();
    unixfs.file_bytes = prng.chance(1, 2).then_some((bytes.len() - before) as u64);
    let node = Node { data: Some(unixfs.encode()), ..node_of(&links) };
    put(blocks, &node)
}

#[test]
fn the_empty_file_and_a_file_of_one_leaf_are_raw_blocks() {
    for leaf in ["", "one"] {
        let (root, blocks, _) = build(&[Bytes::from(leaf)]);
        assert_eq!(
            (root.cid, root.size),
            (Cid::of(Codec::Raw, leaf.as_bytes()), leaf.len() as u64)
        );
        assert_eq!(read_all(root.cid, &blocks).unwrap(), leaf.as_bytes());
    }
    assert_eq!(FileBuilder::new().finish(&mut Vec::new()), build(&[Bytes::new()]).0);
}

#[test]
fn one_block_serves_all_requested_occurrences() {
    let zeros = Bytes::from_static(&[0; 4]);
    let (root, blocks, _) = build(&[zeros.clone(), zeros.clone(), zeros.clone()]);
    let mut reader = Reader::new(root.cid, ALL);
    assert_eq!(reader.next_wanted().unwrap().cid, root.cid);
    assert_eq!(reader.next_wanted(), None);
    reader.supply(root.cid, blocks[&root.cid].clone()).unwrap();
    assert_eq!(reader.size(), Some(12));

    // With two of three occurrences requested, one block serves both and a duplicate is ignored.
    let leaf = reader.next_wanted().unwrap().cid;
    assert_eq!(reader.next_wanted().unwrap().cid, leaf);
    reader.supply(leaf, zeros.clone()).unwrap();
    reader.supply(leaf, zeros.clone()).unwrap();
    assert_eq!(reader.bytes_ready(), 8);

    // The third occurrence is requested separately.
    assert_eq!(reader.next_wanted().unwrap().cid, leaf);
    assert_eq!(reader.next_wanted(), None);
    reader.supply(leaf, zeros).unwrap();
    while reader.next_bytes().is_some() {}
    assert!(reader.is_finished());
}

/// Builds the interior nodes of a file with `leaves` fictitious 1 MiB leaves.
fn build_large(leaves: u32) -> (Root, Blocks) {
    let mut builder = FileBuilder::new();
    let mut nodes = Vec::new();
    for index in 0..leaves {
        let mut digest = [0; 32];
        digest[..4].copy_from_slice(&index.to_be_bytes());
        builder.leaf(Cid::from_digest(Codec::Raw, digest), 1 << 20, &mut nodes);
    }
    let root = builder.finish(&mut nodes);
    (root, nodes.into_iter().map(|node| (node.cid, node.bytes)).collect())
}

/// Requests every available block, and returns each with whether it is a leaf.
fn request_all(reader: &mut Reader) -> Vec<(Cid, bool)> {
    core::iter::from_fn(|| reader.next_wanted())
        .map(|wanted| (wanted.cid, wanted.bytes_hint == 1 << 20))
        .collect()
}

#[test]
fn prefetches_the_next_node_before_its_leaves_are_due() {
    let (root, blocks) = build_large(3000);
    let mut reader = Reader::new(root.cid, ALL);
    assert_eq!(request_all(&mut reader), [(root.cid, false)]);
    reader.supply(root.cid, blocks[&root.cid].clone()).unwrap();

    // Only the first node is requested, because the second is a GiB ahead.
    let requested = request_all(&mut reader);
    assert_eq!(requested.len(), 1);
    reader.supply(requested[0].0, blocks[&requested[0].0].clone()).unwrap();

    // The second node is requested 64 MiB ahead of its offset, and no leaf beyond it is.
    let requested = request_all(&mut reader);
    let place = requested.iter().position(|(_, is_leaf)| !is_leaf);
    assert_eq!((requested.len(), place), (1025, Some(960)));
    reader.supply(requested[960].0, blocks[&requested[960].0].clone()).unwrap();
    assert_eq!(request_all(&mut reader).len(), 1025);
}

#[test]
fn requests_only_the_blocks_that_a_range_needs() {
    let (root, blocks) = build_large(3000);
    let mut reader = Reader::new(root.cid, ByteRange { start: 5 << 20, end: Some((5 << 20) + 1) });
    let mut wanted = Vec::new();
    while let Some(next) = reader.next_wanted() {
        wanted.push(next.bytes_hint);
        if let Some(block) = blocks.get(&next.cid) {
            reader.supply(next.cid, block.clone()).unwrap();
        }
    }
    assert_eq!(wanted, [0, 0, 1 << 20]);
}

#[test]
fn a_range_is_cut_to_the_file_and_may_be_empty_but_not_outside() {
    let (root, blocks, _) = build(&leaves(12));
    let read_range =
        |start, end| read(root.cid, ByteRange { start, end }, &blocks, 2, &mut Prng::new(1));
    assert_eq!(read_range(12, Some(99)), Ok(b"11".to_vec()));
    assert_eq!(read_range(14, None), Ok(Vec::new()));
    assert_eq!(read_range(3, Some(3)), Ok(Vec::new()));
    assert_eq!(read_range(15, None), Err(DagError::RangeOutside { start: 15, size: 14 }));
    assert_eq!(read_range(3, Some(2)), Err(DagError::RangeOutside { start: 3, size: 14 }));
}

#[test]
fn leaves_of_other_tools_are_nodes_with_data() {
    let mut blocks = Blocks::new();
    let a = put(&mut blocks, &unixfs_leaf(NodeKind::Raw, b"ab"));
    let b = put(&mut blocks, &unixfs_leaf(NodeKind::File, b"cde"));
    let root = put(&mut blocks, &node_of(&[(a, 2), (b, 3)]));
    assert_eq!(read_all(root, &blocks).unwrap(), b"abcde");
    assert_eq!(read_all(b, &blocks).unwrap(), b"cde");
}

#[test]
fn sizes_that_do_not_agree_are_refused() {
    let leaf = Bytes::from_static(b"leaf");
    let cid = Cid::of(Codec::Raw, &leaf);
    let refuse = |node: &Node, reason: &'static str| {
        let mut blocks = Blocks::from([(cid, leaf.clone())]);
        let root = put(&mut blocks, node);
        assert_eq!(first_error(root, &blocks), DagError::Malformed { reason });
    };
    refuse(&node_of(&[(cid, 3)]), "the size differs from the size in the parent node");
    refuse(&node_of(&[(cid, 5)]), "the size differs from the size in the parent node");
    let too_large = u64::from(BLOCK_BYTES_MAX) + 1;
    refuse(&node_of(&[(cid, too_large)]), "a leaf larger than any block");

    let two = node_of(&[(cid, 4), (cid, 4)]);
    let fewer_links = Node { links: two.links[..1].to_vec(), ..two.clone() };
    refuse(&fewer_links, "the numbers of links and block sizes differ");
    refuse(
        &Node { data: node_of(&[(cid, 8)]).data, ..two.clone() },
        "the numbers of links and block sizes differ",
    );

    let mut unixfs = UnixFs::new(NodeKind::File);
    unixfs.block_sizes = vec![4, 4];
    unixfs.file_bytes = Some(5);
    refuse(&Node { data: Some(unixfs.encode()), ..two.clone() }, "sizes that do not add up");
    unixfs.block_sizes = vec![u64::MAX, 6];
    refuse(&Node { data: Some(unixfs.encode()), ..two }, "the total size overflows");

    let many = vec![(cid, 4); READ_LINKS_MAX + 1];
    refuse(&node_of(&many), "more block sizes than a node may have");
}

#[test]
fn a_dag_is_followed_down_to_its_limit_only() {
    let leaf = Bytes::from_static(b"deep");
    let mut cid = Cid::of(Codec::Raw, &leaf);
    let mut blocks = Blocks::from([(cid, leaf.clone())]);
    for _ in 0..DAG_DEPTH_MAX {
        cid = put(&mut blocks, &node_of(&[(cid, 4)]));
    }
    assert_eq!(read_all(cid, &blocks).unwrap(), leaf);
    cid = put(&mut blocks, &node_of(&[(cid, 4)]));
    assert!(matches!(first_error(cid, &blocks), DagError::Malformed { .. }));
}

#[test]
fn rejects_non_files() {
    let mut blocks = Blocks::new();
    let mut out = Vec::new();
    let directory = directory::build(Vec::new(), &mut out).unwrap().cid;
    blocks.extend(out.into_iter().map(|block| (block.cid, block.bytes)));
    let shard = put(&mut blocks, &unixfs_leaf(NodeKind::HamtShard, b""));
    let link = put(&mut blocks, &unixfs_leaf(NodeKind::Symlink, b"target"));
    let bare = put(&mut blocks, &Node::default());
    assert_eq!(first_error(directory, &blocks), DagError::IsDirectory);
    assert_eq!(first_error(shard, &blocks), DagError::IsDirectory);
    assert_eq!(first_error(link, &blocks), DagError::NotAFile);
    assert_eq!(first_error(bare, &blocks), DagError::NotAFile);
    // A directory cannot be part of a file.
    let inner = put(&mut blocks, &node_of(&[(directory, 4)]));
    assert_eq!(first_error(inner, &blocks), DagError::IsDirectory);

    let content = |cid: Cid| Content::of_root(cid, &blocks[&cid]);
    assert_eq!(content(directory), Ok(Content::Directory));
    assert_eq!(content(inner), Ok(Content::File { size: 4 }));
    assert_eq!(content(link), Err(DagError::NotAFile));
    let (file, leaves, _) = build(&leaves(3));
    assert_eq!(Content::of_root(file.cid, &leaves[&file.cid]), Ok(Content::File { size: 3 }));
}

#[test]
fn nodes_disguised_as_leaves_do_not_fill_the_memory() {
    // Given children that are small enough to be leaves but each have the maximum number of links.
    let parts = 3 * READ_LINKS_AHEAD_MAX / READ_LINKS_MAX;
    let mut blocks = Blocks::new();
    let mut bytes = Vec::new();
    let mut children = Vec::new();
    for index in 0..parts {
        let leaf = Bytes::from(vec![u8::try_from(index).unwrap()]);
        let cid = Cid::of(Codec::Raw, &leaf);
        blocks.insert(cid, leaf.clone());
        bytes.extend(leaf.repeat(READ_LINKS_MAX));
        let part = put(&mut blocks, &node_of(&vec![(cid, 1); READ_LINKS_MAX]));
        children.push((part, READ_LINKS_MAX as u64));
    }
    let root = put(&mut blocks, &node_of(&children));

    // When nodes arrive before leaves, in reverse order.
    let mut reader = Reader::new(root, ALL);
    let (mut in_flight, mut read): (Vec<Cid>, Vec<u8>) = (Vec::new(), Vec::new());
    let mut nodes_count = 0;
    let mut leaves_count = 0;
    let mut links_max = 0;
    while !reader.is_finished() {
        while in_flight.len() < parts {
            let Some(wanted) = reader.next_wanted() else { break };
            in_flight.push(wanted.cid);
            leaves_count += usize::from(wanted.cid.codec() == Codec::Raw);
        }
        let node = in_flight.iter().rposition(|cid| cid.codec() == Codec::DagPb);
        nodes_count += usize::from(node.is_some());
        assert!(nodes_count <= 3 * parts, "nodes are requested too often");
        let cid = in_flight.remove(node.unwrap_or(0));
        reader.supply(cid, blocks[&cid].clone()).unwrap();
        links_max = links_max.max(reader.links_known());
        while let Some(more) = reader.next_bytes() {
            read.extend_from_slice(&more);
        }
    }

    // Then the file is read, and the known links never exceed the read-ahead limit plus those of
    // the two nodes above the read position.
    assert!(read == bytes);
    assert_eq!(leaves_count, bytes.len());
    assert!(links_max <= READ_LINKS_AHEAD_MAX + READ_LINKS_MAX + parts, "{links_max}");
}

#[test]
fn leaves_are_not_requested_past_a_missing_node() {
    let mut blocks = Blocks::new();
    let leaf = |index: u8| (Cid::from_digest(Codec::Raw, [index; 32]), 1 << 20);
    let inner = put(&mut blocks, &node_of(&[leaf(0), leaf(1), leaf(2)]));
    let root = put(&mut blocks, &node_of(&[leaf(3), (inner, 3 << 20), leaf(4)]));
    let mut reader = Reader::new(root, ALL);
    reader.next_wanted();
    reader.supply(root, blocks[&root].clone()).unwrap();
    // The node is prefetched first, followed by only the leaf that precedes it.
    assert_eq!(request_all(&mut reader), [(inner, false), (leaf(3).0, true)]);
    reader.supply(inner, blocks[&inner].clone()).unwrap();
    let rest = [leaf(0), leaf(1), leaf(2), leaf(4)].map(|(cid, _)| (cid, true));
    assert_eq!(request_all(&mut reader), rest);
}
