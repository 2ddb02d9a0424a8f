//! Tests of the audit with correct and incorrect DAGs.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::{any, prop_assert, prop_assert_eq, proptest};

use super::audit::{Audit, AuditError, AuditResult, AuditStep};
use super::directory::{self, Entry};
use super::file::Block;
use super::pb::{Link, Node};
use super::unixfs::{NodeKind, UnixFs};
use super::{Content, DagError};
use crate::limits::{AUDIT_DEPTH_MAX, AUDIT_NODES_AHEAD, DAG_DEPTH_MAX};
use crate::{Cid, Codec, Prng};

/// A subtree and its true sizes.
#[derive(Clone, Copy, Debug)]
struct Part {
    cid: Cid,
    /// `None` for a directory.
    file_bytes: Option<u64>,
    dag_bytes: u64,
}

/// Builds DAGs, optionally with one wrong declared size.
#[derive(Default)]
struct DagBuilder {
    blocks: BTreeMap<Cid, Bytes>,
    /// File links created so far.
    links: u64,
    /// The index of the link to falsify, and the amount to add to its size.
    misstatement: Option<(u64, i64)>,
}

impl DagBuilder {
    fn leaf(&mut self, bytes: Bytes) -> Part {
        let cid = Cid::of(Codec::Raw, &bytes);
        let len = bytes.len() as u64;
        self.blocks.insert(cid, bytes);
        Part { cid, file_bytes: Some(len), dag_bytes: len }
    }

    fn put(&mut self, node: &Node) -> (Cid, u64) {
        let block = Block::of_node(node);
        let len = block.bytes.len() as u64;
        self.blocks.insert(block.cid, block.bytes);
        (block.cid, len)
    }

    /// Builds a self-consistent file node with meaningless `Tsize` values. It may misstate one
    /// child.
    fn file(&mut self, children: &[Part], data: &'static [u8]) -> Part {
        let mut unixfs = UnixFs::new(NodeKind::File);
        unixfs.data = (!data.is_empty()).then(|| Bytes::from_static(data));
        for child in children {
            let bytes = child.file_bytes.expect("a file's children are files");
            let misstatement =
                self.misstatement.filter(|(at, _)| *at == self.links).map_or(0, |(_, by)| by);
            unixfs.block_sizes.push(bytes.saturating_add_signed(misstatement));
            self.links += 1;
        }
        let size = data.len() as u64 + unixfs.block_sizes.iter().sum::<u64>();
        unixfs.file_bytes = Some(size);
        let link = |part: &Part| Link { cid: part.cid, name: Bytes::new(), dag_bytes: 1 };
        let links = children.iter().map(link).collect();
        let (cid, len) = self.put(&Node { links, data: Some(unixfs.encode()) });
        let below: u64 = children.iter().map(|child| child.dag_bytes).sum();
        Part { cid, file_bytes: Some(size), dag_bytes: below + len }
    }

    /// Builds a flat directory with meaningless `Tsize` values.
    fn folder(&mut self, entries: &[Part]) -> Part {
        let link = |(number, part): (usize, &Part)| Link {
            cid: part.cid,
            name: format!("e{number}").into(),
            dag_bytes: 0,
        };
        let links = entries.iter().enumerate().map(link).collect();
        let data = Some(UnixFs::new(NodeKind::Directory).encode());
        let (cid, len) = self.put(&Node { links, data });
        let below: u64 = entries.iter().map(|entry| entry.dag_bytes).sum();
        Part { cid, file_bytes: None, dag_bytes: below + len }
    }

    /// Builds a random DAG with many shared subtrees.
    fn random(&mut self, prng: &mut Prng) -> Part {
        let mut files: Vec<Part> = Vec::new();
        for number in 0..1 + prng.below(6) {
            let len = usize::try_from(prng.below(5)).unwrap();
            files.push(self.leaf(vec![u8::try_from(number % 3).unwrap(); len].into()));
        }
        for _ in 0..prng.below(12) {
            let children: Vec<Part> =
                (0..prng.below(5)).map(|_| files[prng.index(files.len()).unwrap()]).collect();
            let data: &[u8] = if prng.chance(1, 4) { b"own" } else { b"" };
            files.push(self.file(&children, data));
        }
        if prng.chance(1, 3) {
            return files.pop().unwrap();
        }
        for _ in 0..1 + prng.below(6) {
            let entries: Vec<Part> =
                (0..prng.below(7)).map(|_| files[prng.index(files.len()).unwrap()]).collect();
            files.push(self.folder(&entries));
            if prng.chance(1, 2) {
                // A directory cannot be a child of a file.
                files.retain(|part| part.file_bytes.is_none());
            }
        }
        files.pop().unwrap()
    }
}

