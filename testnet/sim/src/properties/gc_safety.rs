//! Property 6: garbage collection never deletes a block of a committed object.
//!
//! The check works by elimination. If no disk was lost or corrupted, and no power cut overlapped
//! the upload, only a deletion explains unreadable content.

use super::durability::ReadResult;
use super::{Property, Violation};

/// Returns a violation if content is unreadable although neither disk damage (`lossy`) nor a power
/// cut can explain it.
#[must_use]
pub fn check(result: &ReadResult, lossy: bool, at_millis: u64) -> Option<Violation> {
    let is_violated = !lossy && !result.may_be_unsynced && !result.is_readable;
    is_violated.then(|| Violation {
        property: Property::Kept,
        at_millis,
        detail: result.detail.clone(),
    })
}
