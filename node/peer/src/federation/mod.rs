//! Federation: publishing this cluster's catalog and reading those of other clusters.
//!
//! A *catalog* lists a cluster's public objects. Its *head* is a signed record of its current version.
//!
//! `local_catalog` signs the public entries, `announce` gossips their head, and `local_summary` condenses them for
//! peers that cannot store them all. `provide` announces public roots, and `server` handles remote requests.
//! Visibility itself is decided by the replicated metadata.
//!
//! `copies` keeps remote catalogs in their signed form, and `copy_server` passes them on.
//!
//! `registry` tracks remote clusters and schedules a `pull` or a `remote_summary` for each. Its header explains
//! how catalogs spread. `fetch` downloads remote content from the peers that `sources` finds, `caches` avoids
//! repeated lookups, and `import` stores the content locally. In a `swarm`, the mirrors of a folder fetch it from each other.
//!
//! `content_client` and `content_server` are the two sides of a search inside published documents.
//!
//! `friends` links this cluster with others, and keeps in contact with them.

mod announce;
mod block_cache;
mod block_client;
mod block_server;
mod browse;
mod caches;
mod client;
mod content_client;
mod content_server;
mod content_summary;
mod context;
mod copies;
mod copy_server;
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
mod saved_contacts;
mod server;
mod sources;
mod swarm;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::PROVIDER_SEARCHES_MAX;
use protocol_base::{ClusterId, WallTime};
use protocol_federation::catalog::{ClusterStatus, Heads, Holding, StoredVersion};
use protocol_federation::search::{ContentRoutes, Summaries};
use tokio::sync::{Semaphore, mpsc};

pub(crate) use announce::{announce_catalog, announce_closing};
pub use browse::RemoteListing;
pub(crate) use browse::{browse, resolve};
pub(crate) use client::send_request;
pub(crate) use content_client::{probe_contents, query_contents, query_ranked};
pub(crate) use context::FederationContext;
pub(crate) use copy_server::{provide_copies, serve_member};
pub(crate) use fetch::{fetch, fetch_block};
pub use friends::reply_hash;
pub use friends::{FriendLink, FriendStatus, NameRecord, Survey, UNPUNCHED_ADVICE};
pub(crate) use friends::{
    NOTICE_INTERVAL, coverage_by, date_of, is_published_by, newest_version, send_notice,
};
pub(crate) use friends::{contact_friend, new_ticket, own_contacts, redeem, run_friends};
pub(crate) use import::{ImportOptions, ImportTarget, import};
pub(crate) use metrics::FederationMetrics;
pub(crate) use provide::provide;
pub(crate) use registry::run_registry;
pub(crate) use saved_contacts::keep_contacts;
pub(crate) use server::{FolderCoverage, PublicSearch, serve};
pub(crate) use swarm::Membership;

use node_services::index::Index;

use block_client::BlockClient;
use block_server::BlockServer;
use caches::FetchCaches;
use content_server::ContentServer;
use copies::Copies;
use copy_server::Budget;
use friends::Links;
use local_catalog::LocalCatalog;
use registry::RegistryEvent;
use swarm::Swarms;

/// A shared handle to the local catalog and the known remote catalogs.
#[derive(Clone, Debug)]
pub struct Catalogs {
    index: Option<Index>,
    snapshot: Arc<Mutex<RegistrySnapshot>>,
    pub(crate) links: Links,
    own: LocalCatalog,
    copies: Copies,
    budget: Budget,
    /// The registry's inbox, once its task runs.
    registry: Arc<OnceLock<mpsc::Sender<RegistryEvent>>>,
    caches: FetchCaches,
    /// Limits concurrent provider lookups.
    lookups: Arc<Semaphore>,
    block_client: BlockClient,
    block_server: BlockServer,
    swarms: Swarms,
    /// Clusters whose catalogs were used since the registry last checked.
    used: Arc<Mutex<BTreeSet<ClusterId>>>,
    summaries: Arc<Mutex<Summaries>>,
    /// Limits the decoding of summaries to one core.
    decoding: Arc<tokio::sync::Mutex<()>>,
    content_routes: Arc<Mutex<ContentRoutes>>,
    content_server: ContentServer,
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
    holdings: BTreeMap<ClusterId, Holding>,
}

impl Catalogs {
    /// Creates an empty handle. `index` holds remote entries, and `None` disables federation.
    /// `budget` is the bytes per day for serving them to other clusters.
    pub(crate) fn over(index: Option<Index>, budget: u64) -> Self {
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
            copies: Copies::default(),
            budget: Budget::new(budget),
            registry: Arc::default(),
            caches: FetchCaches::new(),
            lookups,
            block_client: BlockClient::default(),
            block_server: BlockServer::default(),
            swarms: Swarms::default(),
            used,
            summaries,
            decoding: Arc::default(),
            content_routes: Arc::default(),
            content_server: ContentServer::default(),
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

    fn holding(&self, cluster: ClusterId) -> Option<Holding> {
        self.snapshot().holdings.get(&cluster).cloned()
    }

    /// Returns when a remote cluster issued its latest known head, by its own clock.
    #[must_use]
    pub fn heard_at(&self, cluster: ClusterId) -> Option<WallTime> {
        self.holding(cluster).map(|holding| holding.heard_at)
    }

    /// Returns whether federation is enabled.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.index.is_some()
    }

    /// Records that a local user made use of these clusters' catalogs.
    pub(crate) fn note_used(&self, clusters: impl IntoIterator<Item = ClusterId>) {
        self.used.lock().extend(clusters);
    }

    fn take_used(&self) -> BTreeSet<ClusterId> {
        std::mem::take(&mut self.used.lock())
    }

    /// Locks the routing state of searches inside remote documents.
    pub(crate) fn content_routes(&self) -> MutexGuard<'_, ContentRoutes> {
        self.content_routes.lock()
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
        self.snapshot.lock()
    }
}
