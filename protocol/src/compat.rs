//! Adapters that keep released public paths working. New code must use [`crate::fault_injection`].

use crate::fault_injection::{Bug, Bugs};
use crate::repair::Summary;
use crate::transfer::UploadConfig;
use crate::work::Queue;

/// Exported as `repair::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairPlanted {
    pub inventory_skips_a_partition: bool,
    pub drops_early: bool,
}

impl Summary {
    /// Returns an empty summary with these bugs.
    #[doc(hidden)]
    #[must_use]
    pub fn planted(planted: RepairPlanted) -> Self {
        Self::with_bugs(
            Bugs::NONE
                .with(Bug::SkipPartitions, planted.inventory_skips_a_partition)
                .with(Bug::DropEarly, planted.drops_early),
        )
    }
}

/// Exported as `work::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkPlanted {
    pub lease_not_checked: bool,
    pub job_dropped_on_steal: bool,
    pub ask_not_checked: bool,
    pub numbers_reused: bool,
}

impl Queue {
    /// Replaces the bugs of this queue.
    #[doc(hidden)]
    pub const fn plant(&mut self, planted: WorkPlanted) {
        self.bugs = Bugs::NONE
            .with(Bug::JobLeaseUnchecked, planted.lease_not_checked)
            .with(Bug::JobDroppedOnSteal, planted.job_dropped_on_steal)
            .with(Bug::DuplicateGrantAccepted, planted.ask_not_checked)
            .with(Bug::JobNumbersReused, planted.numbers_reused);
    }
}

impl UploadConfig {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs::injected().with(Bug::CountTwice, self.counts_duplicates)
    }
}

/// Earlier names in [`crate::limits`].
pub(crate) mod limits {
    pub use crate::limits::BLOCK_PATH_LENGTH_MAX as WAY_BLOCKS_MAX;
    pub use crate::limits::BLOCK_PATHS_MAX as WAYS_MAX;
    pub use crate::limits::CATALOG_BAN as CATALOG_CUT_OFF;
    pub use crate::limits::CATALOG_CLOCK_SKEW_MAX as CATALOG_CLOCKS_APART;
    pub use crate::limits::CATALOG_FORWARD_INTERVAL as CATALOG_TELL_PAUSE;
    pub use crate::limits::CATALOG_NEW_FORWARD_INTERVAL as CATALOG_NEW_TOLD_PAUSE;
    pub use crate::limits::CATALOG_PULL_PENALTIES_MAX as CATALOG_WAITS_MAX;
    pub use crate::limits::CATALOG_PULL_PENALTY as CATALOG_NEW_WAITS;
    pub use crate::limits::CATALOG_RESIDENCY_MIN as CATALOG_PLACE_KEPT;
    pub use crate::limits::HEADS_PER_RESPONSE_MAX as CATALOG_CLUSTERS_TOLD_MAX;
    pub use crate::limits::JOIN_REQUEST_BYTES_MAX as GUEST_QUESTION_BYTES_MAX;
    pub use crate::limits::JOIN_RESPONSE_BYTES_MAX as GUEST_ANSWER_BYTES_MAX;
    pub use crate::limits::NON_MEMBER_REQUEST_TIMEOUT as GUEST_PATIENCE;
    pub use crate::limits::OVERLAY_REQUEST_BYTES_MAX as OVERLAY_QUESTION_BYTES_MAX;
    pub use crate::limits::OVERLAY_RESPONSE_BYTES_MAX as OVERLAY_ANSWER_BYTES_MAX;
    pub use crate::limits::PROVIDER_LOOKUP_TIMEOUT as PROVIDER_PATIENCE;
    pub use crate::limits::REMOTE_SEARCH_TIMEOUT as ROUTE_PATIENCE;
    pub use crate::limits::REPAIRS_IN_FLIGHT_MAX as REPAIRS_UNDER_WAY_MAX;
    pub use crate::limits::ROUTE_TOP_HITS as ROUTE_PLACES;
    pub use crate::limits::SEARCH_HIGHLIGHTS_MAX as SEARCH_MARKS_MAX;
    pub use crate::limits::WORK_REQUESTS_MAX as WORK_ASKS_MAX;
    pub use crate::limits::WORK_STOLEN_MAX as WORK_TAKEN_MAX;
    pub use crate::limits::WORK_WAITER_GRANTS_MAX as WORK_ANSWERS_MAX;
    pub use crate::limits::WORK_WAITER_LINGER as WORK_FADE;
}

