//! Decides who may read a block that is requested by its CID alone.
//!
//! A trustless client fetches the inner blocks of a DAG without naming their root. The gateway
//! finds a candidate root among the links that it served recently, or else in the [`PublicIndex`].
//! Neither grants access: every request checks that root against the current metadata.

use std::num::NonZeroUsize;
use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_peer::objects::{Root, block_of};
use node_services::meta::Freshness;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::dag::pb::versioned_links;
use protocol_base::limits::GATEWAY_LINKS_MAX;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::friends::{self, Audience};
use protocol_metadata::metadata::{Principal, Source, UserName, query};

use super::public_index::PublicIndex;

/// Maps a block to a root above it. Each restricted user has their own keys, and guests use `None`.
type RecentLinks = LruCache<(Option<UserName>, Cid), Cid>;

pub(super) struct Authorizer {
    node: Node<RealEnv>,
    recent: Mutex<RecentLinks>,
    index: PublicIndex,
}

impl Authorizer {
    pub(super) fn start(node: &Node<RealEnv>) -> Self {
        let capacity = NonZeroUsize::new(GATEWAY_LINKS_MAX).unwrap_or(NonZeroUsize::MIN);
        let recent = Mutex::new(LruCache::new(capacity));
        Self { node: node.clone(), recent, index: PublicIndex::start(node) }
    }

    /// Returns the block and a reader for its descendants, or `None` if it is missing or hidden
    /// from `user`. A hidden block is never looked up, so the response time does not reveal it.
    pub(super) async fn open(
        self: &Arc<Self>,
        user: Option<Principal>,
        cid: Cid,
    ) -> Result<Option<(BlockReader, Bytes)>, Fault> {
        let reads_any = match &user {
            Some(user) => user.may_read_any_cid(),
            None => {
                let audience = self.node.meta().read(Freshness::Latest, friends::query::audience);
                if audience.await? != Audience::Everyone {
                    return Ok(None);
                }
                false
            }
        };
        let root = match reads_any {
            true => None,
            false => match self.readable_root(user.as_ref(), cid).await? {
                Some(root) => Some(root),
                None => return Ok(None),
            },
        };
        let user = user.map(|user| user.user().name.clone());
        let reader = BlockReader { authorizer: Arc::clone(self), user, root };
        match reader.block(cid).await {
            Err(fault) if fault.kind == Kind::NotFound => Ok(None),
            block => Ok(Some((reader, block?))),
        }
    }

    /// Returns a root that `user` may read and that is `cid` or one of its ancestors.
    async fn readable_root(
        &self,
        user: Option<&Principal>,
        cid: Cid,
    ) -> Result<Option<Cid>, Fault> {
        let key = (user.map(|user| user.user().name.clone()), cid);
        let recent = self.recent().get(&key).copied();
        let user = user.cloned();
        let read = move |state: &dyn Source| {
            for root in recent.into_iter().chain([cid]) {
                let is_readable = match &user {
                    Some(user) => user.may_read_root(state, &root)?,
                    None => query::is_public(state, &root)?,
                };
                if is_readable {
                    return Ok(Some(root));
                }
            }
            Ok(None)
        };
        // Authenticating a user, or reading the audience, has already caught up with the leader.
        match self.node.meta().read(Freshness::Local, read).await? {
            Some(root) => Ok(Some(root)),
            None => self.index.root_of(cid).await,
        }
    }

    fn recent(&self) -> MutexGuard<'_, RecentLinks> {
        self.recent.lock()
    }
}

/// Reads the blocks of one request. Callers pass only the requested CID and links found below it.
#[derive(Clone)]
pub(super) struct BlockReader {
    authorizer: Arc<Authorizer>,
    user: Option<UserName>,
    /// The root that grants access. A user who may read any CID needs none.
    root: Option<Cid>,
}

impl BlockReader {
    pub(super) async fn block(&self, cid: Cid) -> Result<Bytes, Fault> {
        let node = &self.authorizer.node;
        let Some(root) = self.root else { return node.block(Root::Bare(cid)).await };
        let block = block_of(node.objects(), root, cid).await?;
        // A malformed block can still be served as it is.
        let links = versioned_links(cid, &block).unwrap_or_default();
        let mut recent = self.authorizer.recent();
        for link in links {
            recent.put((self.user.clone(), link.cid()), root);
        }
        Ok(block)
    }

    /// Returns the download root for a file whose root block was read.
    pub(super) const fn file(&self, cid: Cid) -> Root {
        if self.root.is_some() { Root::Named(cid) } else { Root::Bare(cid) }
    }
}
