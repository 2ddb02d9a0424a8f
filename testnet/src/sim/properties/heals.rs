//! Property 9: once faults stop, the cluster recovers within a fixed time and without intervention.

use std::time::Duration;

use super::{Property, Violation};

/// Virtual time after the last fault within which every peer must accept uploads and serve
/// acknowledged content.
///
/// Detecting a crashed peer takes up to 10 s, a request to it times out after another 10 s, and a
/// peer presumed dead is redialled within 15 s.
pub const HEAL_WITHIN: Duration = Duration::from_secs(60);

/// Returns a violation if the operation `what` missed the recovery deadline.
#[must_use]
pub fn judge(what: &str, late: bool, at_millis: u64) -> Option<Violation> {
    late.then(|| Violation {
        property: Property::Heals,
        at_millis,
        detail: format!(
            "{what} did not succeed within {} s after the faults stopped",
            HEAL_WITHIN.as_secs()
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::judge;

    #[test]
    fn what_does_not_work_in_time_is_a_violation() {
        assert!(judge("upload", true, 0).unwrap().detail.contains("upload"));
        assert!(judge("upload", false, 0).is_none());
    }
}