/// The requests that an audit made.
#[derive(Debug, Default)]
struct RequestCounts {
    nodes: usize,
    leaves: usize,
    /// The most nodes in flight at once.
    ahead: usize,
}

/// Audits a DAG with up to `window` requests in flight, completing them in random order.
fn audit(
    root: Cid,
    blocks: &BTreeMap<Cid, Bytes>,
    window: usize,
    prng: &mut Prng,
) -> Result<(AuditResult, RequestCounts), AuditError> {
    let mut audit = Audit::new(root);
    let mut in_flight = Vec::new();
    let mut asked = RequestCounts::default();
    let mut seen = std::collections::BTreeSet::new();
    while audit.found().is_none() {
        while in_flight.len() < window
            && let Some(step) = audit.next_step()?
        {
            match step {
                AuditStep::Read(cid) => {
                    assert!(seen.insert(cid), "a node is requested only once");
                    asked.nodes += 1;
                }
                AuditStep::Measure(_) => asked.leaves += 1,
            }
            in_flight.push(step);
        }
        let nodes = in_flight.iter().filter(|step| matches!(step, AuditStep::Read(_))).count();
        asked.ahead = asked.ahead.max(nodes);
        if audit.found().is_some() {
            break;
        }
        let at = prng.index(in_flight.len()).expect("an unfinished audit has a request in flight");
        match in_flight.swap_remove(at) {
            AuditStep::Read(cid) => audit.node(cid, &blocks[&cid])?,
            AuditStep::Measure(cid) => {
                assert!(audit.wants_leaf(&cid));
                audit.leaf(cid, blocks[&cid].len() as u64)?;
            }
        }
    }
    assert!(in_flight.is_empty(), "no request is unnecessary");
    Ok((audit.found().unwrap(), asked))
}

fn quick(dag: &DagBuilder, root: Cid) -> Result<AuditResult, AuditError> {
    audit(root, &dag.blocks, 4, &mut Prng::new(1)).map(|(found, _)| found)
}

