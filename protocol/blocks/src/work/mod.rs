//! A job queue per peer, balanced by work stealing.
//!
//! A job stays in the [`Queue`] of its *origin*, the peer that accepted it, also while another
//! peer, the *thief*, runs it. The thief only borrows it, and does not store it. Jobs are never
//! pushed to a peer that did not request them. The queue outputs every change to its own jobs. The
//! repair queue writes those changes to disk. The import and extraction queues live in memory only.
//!
//! 1. **Search** (`steal`). An idle peer asks a random peer for work. After a few failed searches it
//!    registers as a *waiter* for a share of future work (`waiters`).
//! 2. **Grant** (`grant`). A busy peer leases jobs to the thief, in a message called a *grant*. The
//!    thief always gets the jobs that are reserved for it. If there are none, it gets a share of the
//!    ready work, from among the jobs that *suit* it. A searching thief's share is about half. A waiter
//!    may get the shares of several waiters, and passes them on. The caller decides which jobs suit:
//!    a block's copy suits a peer that has or needs the block.
//! 3. **Compare** (`compare`). After a large grant, busy peers even out large differences of load.
//! 4. **Report** (`stolen`, `own`). The thief renews its leases and reports outcomes. A job whose
//!    lease expires is ready again at its origin.
//!
//! A job's *holder* is the peer for which it is reserved while that peer is online, and its *weight*
//! is its estimated cost in bytes. A failed job is retried after a pause. After its last attempt it
//! becomes a *dead letter*, which the caller can revive. Dead letters are limited in number. Beyond
//! that limit, a job that a scan would find again is dropped, and any other job keeps retrying.
//!
//! Jobs must be idempotent. A lease's token decides whose report counts, but does not guard the job's
//! effects, and a job can run twice. The caller runs the jobs and supplies all knowledge of placement.
//! [`Policy::default`] has the repair queue's stealing settings, which each queue may adjust.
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
