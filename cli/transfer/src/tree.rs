//! Finds and lists the entries of a UnixFS directory tree, so that commands can read it like a folder.
//!
//! The tree is untrusted. Its depth and number of entries are bounded, and its names are checked like any key.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_client::origin::{Inside, Origin};
use futures::stream::{self, FuturesUnordered, StreamExt};
use protocol_api::Object;
use protocol_base::dag::directory::{Entry, Listing};
use protocol_base::dag::{BlockPaths, Content, symlink};
use protocol_base::limits::{TREE_DEPTH_MAX, TREE_ENTRIES_MAX};
use protocol_base::{Cid, Codec, Fault, Kind};

use crate::dag::{dag_fault, links_of};
use crate::symlink::{MARK_ENTRY, unsigned_mark};
use protocol_metadata::metadata::DIRECTORY_TYPE;

/// A file or directory, and the way to its blocks.
#[derive(Clone, Debug)]
pub struct Node {
    pub cid: Cid,
    pub inside: Arc<Inside>,
}

/// An entry of a tree, as the object that an upload without `--tree` would store.
#[derive(Clone, Debug)]
pub struct TreeEntry {
    pub object: Object,
    pub inside: Arc<Inside>,
}

/// Entries by their relative keys. A directory's key ends in a slash.
pub type TreeListing = BTreeMap<String, TreeEntry>;

impl Node {
    pub fn origin(&self) -> Origin<'_> {
        Origin::Inside(&self.inside)
    }

    /// Fetches the node's own block.
    pub async fn block(&self, endpoints: &Endpoints) -> Result<Bytes, Fault> {
        endpoints.block(self.origin(), self.cid).await
    }

    pub fn is_directory(&self, block: &Bytes) -> bool {
        matches!(Content::of_root(self.cid, block), Ok(Content::Directory))
    }

    /// Returns the entry at a relative path and its block. It follows no symlink.
    pub async fn descend(
        mut self,
        endpoints: &Endpoints,
        mut block: Bytes,
        path: &str,
    ) -> Result<Option<(Self, Bytes)>, Fault> {
        for name in path.split('/').filter(|name| !name.is_empty()) {
            let children = if self.is_directory(&block) {
                self.children(endpoints, &block).await?
            } else {
                Vec::new()
            };
            let Some((_, child)) = children.into_iter().find(|(entry, _)| entry.name == name)
            else {
                return Ok(None);
            };
            block = child.block(endpoints).await?;
            self = child;
        }
        Ok(Some((self, block)))
    }

    async fn children(
        &self,
        endpoints: &Endpoints,
        block: &Bytes,
    ) -> Result<Vec<(Entry, Self)>, Fault> {
        let Inside { object, ancestors, .. } = &*self.inside;
        let found =
            Box::pin(entries(endpoints, self.inside.root(), ancestors, self.cid, block)).await?;
        let child = |(entry, ancestors): (Entry, Arc<[Cid]>)| {
            let inside =
                Inside { object: object.clone(), ancestors: ancestors.to_vec(), content: None };
            let node = Self { cid: entry.cid, inside: Arc::new(inside) };
            (entry, node)
        };
        Ok(found.into_iter().map(child).collect())
    }

    /// Lists a directory, and with `is_recursive` all below it.
    pub async fn list(
        self,
        endpoints: &Endpoints,
        block: Bytes,
        is_recursive: bool,
    ) -> Result<TreeListing, Fault> {
        let (root, mut listing) = (self.cid, TreeListing::new());
        let mut pending = vec![(String::new(), self, block)];
        let mut count = 0;
        while let Some((prefix, directory, block)) = pending.pop() {
            let children = directory.children(endpoints, &block).await?;
            count += children.len();
            if count > TREE_ENTRIES_MAX || prefix.matches('/').count() > TREE_DEPTH_MAX {
                let detail = format!(
                    "cannot list {root}: it has more than {TREE_ENTRIES_MAX} entries or {TREE_DEPTH_MAX} levels"
                );
                return Err(Fault::new(Kind::Invalid, detail));
            }
            // A link states the size of a raw leaf, so only the other blocks are read.
            let reads = stream::iter(children).map(async |(entry, node)| match node.cid.codec() {
                Codec::Raw => (entry, Ok(None), node),
                Codec::DagPb => (entry, node.block(endpoints).await.map(Some), node),
            });
            let mut reads = reads.buffer_unordered(BLOCK_REQUESTS_MAX);
            while let Some((entry, block, node)) = reads.next().await {
                let mut key = format!("{prefix}{}", entry.name);
                let mut described = match block? {
                    None => node.file(entry.dag_bytes),
                    Some(block) => {
                        let described = node.describe(&block)?;
                        if node.is_directory(&block) {
                            key.push('/');
                            pending.extend(is_recursive.then(|| (key.clone(), node, block)));
                        }
                        described
                    }
                };
                described.object.content_type = guess_type(&key);
                listing.insert(key, described);
            }
        }
        Ok(listing)
    }

    /// Describes the node as one object named `key`. A directory then remains a tree.
    pub fn as_object(&self, block: &Bytes, key: &str) -> Result<TreeEntry, Fault> {
        let (mut entry, content_type) = match self.is_directory(block) {
            true => (
                self.file(links_of(self.cid, block).map_err(|it| dag_fault(self.cid, &it))?.1),
                DIRECTORY_TYPE.to_owned(),
            ),
            false => (self.describe(block)?, guess_type(key)),
        };
        entry.object.content_type = content_type;
        Ok(entry)
    }

    pub fn describe(&self, block: &Bytes) -> Result<TreeEntry, Fault> {
        let malformed = |error| dag_fault(self.cid, &error);
        let inline = |content: Bytes| {
            let (cid, size) = (Cid::of(Codec::Raw, &content), content.len() as u64);
            Self { cid, inside: Arc::new(Inside { content: Some(content), ..Inside::default() }) }
                .file(size)
        };
        if let Some(target) = symlink::target(self.cid, block).map_err(malformed)? {
            let mut link = inline(target.clone());
            link.object.metadata.insert(MARK_ENTRY.to_owned(), unsigned_mark(&target));
            return Ok(link);
        }
        Ok(match Content::of_root(self.cid, block).map_err(malformed)? {
            Content::File { size } => self.file(size),
            Content::Directory => inline(Bytes::new()),
        })
    }

    fn file(&self, size: u64) -> TreeEntry {
        let object =
            Object { cid: Some(self.cid.to_string()), size, current: true, ..Object::default() };
        TreeEntry { object, inside: Arc::clone(&self.inside) }
    }
}

