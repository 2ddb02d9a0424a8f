//! A durable job queue per peer, balanced by work stealing.
//!
//! A job stays in the [`Queue`] of its *origin*, the peer that accepted it, until it completes.
//! Another peer, the *thief*, only borrows it under a lease with a fencing token, and does not
//! store it. Idle peers request work and busy peers compare loads. Jobs are never pushed to a peer
//! that did not request them.
//!
//! A *grant* is the message that leases jobs to a thief. A *waiter* is an idle peer that has registered for a share of
//! future work. A job's *holder* is the peer that has its input, and its *weight* is its estimated cost in bytes. A
//! *dead letter* is a job that failed permanently.
//!
//! Jobs must be idempotent. A token decides whose report counts, but cannot prevent a job from
//! running twice. The caller runs the jobs and supplies all knowledge of placement.
//!
//! Sources:
//! - Stealing: Blumofe and Leiserson, "Scheduling multithreaded computations by work stealing",
//!   1999.
//! - Largest job first: Graham, "Bounds on multiprocessing timing anomalies", 1969.
//! - Waiters: Saraswat et al., "Lifeline-based global load balancing", 2011.

mod action;
mod borrow;
mod collect;
mod compare;
mod extract;
mod grant;
mod hints;
mod import;
mod interface;
mod job;
mod load;
mod message;
mod own;
mod planted;
mod queue;
mod ready;
mod slots;
mod steal;
mod stolen;
mod summary;
mod table;
mod waiters;

pub use action::JobAction;
pub use collect::Collect;
pub use extract::ExtractJob;
pub use import::ImportJob;
pub use interface::{Affinity, AffinityFn, Change, Input, Output, Policy, StealAmount};
pub(crate) use job::BlockCopy;
#[cfg(test)]
pub(crate) use job::SOURCES_MAX;
pub use job::{Job, JobId, JobKind, JobSpec, Priority, Row, RowState, Subject};
pub use load::Load;
pub use message::{Done, LeaseId, LeasedJob, Message, Outcome};
pub use planted::WorkPlanted as Planted;
pub use queue::Queue;
pub use summary::{DeadLetter, Summary, Tally};

#[cfg(test)]
mod background_test;
#[cfg(test)]
mod batch_test;
#[cfg(test)]
mod faults_test;
#[cfg(test)]
mod format_test;
#[cfg(test)]
mod grant_test;
#[cfg(test)]
mod queue_test;
#[cfg(test)]
mod testing;
