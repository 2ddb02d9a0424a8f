//! Anti-entropy repair: finds under-replicated blocks, and decides the order and rate at which they
//! are restored.
//!
//! A *partition* is a hash range of CIDs. An *owner* is an upload that references blocks. A peer's *inventory* has one
//! *row* for each reference to a block that the peer stores. A *surplus* partition is one that a peer stores but is no
//! longer assigned.
//!
//! Each partition has a *repair coordinator*, its first online replica. [`Rounds`] schedules its
//! *surveys*, which proceed as follows:
//!
//! - A [`Comparison`] of two peers' [`Summary`] digests finds the partitions that differ.
//! - A [`RowComparison`] finds the missing block references, visiting partitions in [`SurveyOrder`]
//!   order.
//! - [`Findings`] combines the results from all replicas into repairs, and a [`Plan`] prioritises
//!   them.
//! - Each repair becomes a [`Restore`] job in the work queue, throttled by a [`Budget`].
//! - The target of a large block also fetches what it lacks of that block's [`Extent`].
//!
//! [`may_drop`] decides when a surplus partition can be deleted, and [`ScrubSchedule`] schedules the
//! verification of stored blocks. The metadata decides which block owners are dead. See
//! `docs/internals/design-decisions.md` for the rationale.

mod absence;
mod budget;
mod comparison;
mod desired;
mod extent;
mod findings;
mod foreground;
mod message;
mod plan;
mod remainder;
mod restore;
mod rounds;
mod row;
mod rows;
mod scrub;
mod status;
mod summary;
mod surplus;
mod survey_order;
mod walk;

pub use absence::Absences;
pub use budget::{Budget, BudgetSettings};
pub use comparison::{Comparison, ResponseAction, Step, View, answer, check, differing};
pub use desired::{Absence, ReplicaAssignment, Scope};
pub use extent::{EXTENT_BLOCKS_MAX, EXTENT_BYTES, Extent, ExtentBlock};
pub use findings::{Findings, Repair};
pub use foreground::{ClientLatency, Tally, square_of};
pub use message::{InventoryRequest, InventoryResponse, Page, RepairFormatError};
pub use plan::{Plan, PlanUpdate, RepairId};
pub use remainder::SurveyRemainder;
pub use restore::Restore;
pub use rounds::{RoundEnd, RoundTimeout, Rounds, SCAN_TIME_MAX};
pub use row::{Row, RowKey};
pub use rows::{Missing, RowComparison, RowStep, Side};
pub use scrub::{ScrubPosition, ScrubSchedule, ScrubSettings, ScrubStage, ScrubTotals};
pub use status::{Meter, RepairStatus, ScrubProgress, status, status_without};
pub use summary::{Bucket, Stamp, Summary};
pub use surplus::{Confirmations, DropEvidence, KeepReason, may_drop};
pub use survey_order::{SurveyBatch, SurveyOrder, SurveyPosition};
pub use walk::{ContentRoots, DagBlock, DagWalk};

#[cfg(test)]
mod comparison_test;
#[cfg(test)]
mod figures_test;
#[cfg(test)]
mod model;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod testing;
