//! Federation: publishing this cluster's catalog and reading those of other clusters.
//!
//! A *catalog* lists a cluster's public objects. Its *head* is a signed record of its current version.
//!
//! `local_catalog` signs and announces the public entries, `local_summary` condenses them for peers that
//! cannot store them all, `provide` announces public roots, and `server` handles remote requests. Visibility
//! itself is decided by the replicated metadata.
//!
//! `registry` tracks remote clusters and schedules a `pull` or a `remote_summary` for each. `fetch` downloads
//! remote content from the peers that `sources` finds, and `import` stores it locally.
//!
//! `content_client` and `content_server` are the two sides of a search inside published documents.
//!
//! `friends` links this cluster with others, and keeps in contact with them.

mod block_cache;
mod block_client;
mod block_server;
mod browse;
mod client;
mod content_client;
mod content_server;
mod content_summary;
mod context;
mod fetch;
mod friends;
mod head_sync;
mod import;
mod local_catalog;
mod local_summary;
mod metrics;
mod provide;
mod pull;
mod registry;
mod remote_summary;
mod server;
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use protocol_base::limits::PROVIDER_SEARCHES_MAX;
use protocol_base::{Cid, ClusterId, Instant};
use protocol_federation::catalog::{ClusterStatus, Heads, StoredVersion};
use protocol_federation::search::{ContentRoutes, Summaries, Summary};
use tokio::sync::Semaphore;

pub use browse::RemoteListing;
pub(crate) use browse::{browse, resolve};
pub(crate) use client::send_request;
pub(crate) use content_client::{probe_contents, query_contents, query_ranked};
pub(crate) use context::FederationContext;
pub(crate) use fetch::{fetch, fetch_block};
pub use friends::reply_hash;
pub use friends::{FriendLink, FriendStatus, UNPUNCHED_ADVICE};
pub(crate) use friends::{NOTICE_INTERVAL, date_of, is_published_by, send_notice};
pub(crate) use friends::{new_ticket, own_contacts, redeem, run_friends};
pub(crate) use import::{ImportOptions, ImportTarget, import};
pub(crate) use local_catalog::announce_catalog;
pub(crate) use metrics::FederationMetrics;
pub(crate) use provide::provide;
pub(crate) use registry::run_registry;
pub(crate) use server::{PublicSearch, serve};

use node_services::index::{Document, Index};

use block_client::BlockClient;
use block_server::BlockServer;
use content_server::ContentServer;
use friends::Links;
use local_catalog::LocalCatalog;
use sources::SharedSources;

/// Roots with cached sources: more than clients read concurrently.
const CACHED_ROOTS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

/// How long a failed provider lookup is cached.
const MISS_TTL: Duration = Duration::from_secs(3);
/// Cached hits from recent remote searches, typically 400 bytes each and at most 3 KiB.
const REMOTE_HITS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("10,000 is not zero");

/// A shared handle to the local catalog and the known remote catalogs.
#[derive(Clone, Debug)]
pub struct Catalogs {
    index: Option<Index>,
    snapshot: Arc<Mutex<RegistrySnapshot>>,
    pub(crate) links: Links,
    own: LocalCatalog,
    /// Sources for content that clients read block by block.
    cached_sources: Arc<Mutex<LruCache<Cid, SharedSources>>>,
    /// Limits concurrent provider lookups.
    lookups: Arc<Semaphore>,
    block_client: BlockClient,
    block_server: BlockServer,
    /// Roots for which a recent lookup found no provider.
    missed: Arc<Mutex<LruCache<Cid, Instant>>>,
    /// Clusters whose catalogs were used since the registry last checked.
    used: Arc<Mutex<BTreeSet<ClusterId>>>,
    summaries: Arc<Mutex<Summaries>>,
    /// Limits the decoding of summaries to one core.
    decoding: Arc<tokio::sync::Mutex<()>>,
    content_routes: Arc<Mutex<ContentRoutes>>,
    content_server: ContentServer,
    /// Remote search hits by root CID, so that any displayed result can be fetched.
    remote_hit: Arc<Mutex<LruCache<String, Document>>>,
}

/// A snapshot of the registry for readers.
#[derive(Debug, Default)]
struct RegistrySnapshot {
    known: Arc<Vec<ClusterStatus>>,
    /// Number of clusters in the overlay, including those not stored.
    clusters: usize,
    heads: Arc<Vec<Bytes>>,
    /// All heads, for reconciliation. `None` until the first snapshot.
    all: Option<Arc<Heads>>,
    stored: BTreeMap<ClusterId, StoredVersion>,
}

impl Catalogs {
    /// Creates an empty handle. `index` holds remote entries, and `None` disables federation.
    pub(crate) fn over(index: Option<Index>) -> Self {
        let cached_sources = Arc::new(Mutex::new(LruCache::new(CACHED_ROOTS_MAX)));
        let missed = Arc::new(Mutex::new(LruCache::new(CACHED_ROOTS_MAX)));
        let remote_hit = Arc::new(Mutex::new(LruCache::new(REMOTE_HITS_MAX)));
        let snapshot = Arc::default();
        let own = LocalCatalog::default();
        let used = Arc::default();
        let lookups = Arc::new(Semaphore::new(PROVIDER_SEARCHES_MAX));
        let summaries = Arc::default();
        Self {
            index,
            snapshot,
            links: Links::default(),
            own,
            cached_sources,
            lookups,
            block_client: BlockClient::default(),
            block_server: BlockServer::default(),
            missed,
            used,
            summaries,
            decoding: Arc::default(),
            content_routes: Arc::default(),
            content_server: ContentServer::default(),
            remote_hit,
        }
    }

