//! What makes one peer differ from another.
//!
//! Never: read from a file or a command line, which the configuration does.

use std::collections::BTreeSet;

use protocol::ClusterId;
use protocol::metadata::{DisplayName, FeatureLevel};
use protocol::repair::ScrubSettings;
use protocol::timeouts::TimeoutPreset;
use protocol::topology::Zone;
use protocol::transfer::SpreadRule;

use crate::Planted;
use crate::entry::Entry;
use crate::index::Index;
use crate::memory::MemoryBudget;
use crate::meta;
use crate::peers::Placements;
use crate::repair::{HealSettings, WorkSettings};
use crate::store::StoreSettings;

/// See the module.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// How it becomes a member, if it is none yet.
    pub entry: Entry,
    /// The peer's name for people.
    pub name: DisplayName,
    /// Where it is.
    pub zone: Zone,
    /// How it stores blocks, its capacity among that.
    pub store: StoreSettings,
    /// Bytes of memory for blocks that were read; 0: none are kept.
    pub cache_bytes: u64,
    /// When it repairs.
    pub heal: HealSettings,
    /// How this peer works off queues.
    pub work: WorkSettings,
    /// How fast it reads everything again.
    pub scrub: ScrubSettings,
    /// What searches look into; without it this peer answers none.
    pub index: Option<Index>,
    /// How this peer takes part among other clusters; without it, it does not.
    pub federation: Option<Federation>,
    /// How copies of a long upload spread.
    pub spread: SpreadRule,
    /// Placements computed before: empty, or shared with other peers of this process.
    pub placements: Placements,
    /// Test-only defects.
    #[doc(hidden)]
    pub planted: Planted,
    /// Test-only defects of agreement, and eyes on it.
    #[doc(hidden)]
    pub meta: MetaProbe,
}

/// Options of [`super::Node::start_with`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct StartOptions {
    /// Whether a joining peer replaces the member that has its key.
    pub rejoin: bool,
    /// The highest feature level that the peer claims. The simulator lowers it to model older builds.
    pub level: FeatureLevel,
    /// Sizes the buffers of uploads and downloads.
    pub memory: MemoryBudget,
    /// The timeout preset of a cluster that this peer founds.
    pub timeouts: TimeoutPreset,
}

impl Default for StartOptions {
    fn default() -> Self {
        Self {
            rejoin: false,
            level: FeatureLevel::LATEST,
            memory: MemoryBudget::default(),
            timeouts: TimeoutPreset::Lan,
        }
    }
}

/// How a peer takes part among other clusters.
#[derive(Clone, Debug)]
pub struct Federation {
    /// Where entries of their catalogs are kept.
    pub index: Index,
    /// What they may make this peer keep.
    pub quota: CatalogQuota,
}

/// What other clusters may make a peer keep, and which of them it wants nothing of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogQuota {
    /// Clusters.
    pub clusters: usize,
    /// Entries of one of them.
    pub entries_of_one: u64,
    /// Entries of all together.
    pub entries: u64,
    /// Clusters that are kept alone; all when empty.
    pub allowed: BTreeSet<ClusterId>,
    /// Clusters that are not.
    pub blocked: BTreeSet<ClusterId>,
}

/// What tests may do to a peer's part in agreement.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct MetaProbe {
    /// Defects.
    pub planted: meta::Planted,
    /// Eyes.
    pub observer: meta::Observer,
}
