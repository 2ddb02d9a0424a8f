//! Bounded caches of where remote content was found, and where it was not.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use node_services::index::Document;
use parking_lot::Mutex;
use protocol_base::{Cid, Instant};

use super::Catalogs;
use super::sources::SharedSources;

/// Roots with cached sources: more than clients read concurrently.
const CACHED_ROOTS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

/// How long a failed provider lookup is cached.
const MISS_TTL: Duration = Duration::from_secs(3);
/// Cached hits from recent remote searches, typically 400 bytes each and at most 3 KiB.
const REMOTE_HITS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("10,000 is not zero");

/// Clones share the caches.
#[derive(Clone, Debug)]
pub(super) struct FetchCaches {
    /// Sources for content that clients read block by block.
    sources: Arc<Mutex<LruCache<Cid, SharedSources>>>,
    /// Roots for which a recent lookup found no provider.
    missed: Arc<Mutex<LruCache<Cid, Instant>>>,
    /// Remote search hits by root CID, so that any displayed result can be fetched.
    remote_hits: Arc<Mutex<LruCache<String, Document>>>,
}

impl FetchCaches {
    pub(super) fn new() -> Self {
        Self {
            sources: Arc::new(Mutex::new(LruCache::new(CACHED_ROOTS_MAX))),
            missed: Arc::new(Mutex::new(LruCache::new(CACHED_ROOTS_MAX))),
            remote_hits: Arc::new(Mutex::new(LruCache::new(REMOTE_HITS_MAX))),
        }
    }

    pub(super) fn sources(&self, root: &Cid) -> Option<SharedSources> {
        self.sources.lock().get(root).cloned()
    }

    /// Caches the sources of `root`, or forgets them if `sources` is `None`.
    pub(super) fn set_sources(&self, root: Cid, sources: Option<SharedSources>) {
        let mut cached = self.sources.lock();
        match sources {
            Some(sources) => drop(cached.put(root, sources)),
            None => drop(cached.pop(&root)),
        }
    }

    /// Records that a lookup found no provider for `root`.
    pub(super) fn note_missed(&self, root: Cid, now: Instant) {
        self.missed.lock().put(root, now);
    }

    /// Returns whether a recent lookup failed. This avoids one lookup for each block a client
    /// requests.
    pub(super) fn was_missed(&self, root: &Cid, now: Instant) -> bool {
        self.missed.lock().peek(root).is_some_and(|at| now.since(*at) < MISS_TTL)
    }

    pub(super) fn remote_hit(&self, root: &Cid) -> Option<Document> {
        self.remote_hits.lock().get(&root.to_string()).cloned()
    }
}

impl Catalogs {
    /// Caches the hits of a remote search.
    pub(crate) fn remember<'a>(&self, documents: impl IntoIterator<Item = &'a Document>) {
        let mut remote_hits = self.caches.remote_hits.lock();
        for document in documents {
            remote_hits.put(document.cid.clone(), document.clone());
        }
    }
}