proptest! {
    #[test]
    fn measures_a_correct_dag_in_any_response_order(
        seed in any::<u64>(), window in 1..9usize,
    ) {
let mut prng = Prng::new(seed);
let mut dag = DagBuilder::default();
        let root = dag.random(&mut prng);
        let (found, asked) = audit(root.cid, &dag.blocks, window, &mut prng).unwrap();
        prop_assert_eq!(found.dag_bytes, root.dag_bytes);
        let content = root.file_bytes.map_or(Content::Directory, |size| Content::File { size });
        prop_assert_eq!(found.content, content);
        prop_assert!(asked.nodes + asked.leaves <= dag.blocks.len(), "{:?}", asked);
        prop_assert!(asked.ahead <= AUDIT_NODES_AHEAD + 1, "{:?}", asked);
    }

    #[test]
    fn detects_one_wrong_size_in_any_response_order(
        seed in any::<u64>(), window in 1..9usize, at in any::<u64>(), more in any::<bool>(), by in 1..5_i64,
    ) {
        let mut honest = DagBuilder::default();
        let root = honest.random(&mut Prng::new(seed));
        let misstatement = (honest.links > 0).then(|| (at % honest.links, if more { by } else { -by }));
        let mut dag = DagBuilder { misstatement, ..DagBuilder::default() };
        let false_root = dag.random(&mut Prng::new(seed));
        let mut prng = Prng::new(seed);
        let audited = audit(false_root.cid, &dag.blocks, window, &mut prng).map(|(found, _)| found);
        // The root is unchanged if the falsified link is unreachable, or its size saturated at
        // zero.
        if false_root.cid == root.cid {
            prop_assert_eq!(audited.unwrap().dag_bytes, root.dag_bytes);
        } else {
            prop_assert!(matches!(audited, Err(AuditError::Sizes { .. })), "{:?}", audited);
        }
    }

    #[test]
    fn accepts_dags_from_our_own_builders(counts in proptest::collection::vec(0..40_000_usize, 1..5)) {
let mut dag = DagBuilder::default();
let mut entries = Vec::new();
        for (number, count) in counts.into_iter().enumerate() {
let mut builder = super::FileBuilder::new();
let mut nodes = Vec::new();
            for at in 0..count.div_ceil(16) {
                let leaf = dag.leaf(Bytes::from((at % 300).to_string()));
                builder.leaf(leaf.cid, u32::try_from(leaf.dag_bytes).unwrap(), &mut nodes);
            }
            let root = builder.finish(&mut nodes);
            dag.leaf(Bytes::new());
            dag.blocks.extend(nodes.into_iter().map(|block| (block.cid, block.bytes)));
            let content = Content::File { size: root.size };
            let expected = AuditResult { content, dag_bytes: root.dag_bytes };
            prop_assert_eq!(quick(&dag, root.cid), Ok(expected));
            let name = format!("f{number}");
            entries.push(Entry { name, cid: root.cid, dag_bytes: root.dag_bytes });
        }
        let mut blocks = Vec::new();
        let root = directory::build(entries, &mut blocks).unwrap();
        dag.blocks.extend(blocks.into_iter().map(|block| (block.cid, block.bytes)));
        let expected = AuditResult { content: Content::Directory, dag_bytes: root.dag_bytes };
        prop_assert_eq!(quick(&dag, root.cid), Ok(expected));
    }
}

#[test]
fn measures_a_sharded_directory() {
    let mut dag = DagBuilder::default();
    let leaf = dag.leaf(Bytes::from_static(b"leaf"));
    let entry = |number: u32| Entry { name: format!("{number:0>99}"), cid: leaf.cid, dag_bytes: 4 };
    let mut blocks = Vec::new();
    let root = directory::build((0..5000).map(entry).collect(), &mut blocks).unwrap();
    assert!(blocks.len() > 200, "the directory is sharded");
    dag.blocks.extend(blocks.into_iter().map(|block| (block.cid, block.bytes)));
    assert_eq!(quick(&dag, root.cid).unwrap().dag_bytes, root.dag_bytes);
}

#[test]
fn error_names_the_block_with_the_wrong_size() {
    let mut dag = DagBuilder { misstatement: Some((1, 3)), ..DagBuilder::default() };
    let leaf = dag.leaf(Bytes::from_static(b"leaf"));
    let other = dag.leaf(Bytes::from_static(b"other"));
    let file = dag.file(&[leaf, other], b"");
    let root = dag.file(&[file, leaf], b"");
    let misstatement = AuditError::Sizes { parent: file.cid, child: other.cid, said: 8, found: 5 };
    assert_eq!(quick(&dag, root.cid), Err(misstatement));
}

#[test]
fn rejects_a_directory_inside_a_file_and_a_symlink_root() {
    let mut dag = DagBuilder::default();
    let folder = dag.folder(&[]);
    let file = dag.file(&[Part { file_bytes: Some(0), ..folder }], b"");
    let source = DagError::NotAFile;
    let refused = Err(AuditError::Block { cid: folder.cid, source: source.clone() });
    assert_eq!(quick(&dag, file.cid), refused);
    let link = Node { links: Vec::new(), data: Some(UnixFs::new(NodeKind::Symlink).encode()) };
    let (cid, len) = dag.put(&link);
    assert_eq!(quick(&dag, cid), Err(AuditError::Block { cid, source }));
    // Inside a directory, a symlink is accepted and counted.
    let link = Part { cid, file_bytes: None, dag_bytes: len };
    let root = dag.folder(&[link, link]);
    assert_eq!(quick(&dag, root.cid).unwrap().dag_bytes, root.dag_bytes);
}

