//! Reads ranges of a version from its verified blocks, which come from memory, the cache or the cluster.

use std::cell::{Cell, RefCell};
use std::num::NonZeroUsize;
use std::rc::Rc;

use bytes::Bytes;
use cli_base::target::Name;
use cli_client::origin::Origin;
use cli_transfer::dag::dag_fault;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use lru::LruCache;
use protocol_base::dag::{ByteRange, Leaf, LeafStep, Leaves, Reader};
use protocol_base::{Cid, Fault, Kind};
use rustix::io::Errno;

use super::Link;
use crate::cache::Cache;
use crate::error::Result;
use crate::state::Entry;
use crate::turns::Turns;

/// The most leaves that are fetched ahead of a sequential read.
const READ_AHEAD: usize = 8;
/// The blocks in memory: those of two sequential reads, and a few more.
const RECENT_MAX: NonZeroUsize = NonZeroUsize::new(3 * READ_AHEAD).expect("it is not zero");
const LAYOUTS_MAX: NonZeroUsize = NonZeroUsize::new(32).expect("it is not zero");
/// The blocks of one file: twice as many as the largest that the mount writes.
const FILE_BLOCKS_MAX: usize = 1 << 21;

/// A block, and the path to it that a restricted user must state.
#[derive(Clone, Debug)]
struct Address {
    cid: Cid,
    ancestors: Rc<[Cid]>,
}

/// The blocks of one version.
#[derive(Debug, Default)]
pub(super) struct Layout {
    nodes: Vec<Address>,
    /// Each leaf, with the block that holds its bytes.
    leaves: Vec<(Leaf, Address)>,
    /// The index of the leaf that was read last.
    position: Cell<usize>,
    /// How many leaves to fetch ahead. It starts at none, because they share a slow link with the one that is needed.
    ahead: Cell<usize>,
}

impl Layout {
    pub(super) fn leaves(&self) -> impl Iterator<Item = Leaf> {
        self.leaves.iter().map(|(leaf, _)| *leaf)
    }
}

#[derive(Debug)]
pub(crate) struct Blocks {
    link: Rc<Link>,
    pub(crate) cache: Rc<Cache>,
    recent: RefCell<LruCache<Cid, Bytes>>,
    layouts: RefCell<LruCache<Cid, Rc<Layout>>>,
    /// Makes concurrent readers of a block wait for one fetch.
    loading: Turns,
}

fn mismatch(name: &Name) -> Fault {
    Fault::new(Kind::Corrupt, format!("cannot read {name}: its blocks do not add up to its size"))
}

impl Blocks {
    pub(super) fn new(link: Rc<Link>, cache: Rc<Cache>) -> Self {
        let recent = RefCell::new(LruCache::new(RECENT_MAX));
        let layouts = RefCell::new(LruCache::new(LAYOUTS_MAX));
        Self { link, cache, recent, layouts, loading: Turns::default() }
    }

    async fn get(
        &self,
        name: &Name,
        version: u64,
        Address { cid, ancestors }: &Address,
    ) -> Result<Bytes> {
        let recent = || self.recent.borrow_mut().get(cid).cloned();
        if let Some(bytes) = recent() {
            return Ok(bytes);
        }
        let _turn = self.loading.take(&[&cid.to_string()]).await;
        if let Some(bytes) = recent() {
            return Ok(bytes);
        }
        let bytes = match self.cache.get(*cid).await {
            Some(bytes) => bytes,
            None if self.link.is_down.get() => {
                let detail =
                    format!("cannot read {name}: it is not cached, and the cluster is unreachable");
                return Err(Fault::new(Kind::Unavailable, detail).into());
            }
            None => {
                let (version, endpoints) = (version.to_string(), &self.link.endpoints);
                let origin = Origin::Object(name, Some(&version));
                let fetch = async || endpoints.block_with_ancestors(origin, ancestors, *cid).await;
                let bytes = Box::pin(self.link.with_retries(fetch)).await?;
                self.cache.put(*cid, &bytes);
                bytes
            }
        };
        self.recent.borrow_mut().put(*cid, bytes.clone());
        Ok(bytes)
    }

