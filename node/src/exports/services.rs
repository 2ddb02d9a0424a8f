//! The public items of `node-services`. A hidden alias is the earlier name of a renamed item.

/// The full-text search index, built on tantivy.
pub mod index {
    #[doc(hidden)]
    pub use node_services::index::SearchResults as Found;
    pub use node_services::index::{
        Document, Hit, Id, Index, IndexChange, Page, SearchResults, Words, guarded, marks,
    };
}

/// The cluster's replicated metadata: a Raft log of commands, and the state that they produce.
pub mod meta {
    pub use node_services::meta::{
        Backup, Build, EffectEvent, Effects, Freshness, MembershipAt, Meta, MetaMetrics,
        MetaSettings, MetaStatus, Observed, Observer, Planted, RaftId, RaftMember, StatusWatch,
    };
    #[doc(hidden)]
    pub use node_services::meta::{EffectEvent as Told, RaftMember as Seated};

    /// Offline disaster recovery: rewrites a stopped peer's metadata as a cluster of one.
    pub mod recovery {
        pub use node_services::meta::recovery::{
            Inspection, Survivor, check_rows, finish_restore, inspect, recover, restore_rows,
        };
    }
}

/// The peer table: tracks which members are online and where blocks belong.
pub mod peers {
    pub use node_services::peers::{Peers, PeersSettings, Placements, Roster, View};
}

/// Allocates upload IDs, and protects an upload's blocks until an object references them.
pub mod sessions {
    pub use node_services::sessions::{Sessions, Upload};
}

/// The block store: a peer's blocks and the references to them.
pub mod store {
    #[doc(hidden)]
    pub use node_services::store::{
        DeletedPartitions as Departed, DeletionGuard as Proviso, IndexedBlock as Indexed,
        InventoryPage as Rows, InventoryQuery as RowsWanted,
    };
    pub use node_services::store::{
        DeletedPartitions, DeletionGuard, IndexedBlock, InventoryPage, InventoryQuery, Planted,
        RefreshedSummary, Store, StoreError, StoreMetrics, StoreSettings, SummaryCache, Usage,
        start,
    };
}

/// This peer's durable job queue, with work stealing between peers.
pub mod work {
    #[doc(hidden)]
    pub use node_services::work::FailedJobAction as LetterWish;
    pub use node_services::work::{FailedJobAction, Work, WorkMetrics};
}
