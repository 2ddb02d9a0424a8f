//! This peer's durable job queue, with work stealing between peers.
//!
//! One task drives the [`protocol::work::Queue`] state machine, which holds the policy, and
//! persists it in [`crate::env::Map::Jobs`]. Other modules submit jobs through [`Work`]. Started
//! jobs go to an executor outside this module.

mod handle;
mod metrics;
mod rows;
mod task;

pub use crate::compat::names::work::*;
pub use handle::{FailedJobAction, Work};
pub(crate) use handle::{Inbox, Task};
pub use metrics::WorkMetrics;
pub(crate) use task::{SuitabilityFn, run};
