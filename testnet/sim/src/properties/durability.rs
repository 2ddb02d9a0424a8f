//! Property 1: an acknowledged write stays readable as long as fewer replicas are lost than the
//! write quorum.

use super::{Property, Violation};

/// The result of reading one acknowledged object after all faults stopped.
#[derive(Clone, Debug)]
pub struct ReadResult {
    /// Describes the object and the last attempt to read it.
    pub detail: String,
    /// Whether any peer eventually served it.
    pub is_readable: bool,
    /// Whether a power cut happened during or just after its upload.
    pub may_be_unsynced: bool,
}

/// Returns a violation if content is unreadable in a `lossy` run. In such a run, disks were lost or
/// corrupted on fewer peers than the write quorum.
#[must_use]
pub fn check(result: &ReadResult, lossy: bool, at_millis: u64) -> Option<Violation> {
    let is_violated = lossy && !result.is_readable;
    is_violated.then(|| Violation {
        property: Property::Readable,
        at_millis,
        detail: result.detail.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::{ReadResult, check};

    #[test]
    fn unreadable_object_is_a_violation_after_disk_loss() {
        let result =
            |is_readable| ReadResult { detail: String::new(), is_readable, may_be_unsynced: true };
        assert!(check(&result(false), true, 0).is_some());
        assert!(check(&result(true), true, 0).is_none());
        assert!(check(&result(false), false, 0).is_none(), "property 2 covers this case");
    }
}
