//! Property 6: garbage collection never deletes a block of a committed object.
//!
//! The check works by elimination. If no disk was lost or corrupted, and no power cut overlapped
//! the upload, only a deletion explains unreadable content.

use super::readable::Finding;
use super::{Property, Violation};

/// Returns a violation if content is unreadable although neither disk damage (`lossy`) nor a power
/// cut can explain it.
#[must_use]
pub fn judge(finding: &Finding, lossy: bool, at_millis: u64) -> Option<Violation> {
    let broken = !lossy && !finding.may_be_unsynced && !finding.is_readable;
    broken.then(|| Violation {
        property: Property::Kept,
        at_millis,
        detail: finding.detail.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::judge;
    use crate::sim::properties::readable::Finding;

    #[test]
    fn content_that_was_there_and_is_gone_is_a_violation() {
        let finding = |is_readable, may_be_unsynced| Finding {
            detail: String::new(),
            is_readable,
            may_be_unsynced,
        };
        assert!(judge(&finding(false, false), false, 0).is_some());
        assert!(judge(&finding(true, false), false, 0).is_none());
        assert!(judge(&finding(false, true), false, 0).is_none(), "property 2 has this one");
        assert!(judge(&finding(false, false), true, 0).is_none(), "property 1 has this one");
    }
}
