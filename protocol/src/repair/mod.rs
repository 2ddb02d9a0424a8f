//! Anti-entropy repair: finds under-replicated blocks, and decides the order and rate at which they
//! are restored.
//!
//! Each partition has a *repair coordinator*, its first online replica. [`Rounds`] schedules its
//! *surveys*, which proceed as follows:
//!
//! - A [`Comparison`] of two peers' [`Summary`] digests finds the partitions that differ.
//! - A [`RowComparison`] finds the missing block references, visiting partitions in [`Agenda`]
//!   order.
//! - [`Findings`] combines the results from all replicas into repairs, and a [`Plan`] prioritises
//!   them.
//! - Each repair becomes a [`Restore`] job in the work queue, throttled by a [`Budget`].
//!
//! [`may_drop`] decides when a surplus partition can be deleted, and [`Scrub`] paces the
//! verification of stored blocks. The metadata decides which block owners are dead. See
//! `docs/design-decisions.md` for the rationale.

mod absence;
mod agenda;
mod budget;
mod comparison;
mod desired;
mod findings;
mod foreground;
mod gc_backlog;
mod leave;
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
mod walk;

pub use crate::compat::RepairPlanted as Planted;
pub use absence::Absences;
pub use agenda::{Agenda, Part, Place};
pub use budget::{Budget, BudgetSettings};
pub use comparison::{Answering, Comparison, Step, View, answer, check, differing};
pub use desired::{Absence, Desired, Scope};
pub use findings::{Findings, Repair};
pub use foreground::{Foreground, Tally, square_of};
pub use gc_backlog::GcBacklog;
pub use leave::{Confirmations, Evidence, Keep, may_drop};
pub use message::{Answer, Page, Question, RepairFormatError};
pub use plan::{Plan, RepairId, Updated};
pub use remainder::Remainder;
pub use restore::Restore;
pub use rounds::{RoundEnd, RoundPatience, Rounds};
pub use row::{Row, RowKey};
pub use rows::{Missing, RowComparison, RowStep, Side};
pub use scrub::{Scrub, ScrubSettings, ScrubStatus};
pub use status::{Meter, RepairStatus, ScrubProgress, status};
pub use summary::{Bucket, Stamp, Summary};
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