    pub(super) async fn layout(&self, name: &Name, entry: &Entry) -> Result<Rc<Layout>> {
        if let Some(known) = self.layouts.borrow_mut().get(&entry.cid) {
            return Ok(Rc::clone(known));
        }
        let invalid = |error| dag_fault(entry.cid, &error);
        let (mut walk, mut layout) = (Leaves::new(entry.cid, entry.size), Layout::default());
        let mut ancestors: Rc<[Cid]> = Rc::default();
        loop {
            let step = walk.step().map_err(invalid)?;
            if *ancestors != *walk.ancestors() {
                ancestors = walk.ancestors().into();
            }
            let address = |cid| Address { cid, ancestors: Rc::clone(&ancestors) };
            match step {
                _ if layout.nodes.len() + layout.leaves.len() > FILE_BLOCKS_MAX => {
                    return Err(Errno::FBIG.into());
                }
                LeafStep::Fetch(cid) => {
                    walk.supply(&self.get(name, entry.version, &address(cid)).await?)
                        .map_err(invalid)?;
                    layout.nodes.push(address(cid));
                }
                LeafStep::Leaf(leaf) => {
                    // A leaf without a CID is inline in the node that was just fetched.
                    let holder = leaf.cid.map(address).or(layout.nodes.last().cloned());
                    layout.leaves.push((leaf, holder.ok_or_else(|| mismatch(name))?));
                }
                LeafStep::End => break,
            }
        }
        if layout.leaves.last().map_or(0, |(leaf, _)| leaf.end()) != entry.size {
            return Err(mismatch(name).into());
        }
        let layout = Rc::new(layout);
        self.layouts.borrow_mut().put(entry.cid, Rc::clone(&layout));
        Ok(layout)
    }

    pub(super) async fn read(
        self: &Rc<Self>,
        name: &Name,
        entry: &Entry,
        mut offset: u64,
        mut out: &mut [u8],
    ) -> Result<()> {
        let layout = self.layout(name, entry).await?;
        while !out.is_empty() {
            let index = layout.leaves.partition_point(|(leaf, _)| leaf.end() <= offset);
            let (leaf, address) = layout.leaves.get(index).ok_or_else(|| mismatch(name))?;
            if layout.position.replace(index) + 1 == index {
                let ahead = layout.ahead.replace((2 * layout.ahead.get()).clamp(1, READ_AHEAD));
                let following = layout.leaves.iter().skip(index + 1).take(ahead);
                following.for_each(|(_, address)| self.prefetch(name, entry.version, address));
            }
            let block = self.get(name, entry.version, address).await?;
            let bytes =
                if leaf.cid.is_some() { Some(block) } else { inline_data(address.cid, block) };
            let bytes = bytes
                .filter(|it| it.len() == leaf.bytes_len as usize)
                .ok_or_else(|| mismatch(name))?;
            let wanted =
                &bytes[usize::try_from(offset - leaf.start).map_err(|_| mismatch(name))?..];
            let (filled, rest) = out.split_at_mut(wanted.len().min(out.len()));
            filled.copy_from_slice(&wanted[..filled.len()]);
            (offset, out) = (offset + filled.len() as u64, rest);
        }
        Ok(())
    }

    fn prefetch(self: &Rc<Self>, name: &Name, version: u64, address: &Address) {
        let is_loading = || self.loading.try_take(&[&address.cid.to_string()]).is_none();
        if !self.recent.borrow().contains(&address.cid) && !is_loading() {
            let (blocks, name, address) = (Rc::clone(self), name.clone(), address.clone());
            // The read that needs the block reports an error.
            tokio::task::spawn_local(
                async move { drop(blocks.get(&name, version, &address).await) },
            );
        }
    }

    /// Stores every block of a version for reading offline, and returns their CIDs.
    pub(crate) async fn keep(&self, name: &Name, entry: &Entry) -> Result<Vec<Cid>> {
        let layout = self.layout(name, entry).await?;
        let blocks = layout.nodes.iter().chain(layout.leaves.iter().map(|(_, address)| address));
        let keep = async |address: &Address| {
            if !self.cache.is_kept(&address.cid) {
                self.cache.keep(address.cid, &self.get(name, entry.version, address).await?)?;
            }
            Ok(address.cid)
        };
        stream::iter(blocks).map(keep).buffer_unordered(READ_AHEAD / 2).try_collect().await
    }
}

/// Returns the file data inside a node, where other IPFS tools may put it.
fn inline_data(cid: Cid, block: Bytes) -> Option<Bytes> {
    let mut reader = Reader::new(cid, ByteRange::default());
    reader.next_wanted()?;
    reader.supply(cid, block).ok()?;
    reader.next_bytes()
}
