//! Keeps renamed public items available under their released names. Each module re-exports its
//! group.

/// Earlier names in the crate root.
pub(crate) mod root {
    pub use crate::cluster::{StartMode as Entry, has_cluster as is_settled};
}

/// Earlier names in [`mod@crate::env`].
pub(crate) mod env {
    pub use crate::env::Database as Home;
    pub use crate::env::DiskSnapshot as DiskView;
    pub use crate::env::GossipVerdict as Verdict;
    pub use crate::env::GuestRequest as GuestQuestion;
}

/// Earlier names in [`crate::index`].
pub(crate) mod index {
    pub use crate::index::SearchResults as Found;
}

/// Earlier names in [`crate::meta`].
pub(crate) mod meta {
    pub use crate::meta::EffectEvent as Told;
    pub use crate::meta::RaftMember as Seated;
}

/// Earlier names in [`crate::net`].
pub(crate) mod net {
    pub use crate::net::GossipParams as GossipHabits;
    pub use crate::net::gossip_params as gossip_habits;
}

/// Earlier names in [`crate::search`].
pub(crate) mod search {
    pub use crate::search::QueryOutcome as Asked;
}

/// Earlier names in [`crate::store`].
pub(crate) mod store {
    pub use crate::store::DeletedPartitions as Departed;
    pub use crate::store::DeletionGuard as Proviso;
    pub use crate::store::IndexedBlock as Indexed;
    pub use crate::store::InventoryPage as Rows;
    pub use crate::store::InventoryQuery as RowsWanted;
}

/// Earlier names in [`crate::work`].
pub(crate) mod work {
    pub use crate::work::FailedJobAction as LetterWish;
}
