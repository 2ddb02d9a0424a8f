//! Property 1: an acknowledged write stays readable as long as fewer replicas are lost than the
//! write quorum.

use super::{Property, Violation};

/// The result of reading one acknowledged object after all faults stopped.
#[derive(Clone, Debug)]
pub struct Finding {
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
pub fn judge(finding: &Finding, lossy: bool, at_millis: u64) -> Option<Violation> {
    let broken = lossy && !finding.is_readable;
    broken.then(|| Violation {
        property: Property::Readable,
        at_millis,
        detail: finding.detail.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::{Finding, judge};

    #[test]
    fn an_object_that_nobody_delivers_is_a_violation_when_disks_were_lost() {
        let finding =
            |is_readable| Finding { detail: String::new(), is_readable, may_be_unsynced: true };
        assert!(judge(&finding(false), true, 0).is_some());
        assert!(judge(&finding(true), true, 0).is_none());
        assert!(judge(&finding(false), false, 0).is_none(), "property 2 has this one");
    }
}