    /// Returns the index of remote entries.
    pub(crate) fn index(&self) -> Option<&Index> {
        self.index.as_ref()
    }

    fn own(&self) -> &LocalCatalog {
        &self.own
    }

    /// Returns the known remote clusters, sorted by ID.
    #[must_use]
    pub fn known(&self) -> Arc<Vec<ClusterStatus>> {
        Arc::clone(&self.snapshot().known)
    }

    /// Returns the version of a catalog if the index holds all of it. The result becomes `None`
    /// before the entries change, so equal results around a scan prove that it was consistent.
    pub(crate) fn stored_version(&self, cluster: ClusterId) -> Option<StoredVersion> {
        self.snapshot().stored.get(&cluster).copied()
    }

    /// Returns whether federation is enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.index.is_some()
    }

    /// Records that a lookup found no provider for `root`.
    fn note_missed(&self, root: Cid, now: Instant) {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner).put(root, now);
    }

    /// Returns whether a recent lookup failed. This avoids one lookup for each block a client
    /// requests.
    fn was_missed(&self, root: &Cid, now: Instant) -> bool {
        let missed = self.missed.lock().unwrap_or_else(PoisonError::into_inner);
        missed.peek(root).is_some_and(|at| now.since(*at) < MISS_TTL)
    }

    /// Records that a local user made use of these clusters' catalogs.
    pub(crate) fn note_used(&self, clusters: impl IntoIterator<Item = ClusterId>) {
        self.used.lock().unwrap_or_else(PoisonError::into_inner).extend(clusters);
    }

    fn take_used(&self) -> BTreeSet<ClusterId> {
        std::mem::take(&mut self.used.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn summaries(&self) -> MutexGuard<'_, Summaries> {
        // A poisoned lock still holds consistent data.
        self.summaries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the routing state of searches inside remote documents.
    pub(crate) fn content_routes(&self) -> MutexGuard<'_, ContentRoutes> {
        self.content_routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the summary of an oversized catalog, and how often the cluster returned fewer hits
    /// than the summary predicted.
    pub(crate) fn summary(&self, cluster: ClusterId, now: Instant) -> Option<(Arc<Summary>, u32)> {
        self.summaries().get(cluster, now)
    }

    /// Returns whether a summary is stored in place of this cluster's oversized catalog.
    #[must_use]
    pub fn is_summed(&self, cluster: ClusterId) -> bool {
        self.summaries().has(cluster)
    }

    /// Returns whether searches should skip a cluster because it has recently been too slow.
    pub(crate) fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.summaries().is_late(cluster, now)
    }

    /// Records how long a search waited for a cluster, whether or not it responded.
    pub(crate) fn waited(&self, cluster: ClusterId, time: Duration, now: Instant) {
        self.summaries().waited(cluster, time, now);
    }

    /// Records a cluster's hit count and whether it met its summary's prediction.
    pub(crate) fn record_hits(
        &self,
        cluster: ClusterId,
        had: usize,
        met_prediction: bool,
        now: Instant,
    ) {
        self.summaries().judge(cluster, had, met_prediction, now);
    }

    /// Caches the hits of a remote search.
    pub(crate) fn remember<'a>(&self, documents: impl IntoIterator<Item = &'a Document>) {
        let mut remote_hit = self.remote_hit.lock().unwrap_or_else(PoisonError::into_inner);
        for document in documents {
            remote_hit.put(document.cid.clone(), document.clone());
        }
    }

    fn remote_hit(&self, root: &Cid) -> Option<Document> {
        let mut remote_hit = self.remote_hit.lock().unwrap_or_else(PoisonError::into_inner);
        remote_hit.get(&root.to_string()).cloned()
    }

    fn cached_sources(&self, root: &Cid) -> Option<SharedSources> {
        self.cached_sources.lock().unwrap_or_else(PoisonError::into_inner).get(root).cloned()
    }

    fn cache_sources(&self, root: Cid, sources: Option<SharedSources>) {
        let mut cached_sources = self.cached_sources.lock().unwrap_or_else(PoisonError::into_inner);
        match sources {
            Some(sources) => drop(cached_sources.put(root, sources)),
            None => drop(cached_sources.pop(&root)),
        }
    }

    fn heads(&self) -> Vec<Bytes> {
        self.snapshot().heads.to_vec()
    }

    fn all_heads(&self) -> Option<Arc<Heads>> {
        self.snapshot().all.clone()
    }

    /// Returns the number of known clusters, including this one.
    fn clusters(&self) -> usize {
        self.snapshot().clusters.max(1)
    }

    fn snapshot(&self) -> MutexGuard<'_, RegistrySnapshot> {
        // A poisoned lock still holds consistent data.
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
