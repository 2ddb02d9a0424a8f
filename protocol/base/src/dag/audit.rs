//! Verifies the declared sizes of a DAG that a client built, and computes its total size.
//!
//! The audit reads interior nodes and needs only the lengths of leaves. It walks depth first with a
//! little read-ahead. It keeps just the totals of each finished node, so a shared subtree is read
//! once. The caller fetches and verifies the blocks.
//!
//! `Tsize` is ignored, because other tools omit it or get it wrong and no reader needs it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::content::Content;
use super::directory;
use super::error::{DagError, malformed};
use super::file_node::FileNode;
use super::pb::Node;
use super::unixfs::{NodeKind, UnixFs};
use crate::cid::{Cid, Codec};
use crate::error::Kind;
use crate::limits::{
    AUDIT_DEPTH_MAX, AUDIT_LEAVES_REMEMBERED, AUDIT_LINKS_MAX, AUDIT_NODES_AHEAD, AUDIT_NODES_MAX,
    DAG_DEPTH_MAX, READ_LINKS_MAX,
};

/// Links examined to find a node to read ahead, enough to skip a few finished ones.
const LOOK_AHEAD_LINKS: usize = 8 * AUDIT_NODES_AHEAD;

/// The information that an audit needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditStep {
    /// Supply this node's bytes to [`Audit::node`].
    Read(Cid),
    /// Supply this leaf's length to [`Audit::leaf`].
    Measure(Cid),
}

/// The result of a successful audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditResult {
    pub content: Content,
    /// Total bytes of all blocks, counting each occurrence. IPFS tools call this the cumulative
    /// size.
    pub dag_bytes: u64,
}

/// A defect in an audited DAG, caused by the client that built it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// A node is invalid.
    #[error("block {cid}: {source}")]
    Block { cid: Cid, source: DagError },
    /// A node declares the wrong size for a child.
    #[error("block {parent} declares {said} file bytes for block {child}, which has {found}")]
    Sizes {
        parent: Cid,
        child: Cid,
        /// The size that the parent declares.
        said: u64,
        /// The child's actual size.
        found: u64,
    },
    /// The DAG exceeds the node limit.
    #[error("{root} has more than {AUDIT_NODES_MAX} nodes")]
    TooManyNodes { root: Cid },
    /// A path exceeds the limit on depth or on the links along it.
    #[error(
        "block {cid} lies more than {AUDIT_DEPTH_MAX} levels or {AUDIT_LINKS_MAX} links below the root"
    )]
    TooDeep { cid: Cid },
}

impl AuditError {
    /// Returns the error kind to report to the client.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Block { .. }
            | Self::Sizes { .. }
            | Self::TooManyNodes { .. }
            | Self::TooDeep { .. } => Kind::Invalid,
        }
    }
}

/// A link, with the file bytes that its parent declares for it. Directory links declare none.
#[derive(Clone, Copy, Debug)]
struct Edge {
    cid: Cid,
    declared: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// A placeholder parent of the root.
    Start,
    File,
    Directory,
    /// A symlink or foreign data, which is stored but not interpreted.
    Other,
}

/// A node that has been read and has unfinished links.
#[derive(Debug)]
struct OpenNode {
    cid: Cid,
    shape: Shape,
    /// The declared file bytes in this node and its descendants.
    file_bytes: Option<u64>,
    /// Unfinished links to nodes, the next one last. In all but the deepest open node, that one is
    /// also the next on the path.
    nodes: Vec<Edge>,
    /// Links to leaves not yet requested, the next one last.
    leaves: Vec<Edge>,
    /// Leaf lengths requested and not yet received.
    measuring: usize,
    /// Block bytes of this node and its finished descendants.
    dag_bytes: u64,
    /// Levels of the file below this node.
    height: usize,
}

/// The totals of a finished subtree.
#[derive(Clone, Copy, Debug)]
struct Subtree {
    file_bytes: Option<u64>,
    dag_bytes: u64,
    height: usize,
}

