//! Property 9: once faults stop, the cluster recovers within a fixed time and without intervention.

use std::time::Duration;

use super::{Property, Violation};

/// Virtual time after the last fault within which every peer must accept uploads and serve
/// acknowledged content.
///
/// Detecting a crashed peer takes up to 10 s, a request to it times out after another 10 s, and a
/// peer presumed dead is redialled within 15 s.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a violation if `operation` missed the recovery deadline.
#[must_use]
pub fn check(operation: &str, is_late: bool, at_millis: u64) -> Option<Violation> {
    is_late.then(|| Violation {
        property: Property::Heals,
        at_millis,
        detail: format!(
            "{operation} did not succeed within {} s after the faults stopped",
            RECOVERY_TIMEOUT.as_secs()
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn missed_deadline_is_a_violation() {
        assert!(check("upload", true, 0).unwrap().detail.contains("upload"));
        assert!(check("upload", false, 0).is_none());
    }
}
