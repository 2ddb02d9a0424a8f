//! The public items of `protocol-federation`. A hidden alias is the earlier name of a renamed item.

/// Federation: the signed catalogs in which clusters list their public objects.
pub mod catalog {
    pub use protocol_federation::catalog::{
        CatalogError, CatalogRegistry, CatalogVersion, ClusterKey, ClusterRecord, ClusterSeed,
        ClusterStatus, Entry, EntryId, Head, HeadOutcome, Heads, Items, ProviderKey, PublicKey,
        Pull, PullOutcome, Reachability, Reconciler, RegistryLimits, RemainingEntries,
        SIGNATURE_BYTES, SetDifference, SignedEntry, SourceOutcome, Sources, Tally, next_issued,
        provide_pause, refresh_period,
    };
    #[doc(hidden)]
    pub use protocol_federation::catalog::{
        CatalogRegistry as Book, CatalogVersion as Standing, ClusterRecord as Kept,
        ClusterStatus as Known, HeadOutcome as Heard, PullOutcome as Pulled, Reachability as Reach,
        Reconciler as Pulling, RegistryLimits as BookLimits, RemainingEntries as Left,
        SetDifference as Differs, SourceOutcome as Answered,
    };

    pub use crate::released::overlay::{OverlayRequest, OverlayResponse};
    #[doc(hidden)]
    pub use crate::released::overlay::{OverlayRequest as Question, OverlayResponse as Answer};
}

/// Query parsing, relevance scores and the routing of searches to remote clusters.
pub mod search {
    pub use protocol_federation::search::{
        Backlog, Clause, Condition, Estimate, Query, QueryError, SplitWord, Statistics, Summaries,
        Summary, SummaryBuilder, SummaryQuery, part_term, route, select_clusters,
    };
    #[doc(hidden)]
    pub use protocol_federation::search::{
        Condition as Wanted, SummaryBuilder as Outline, SummaryQuery as Wish,
        select_clusters as whom_to_ask,
    };

    /// Scoring constants and typo limits, shared by the index and by estimates from summaries.
    pub mod relevance {
        pub use protocol_federation::search::relevance::{
            ALIKE_SCORE, NAME_BOOST, PART_ALIKE_SCORE, PART_SCORE, PREFIX_SCORE, errors_forgiven,
            part_errors_forgiven,
        };
    }
}