/// An occurrence of a requested leaf: its parent's depth on the path, and the declared size.
#[derive(Clone, Copy, Debug)]
struct LeafPosition {
    depth: usize,
    declared: Option<u64>,
}

/// An audit in progress. It cannot continue after an error.
///
/// It uses about 100 bytes per interior node and none per finished leaf, plus up to
/// [`AUDIT_LINKS_MAX`] links on the current path. The caller decides how many leaves to request
/// concurrently.
#[derive(Debug)]
pub struct Audit {
    root: Cid,
    path: Vec<OpenNode>,
    on_path: BTreeSet<Cid>,
    links_open: usize,
    /// Nodes requested so far.
    nodes_requested: usize,
    reading: BTreeSet<Cid>,
    /// Nodes that were read ahead.
    read: BTreeMap<Cid, OpenNode>,
    done: BTreeMap<Cid, Subtree>,
    measuring: BTreeMap<Cid, Vec<LeafPosition>>,
    measured: LeafLengths,
    found: Option<AuditResult>,
}

impl Audit {
    /// Starts an audit at `root`.
    #[must_use]
    pub fn new(root: Cid) -> Self {
        let mut start = OpenNode::new(root, Shape::Start, None, 0);
        start.link(Edge { cid: root, declared: None });
        Self {
            root,
            path: vec![start],
            on_path: BTreeSet::new(),
            links_open: 1,
            nodes_requested: 0,
            reading: BTreeSet::new(),
            read: BTreeMap::new(),
            done: BTreeMap::new(),
            measuring: BTreeMap::new(),
            measured: LeafLengths::default(),
            found: None,
        }
    }

    /// Returns the next request. Returns `None` at the end, and while it must wait for a response.
    ///
    /// A node is requested once, and a leaf again only after its length leaves the cache. Cost:
    /// O(depth + log nodes).
    pub fn next_step(&mut self) -> Result<Option<AuditStep>, AuditError> {
        loop {
            if let Some(cid) = self.next_node() {
                self.nodes_requested += 1;
                if self.nodes_requested > AUDIT_NODES_MAX {
                    return Err(AuditError::TooManyNodes { root: self.root });
                }
                self.reading.insert(cid);
                return Ok(Some(AuditStep::Read(cid)));
            }
            let Some(depth) = self.path.iter().rposition(|open| !open.leaves.is_empty()) else {
                return Ok(None);
            };
            let Some(Edge { cid, declared }) = self.path[depth].leaves.pop() else {
                return Ok(None);
            };
            self.links_open -= 1;
            self.path[depth].measuring += 1;
            let place = LeafPosition { depth, declared };
            if let Some(bytes) = self.measured.bytes_of(&cid) {
                self.add_leaf(cid, bytes, place)?;
                self.settle()?;
                continue;
            }
            let places = self.measuring.entry(cid).or_default();
            places.push(place);
            if places.len() == 1 {
                return Ok(Some(AuditStep::Measure(cid)));
            }
        }
    }

    /// Supplies the verified bytes of a requested node. Cost: O(bytes).
    pub fn node(&mut self, cid: Cid, bytes: &Bytes) -> Result<(), AuditError> {
        if self.reading.remove(&cid) {
            let open =
                OpenNode::of(cid, bytes).map_err(|source| AuditError::Block { cid, source })?;
            self.read.insert(cid, open);
            self.settle()?;
        }
        Ok(())
    }

    /// Supplies the length of a requested leaf. Other leaves are ignored.
    pub fn leaf(&mut self, cid: Cid, bytes: u64) -> Result<(), AuditError> {
        let Some(places) = self.measuring.remove(&cid) else { return Ok(()) };
        self.measured.remember(cid, bytes);
        for place in places {
            self.add_leaf(cid, bytes, place)?;
        }
        self.settle()
    }

    /// Returns whether this leaf's length is requested and still missing.
    #[must_use]
    pub fn wants_leaf(&self, cid: &Cid) -> bool {
        self.measuring.contains_key(cid)
    }