fn guess_type(key: &str) -> String {
    mime_guess::from_path(key).first_raw().unwrap_or("application/octet-stream").to_owned()
}

/// Returns a directory's entries, each with the path to its parent block.
pub(crate) async fn entries(
    endpoints: &Endpoints,
    origin: Origin<'_>,
    ancestors: &[Cid],
    cid: Cid,
    root: &Bytes,
) -> Result<Vec<(Entry, Arc<[Cid]>)>, Fault> {
    let malformed = |error| dag_fault(cid, &error);
    let mut paths = BlockPaths::new(cid);
    paths.learn(cid, root).map_err(malformed)?;
    let mut listing = Listing::new(cid);
    listing.next_wanted().expect("a listing wants its root");
    // The full path to one of the directory's blocks, including that block.
    let to = |block_path: Vec<Cid>| -> Arc<[Cid]> {
        ancestors.iter().copied().chain([cid]).chain(block_path).collect()
    };
    let named = |entries: Vec<Entry>, ancestors: &Arc<[Cid]>| {
        entries.into_iter().map(|entry| (entry, Arc::clone(ancestors))).collect::<Vec<_>>()
    };
    let mut entries = named(listing.supply(cid, root).map_err(malformed)?, &to(Vec::new()));
    let mut requests = FuturesUnordered::new();
    while !listing.is_finished() {
        while requests.len() < BLOCK_REQUESTS_MAX
            && let Some(shard) = listing.next_wanted()
        {
            let block_path = to(paths.to(shard).map_err(malformed)?);
            requests.push(async move {
                let ancestors = &block_path[..block_path.len() - 1];
                let block = endpoints.block_with_ancestors(origin, ancestors, shard).await;
                (shard, block_path, block)
            });
        }
        let Some((shard, block_path, block)) = requests.next().await else { break };
        let block = block?;
        paths.learn(shard, &block).map_err(malformed)?;
        entries.extend(named(listing.supply(shard, &block).map_err(malformed)?, &block_path));
        if entries.len() > TREE_ENTRIES_MAX {
            let detail = format!("cannot list {cid}: more than {TREE_ENTRIES_MAX} entries");
            return Err(Fault::new(Kind::Invalid, detail));
        }
    }
    Ok(entries)
}
