//! Property 2: data is synced before it is acknowledged.
//!
//! The check follows power cuts, including cluster-wide ones. If no disk was lost or corrupted,
//! missing data must have been acknowledged before it was durable.

use super::durability::ReadResult;
use super::{Property, Violation};

/// Returns a violation if content is unreadable after a power cut overlapped its upload, in a run
/// without disk damage (`lossy`).
#[must_use]
pub fn check(result: &ReadResult, lossy: bool, at_millis: u64) -> Option<Violation> {
    let is_violated = !lossy && result.may_be_unsynced && !result.is_readable;
    is_violated.then(|| Violation {
        property: Property::Synced,
        at_millis,
        detail: result.detail.clone(),
    })
}