    /// Returns the chain of links to the block of the step that [`Self::next_step`] just returned. It
    /// excludes the root and ends with that block. Cost: O(depth).
    #[must_use]
    pub fn path_to(&self, step: AuditStep) -> Vec<Cid> {
        let (AuditStep::Read(cid) | AuditStep::Measure(cid)) = step;
        let parent = match step {
            AuditStep::Measure(_) => {
                self.measuring.get(&cid).and_then(|places| places.first()).map(|place| place.depth)
            }
            AuditStep::Read(_) => self.path.iter().position(|open| {
                open.nodes.iter().rev().take(LOOK_AHEAD_LINKS + 1).any(|edge| edge.cid == cid)
            }),
        };
        let above = self.path.iter().take(parent.unwrap_or(0) + 1).map(|open| open.cid);
        // The first two elements are the placeholder above the root, and the root.
        above.chain([cid]).skip(2).collect()
    }

    /// Returns the result once the audit is complete.
    #[must_use]
    pub const fn found(&self) -> Option<AuditResult> {
        self.found
    }

    /// Returns an unrequested node that the walk needs now or soon.
    fn next_node(&self) -> Option<Cid> {
        let is_new = |cid: &Cid| {
            let sets = [&self.reading, &self.on_path];
            !sets.iter().any(|set| set.contains(cid))
                && !self.read.contains_key(cid)
                && !self.done.contains_key(cid)
        };
        let (top, others) = self.path.split_last()?;
        // Always request the node needed now, or read-ahead could block it.
        if let Some(edge) = top.nodes.last()
            && is_new(&edge.cid)
        {
            return Some(edge.cid);
        }
        if self.reading.len() + self.read.len() >= AUDIT_NODES_AHEAD {
            return None;
        }
        let others = others.iter().rev().flat_map(|open| open.nodes.iter().rev().skip(1));
        let ahead = top.nodes.iter().rev().chain(others).map(|edge| edge.cid);
        ahead.take(LOOK_AHEAD_LINKS).find(is_new)
    }

    fn add_leaf(&mut self, cid: Cid, bytes: u64, place: LeafPosition) -> Result<(), AuditError> {
        let open = &mut self.path[place.depth];
        open.measuring -= 1;
        let below = Subtree { file_bytes: Some(bytes), dag_bytes: bytes, height: 0 };
        open.add(Edge { cid, declared: place.declared }, below)
    }

    /// Advances the walk as far as the available data allows.
    fn settle(&mut self) -> Result<(), AuditError> {
        while let Some(top) = self.path.last_mut() {
            if let Some(edge) = top.nodes.last().copied() {
                if let Some(below) = self.done.get(&edge.cid) {
                    top.nodes.pop();
                    self.links_open -= 1;
                    top.add(edge, *below)?;
                } else if let Some(open) = self.read.remove(&edge.cid) {
                    self.enter(open)?;
                } else {
                    return Ok(());
                }
            } else if top.leaves.is_empty() && top.measuring == 0 {
                self.leave();
            } else {
                return Ok(());
            }
        }
        Ok(())
    }

    fn enter(&mut self, open: OpenNode) -> Result<(), AuditError> {
        let cid = open.cid;
        if self.path.len() == 1 && open.shape == Shape::Other {
            return Err(AuditError::Block { cid, source: DagError::NotAFile });
        }
        self.links_open += open.nodes.len() + open.leaves.len();
        if self.path.len() > AUDIT_DEPTH_MAX || self.links_open > AUDIT_LINKS_MAX {
            return Err(AuditError::TooDeep { cid });
        }
        self.on_path.insert(cid);
        self.path.push(open);
        Ok(())
    }

