//! The settings that a [`Node`](super::Node) starts with. The daemon builds them from
//! its configuration.

use std::collections::BTreeSet;

use node_runtime::env::MemoryBudget;
use node_services::index::{ContentIndex, Index};
use node_services::meta::Observer;
use node_services::peers::Placements;
use node_services::store::StoreSettings;
use protocol_base::ClusterId;
use protocol_base::limits::CATALOG_BUDGET;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::topology::Zone;
use protocol_blocks::repair::ScrubSettings;
use protocol_blocks::transfer::ForwardPolicy;
use protocol_metadata::metadata::{DisplayName, FeatureLevel};

use crate::cluster::StartMode;
use crate::repair::{HealSettings, WorkSettings};

/// The settings of one peer.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// How the peer becomes a member, if it is not one yet.
    pub mode: StartMode,
    /// A human-readable name.
    pub name: DisplayName,
    /// The peer's failure domain.
    pub zone: Zone,
    /// The block store's settings, including its capacity.
    pub store: StoreSettings,
    /// The block cache's capacity. Zero disables it.
    pub cache_bytes: u64,
    /// When repair runs.
    pub heal: HealSettings,
    /// The repair rate limit and work stealing.
    pub work: WorkSettings,
    /// The scrub rate.
    pub scrub: ScrubSettings,
    /// The search index of local objects. `None` disables search.
    pub index: Option<Index>,
    /// The search index of the text in documents.
    pub contents: Option<ContentIndex>,
    /// `None` disables federation with other clusters.
    pub federation: Option<Federation>,
    /// When replicas of a large upload are forwarded by other peers.
    pub spread: ForwardPolicy,
    /// The placement cache, which peers in one process may share.
    pub placements: Placements,
    /// The simulator's callback for applied Raft entries.
    pub observer: Observer,
    /// Whether a joining peer replaces the member that has its key.
    pub rejoin: bool,
    /// The highest feature level that the peer claims. The simulator lowers it to model older builds.
    pub level: FeatureLevel,
    /// Sizes the buffers of uploads and downloads.
    pub memory: MemoryBudget,
    /// The timeout preset of a cluster that this peer founds.
    pub timeouts: TimeoutPreset,
    /// Whether the peer is a witness. Its settings must then have no capacity and no index.
    pub witness: bool,
    /// Whether the peer marks itself as part-time when it founds or joins a cluster.
    pub part_time: bool,
    /// The bytes per day with which the peer serves other clusters' catalogs.
    pub catalog_budget: u64,
    /// The number of volumes with a rescue copy. The store starts with a hold for each.
    pub rescue_copies: usize,
}

impl NodeSettings {
    /// Returns the settings of a storage peer without a cache, search or federation.
    #[must_use]
    pub fn new(mode: StartMode, name: DisplayName, store: StoreSettings) -> Self {
        Self {
            mode,
            name,
            zone: Zone::default(),
            store,
            cache_bytes: 0,
            heal: HealSettings::default(),
            work: WorkSettings::default(),
            scrub: ScrubSettings::default(),
            index: None,
            contents: None,
            federation: None,
            spread: ForwardPolicy::default(),
            placements: Placements::default(),
            observer: Observer::default(),
            rejoin: false,
            level: FeatureLevel::LATEST,
            memory: MemoryBudget::default(),
            timeouts: TimeoutPreset::Lan,
            witness: false,
            part_time: false,
            catalog_budget: CATALOG_BUDGET,
            rescue_copies: 0,
        }
    }
}

/// The settings for exchanging catalogs with other clusters.
#[derive(Clone, Debug)]
pub struct Federation {
    /// The index of their catalog entries.
    pub index: Index,
    /// Limits on what is stored for them.
    pub quota: CatalogQuota,
}

/// Limits on the storage that other clusters' catalogs may use, and which clusters to accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogQuota {
    /// Maximum number of clusters.
    pub clusters: usize,
    /// Maximum entries from one cluster.
    pub entries_of_one: u64,
    /// Maximum entries in total.
    pub entries: u64,
    /// Accept only these clusters. An empty set accepts all.
    pub allowed: BTreeSet<ClusterId>,
    /// Never accept these clusters.
    pub blocked: BTreeSet<ClusterId>,
}