/// Earlier names in [`crate::work`].
pub(crate) mod work {
    pub use crate::work::Affinity as Suits;
    pub use crate::work::AffinityFn as Fit;
    pub use crate::work::LeaseId as LeaseName;
    pub use crate::work::LeasedJob as Lent;
    pub use crate::work::StealAmount as Share;
}

/// Earlier names in [`crate::dag`].
pub(crate) mod dag {
    pub use crate::dag::AuditResult as Audited;
    pub use crate::dag::BlockPaths as Ways;
    pub use crate::dag::BlockRequest as Wanted;
}

/// Earlier names in [`crate::repair`].
pub(crate) mod repair {
    pub use crate::repair::ClientLatency as Foreground;
    pub use crate::repair::DropEvidence as Evidence;
    pub use crate::repair::InventoryRequest as Question;
    pub use crate::repair::InventoryResponse as Answer;
    pub use crate::repair::KeepReason as Keep;
    pub use crate::repair::PlanUpdate as Updated;
    pub use crate::repair::ReplicaAssignment as Desired;
    pub use crate::repair::ResponseAction as Answering;
    pub use crate::repair::RoundTimeout as RoundPatience;
    pub use crate::repair::SurveyBatch as Part;
    pub use crate::repair::SurveyOrder as Agenda;
    pub use crate::repair::SurveyPosition as Place;
    pub use crate::repair::SurveyRemainder as Remainder;
}

/// Earlier names in [`crate::catalog`].
pub(crate) mod catalog {
    pub use crate::catalog::CatalogRegistry as Book;
    pub use crate::catalog::CatalogVersion as Standing;
    pub use crate::catalog::ClusterRecord as Kept;
    pub use crate::catalog::ClusterStatus as Known;
    pub use crate::catalog::HeadOutcome as Heard;
    pub use crate::catalog::OverlayRequest as Question;
    pub use crate::catalog::OverlayResponse as Answer;
    pub use crate::catalog::PullOutcome as Pulled;
    pub use crate::catalog::Reachability as Reach;
    pub use crate::catalog::Reconciler as Pulling;
    pub use crate::catalog::RegistryLimits as BookLimits;
    pub use crate::catalog::RemainingEntries as Left;
    pub use crate::catalog::SetDifference as Differs;
    pub use crate::catalog::SourceOutcome as Answered;
}

/// Earlier names in [`crate::raft`].
pub(crate) mod raft {
    pub use crate::raft::ANY_RAFT_ID as ANYBODY;
    pub use crate::raft::LogId as Place;
    pub use crate::raft::MarkerCheck as Standing;
    pub use crate::raft::NoQuorum as OutOfTouch;
    pub use crate::raft::QuorumContact as Touch;
    pub use crate::raft::RaftEnvelope as Letter;
    pub use crate::raft::RaftRequest as Ask;
    pub use crate::raft::RaftResponse as Answer;
    pub use crate::raft::StoredConfiguration as Configured;
    pub use crate::raft::VoteRequest as Candidacy;
    pub use crate::raft::check_markers as judge;
    pub use crate::raft::has_marker_quorum as is_enough;
    pub use crate::raft::should_pause_sending as keeps_quiet;
}

/// Earlier names in [`crate::transfer`].
pub(crate) mod transfer {
    pub use crate::transfer::ForwardJob as Bring;
    pub use crate::transfer::ForwardPolicy as SpreadRule;
    pub use crate::transfer::ForwardTimeouts as Patience;
    pub use crate::transfer::LatencyTracker as Pace;
}

/// Earlier names in [`crate::search`].
pub(crate) mod search {
    pub use crate::search::Condition as Wanted;
    pub use crate::search::SummaryBuilder as Outline;
    pub use crate::search::SummaryQuery as Wish;
    pub use crate::search::select_clusters as whom_to_ask;
}

/// Earlier names in [`crate::index`].
pub(crate) mod index {
    pub use crate::index::BlockLocation as Place;
    pub use crate::index::key_after as behind;
}

/// Earlier names in [`crate::metadata`].
pub(crate) mod metadata {
    pub use crate::metadata::RequestParams as Asked;
}

/// Earlier names in [`crate::api`].
pub(crate) mod api {
    pub use crate::api::RangeHeader as Asked;
}