    /// Pops the deepest node, whose descendants are all finished.
    fn leave(&mut self) {
        let Some(open) = self.path.pop() else { return };
        let OpenNode { cid, shape, file_bytes, dag_bytes, height, .. } = open;
        if shape != Shape::Start {
            self.on_path.remove(&cid);
            self.done.insert(cid, Subtree { file_bytes, dag_bytes, height });
            return;
        }
        let size = match self.root.codec() {
            Codec::Raw => Some(dag_bytes),
            Codec::DagPb => self.done.get(&self.root).and_then(|below| below.file_bytes),
        };
        let content = size.map_or(Content::Directory, |size| Content::File { size });
        self.found = Some(AuditResult { content, dag_bytes });
    }
}

impl OpenNode {
    fn new(cid: Cid, shape: Shape, file_bytes: Option<u64>, dag_bytes: u64) -> Self {
        let nodes = Vec::new();
        let leaves = Vec::new();
        Self { cid, shape, file_bytes, nodes, leaves, measuring: 0, dag_bytes, height: 0 }
    }

    /// Decodes a dag-pb block.
    fn of(cid: Cid, bytes: &Bytes) -> Result<Self, DagError> {
        let node = Node::decode(bytes, READ_LINKS_MAX)?;
        let kind = match &node.data {
            Some(message) => UnixFs::decode(message)?.kind,
            None => NodeKind::Metadata,
        };
        let (shape, file) = match kind {
            NodeKind::File | NodeKind::Raw => (Shape::File, Some(FileNode::decode(bytes)?)),
            NodeKind::Directory | NodeKind::HamtShard => {
                directory::parse_node(bytes)?;
                (Shape::Directory, None)
            }
            NodeKind::Metadata | NodeKind::Symlink => (Shape::Other, None),
        };
        let file_bytes = file.as_ref().map(|file| file.file_bytes);
        let mut open = Self::new(cid, shape, file_bytes, bytes.len() as u64);
        match file {
            Some(file) => file.children.iter().rev().for_each(|child| {
                open.link(Edge { cid: child.cid, declared: Some(child.file_bytes) });
            }),
            None => node.links.iter().rev().for_each(|link| {
                open.link(Edge { cid: link.cid, declared: None });
            }),
        }
        Ok(open)
    }

    fn link(&mut self, edge: Edge) {
        match edge.cid.codec() {
            Codec::Raw => self.leaves.push(edge),
            Codec::DagPb => self.nodes.push(edge),
        }
    }

    /// Adds a finished child and checks it against the declared size.
    fn add(&mut self, edge: Edge, below: Subtree) -> Result<(), AuditError> {
        let invalid = |cid, source| Err(AuditError::Block { cid, source });
        if let Some(declared) = edge.declared {
            let Some(found) = below.file_bytes else {
                return invalid(edge.cid, DagError::NotAFile);
            };
            if found != declared {
                let parent = self.cid;
                let child = edge.cid;
                return Err(AuditError::Sizes { parent, child, said: declared, found });
            }
            self.height = self.height.max(below.height + 1);
            if self.height > DAG_DEPTH_MAX {
                return invalid(self.cid, malformed("the DAG exceeds the depth limit"));
            }
        }
        match self.dag_bytes.checked_add(below.dag_bytes) {
            Some(sum) => self.dag_bytes = sum,
            None => return invalid(self.cid, malformed("the total size overflows")),
        }
        Ok(())
    }
}

/// The lengths of the last [`AUDIT_LEAVES_REMEMBERED`] leaves, so that a repeated leaf such as
/// zeros is requested once.
#[derive(Debug, Default)]
struct LeafLengths {
    bytes: BTreeMap<Cid, u64>,
    order: VecDeque<Cid>,
}

impl LeafLengths {
    fn remember(&mut self, cid: Cid, bytes: u64) {
        if self.bytes.insert(cid, bytes).is_some() {
            return;
        }
        self.order.push_back(cid);
        if self.order.len() > AUDIT_LEAVES_REMEMBERED
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes.remove(&oldest);
        }
    }

    fn bytes_of(&self, cid: &Cid) -> Option<u64> {
        self.bytes.get(cid).copied()
    }
}
