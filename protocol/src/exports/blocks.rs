//! The public items of `protocol-blocks`. A hidden alias is the earlier name of a renamed item.

/// Anti-entropy repair: finds under-replicated blocks, and decides the order and rate at which they are
/// restored.
pub mod repair {
    pub use protocol_blocks::repair::{
        Absence, Absences, Bucket, Budget, BudgetSettings, ClientLatency, Comparison,
        Confirmations, ContentRoots, DagBlock, DagWalk, DropEvidence, Findings, InventoryRequest,
        InventoryResponse, KeepReason, Meter, Missing, Page, Plan, PlanUpdate, Planted, Repair,
        RepairFormatError, RepairId, RepairStatus, ReplicaAssignment, ResponseAction, Restore,
        RoundEnd, RoundTimeout, Rounds, Row, RowComparison, RowKey, RowStep, Scope, ScrubProgress,
        ScrubSettings, Side, Stamp, Step, Summary, SurveyBatch, SurveyOrder, SurveyPosition,
        SurveyRemainder, Tally, View, answer, check, differing, may_drop, square_of, status,
        status_without,
    };
    #[doc(hidden)]
    pub use protocol_blocks::repair::{
        ClientLatency as Foreground, DropEvidence as Evidence, InventoryRequest as Question,
        InventoryResponse as Answer, KeepReason as Keep, PlanUpdate as Updated,
        ReplicaAssignment as Desired, ResponseAction as Answering, RoundTimeout as RoundPatience,
        SurveyBatch as Part, SurveyOrder as Agenda, SurveyPosition as Place,
        SurveyRemainder as Remainder,
    };
    pub use protocol_metadata::metadata::GcBacklog;

    pub use crate::released::scrub::{Scrub, ScrubStatus};
}

/// State machines that upload and download one object, with quorums, failover, hedging and ordering.
pub mod transfer {
    pub use protocol_blocks::transfer::{
        Candidate, Download, DownloadConfig, DownloadInput, DownloadOutput, ForwardJob,
        ForwardPolicy, ForwardTimeouts, Gather, GatherStep, LatencyTracker, Upload, UploadConfig,
        UploadInput, UploadOutput, ZoneIndex, fault_of, window_bytes, window_bytes_within,
    };
    #[doc(hidden)]
    pub use protocol_blocks::transfer::{
        ForwardJob as Bring, ForwardPolicy as SpreadRule, ForwardTimeouts as Patience,
        LatencyTracker as Pace,
    };
}

/// A durable job queue per peer, balanced by work stealing.
pub mod work {
    pub use protocol_blocks::work::{
        Affinity, AffinityFn, Change, Collect, DeadLetter, Done, Input, Job, JobId, JobKind,
        JobSpec, LeaseId, LeasedJob, Load, Message, Outcome, Output, Planted, Policy, Priority,
        Queue, Row, RowState, StealAmount, Subject, Summary, Tally,
    };
    #[doc(hidden)]
    pub use protocol_blocks::work::{
        Affinity as Suits, AffinityFn as Fit, LeaseId as LeaseName, LeasedJob as Lent,
        StealAmount as Share,
    };
}
