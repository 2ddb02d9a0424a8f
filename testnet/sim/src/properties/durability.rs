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
    use super::super::{gc_safety, sync_before_ack};
    use super::{Property, ReadResult, check};

    #[test]
    fn an_unreadable_object_violates_exactly_one_property() {
        for (lossy, may_be_unsynced, expected) in [
            (true, true, Property::Readable),
            (true, false, Property::Readable),
            (false, true, Property::Synced),
            (false, false, Property::Kept),
        ] {
            let violated = |is_readable| -> Vec<Property> {
                let result = ReadResult { detail: String::new(), is_readable, may_be_unsynced };
                let checks = [check, gc_safety::check, sync_before_ack::check];
                checks.iter().filter_map(|check| Some(check(&result, lossy, 0)?.property)).collect()
            };
            assert_eq!(violated(false), [expected]);
            assert_eq!(violated(true), []);
        }
    }
}