#[test]
fn shared_subtrees_are_walked_once_and_limits_hold() {
    let mut dag = DagBuilder::default();
    let mut part = dag.leaf(Bytes::new());
    for _ in 0..DAG_DEPTH_MAX {
        part = dag.file(&[part; 2], b"");
    }
    let (found, asked) = audit(part.cid, &dag.blocks, 4, &mut Prng::new(1)).unwrap();
    assert_eq!((found.dag_bytes, asked.nodes), (part.dag_bytes, DAG_DEPTH_MAX));
    assert_eq!(asked.leaves, 1);
    // One more level exceeds the readers' depth limit.
    let deeper = dag.file(&[part], b"");
    assert!(
        matches!(quick(&dag, deeper.cid), Err(AuditError::Block { cid, .. }) if cid == deeper.cid)
    );
    // Overflowing totals are rejected. Directories have a higher depth limit.
    let mut folder = dag.folder(&[part; 100]);
    for _ in 0..20 {
        let below = Part { dag_bytes: 0, ..folder };
        folder = dag.folder(&[below; 100]);
    }
    assert!(matches!(quick(&dag, folder.cid), Err(AuditError::Block { .. })));
    let mut folder = dag.folder(&[]);
    for _ in 0..AUDIT_DEPTH_MAX {
        folder = dag.folder(&[folder]);
    }
    assert!(matches!(quick(&dag, folder.cid), Err(AuditError::TooDeep { .. })));
}

#[test]
fn ignores_unrequested_responses() {
    let mut dag = DagBuilder::default();
    let leaf = dag.leaf(Bytes::from_static(b"leaf"));
    let root = dag.file(&[leaf], b"");
    let mut audit = Audit::new(root.cid);
    audit.leaf(leaf.cid, 9).unwrap();
    audit.node(root.cid, &Bytes::from_static(b"before it was asked for")).unwrap();
    assert_eq!(audit.next_step(), Ok(Some(AuditStep::Read(root.cid))));
    assert_eq!(audit.next_step(), Ok(None));
    audit.node(root.cid, &dag.blocks[&root.cid]).unwrap();
    assert_eq!(audit.next_step(), Ok(Some(AuditStep::Measure(leaf.cid))));
    audit.leaf(leaf.cid, 4).unwrap();
    audit.leaf(leaf.cid, 5).unwrap();
    assert_eq!(audit.found().map(|found| found.content), Some(Content::File { size: 4 }));
}

#[test]
fn every_step_has_a_path_of_links_from_the_root() {
    let mut blocks = Vec::new();
    let mut entries = Vec::new();
    // Enough entries for a HAMT, with a repeated leaf and more subdirectories than are read ahead.
    for number in 0..1500_u32 {
        let bytes = Bytes::from((number % 700).to_string());
        let mut cid = Cid::of(Codec::Raw, &bytes);
        blocks.push(Block { cid, bytes });
        if number % 3 == 0 {
            let file = Entry { name: "file".to_owned(), cid, dag_bytes: 1 };
            cid = directory::build(vec![file], &mut blocks).unwrap().cid;
        }
        entries.push(Entry { name: format!("{number:0200}"), cid, dag_bytes: 1 });
    }
    let root = directory::build(entries, &mut blocks).unwrap().cid;
    let blocks: BTreeMap<Cid, Bytes> = blocks.into_iter().map(|b| (b.cid, b.bytes)).collect();
    let mut audit = Audit::new(root);
    while audit.found().is_none() {
        let mut steps = Vec::new();
        while let Some(step) = audit.next_step().unwrap() {
            let end = audit.path_to(step).into_iter().fold(root, |parent, child| {
                let links = Node::decode(&blocks[&parent], usize::MAX).unwrap().links;
                assert!(links.iter().any(|link| link.cid == child));
                child
            });
            assert!([AuditStep::Read(end), AuditStep::Measure(end)].contains(&step));
            steps.push(step);
        }
        assert!(!steps.is_empty() || audit.found().is_some());
        for step in steps.into_iter().rev() {
            match step {
                AuditStep::Read(cid) => audit.node(cid, &blocks[&cid]).unwrap(),
                AuditStep::Measure(cid) => audit.leaf(cid, blocks[&cid].len() as u64).unwrap(),
            }
        }
    }
}
