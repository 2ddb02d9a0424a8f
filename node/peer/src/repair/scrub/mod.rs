//! Scrub: periodically verifies every stored block to find corruption before a read does.
//!
//! `burst` hashes blocks in disk order whenever `protocol_blocks::repair::ScrubSchedule` has some due, and slows
//! down under client load. `rewrite` replaces replicas found corrupt by a scrub, a read or compaction
//! with verified bytes from another peer. It acts at once, because this peer already knows what is
//! missing, and falls back to anti-entropy on failure. Scrub never deletes a block.
//! `fragments` checks each fragment against its block once.

mod burst;
mod fragments;
mod handle;
mod metrics;
mod rewrite;
mod task;

pub use handle::Scrub;
pub(crate) use handle::ScrubInbox;
pub use metrics::ScrubMetrics;
pub(crate) use rewrite::rewrite;
pub(crate) use task::scrub;
