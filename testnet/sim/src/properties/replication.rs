//! Property 9, for replicas: once faults stop, every referenced block is fully replicated within a
//! fixed time.

use std::time::Duration;

use super::{Property, Violation};

/// Virtual time allowed for full replication, counted from when every peer serves requests again.
///
/// Simulated clusters compare inventories every 20 s and repair a difference after 5 s. A failed
/// comparison is retried within 64 s, and a second round confirms the first round's repairs.
pub const REPLICATION_TIMEOUT: Duration = Duration::from_secs(240);

/// Returns a violation if any references are missing from their assigned peers. `example` describes
/// one of them.
#[must_use]
pub fn check(missing: u64, example: &str, at_millis: u64) -> Option<Violation> {
    (missing > 0).then(|| Violation {
        property: Property::Heals,
        at_millis,
        detail: format!(
            "{missing} references are under-replicated {} s after the faults stopped: {example}",
            REPLICATION_TIMEOUT.as_secs()
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn missing_replica_is_a_violation() {
        assert!(check(2, "block x at n1", 0).unwrap().detail.contains("block x at n1"));
        assert!(check(0, "", 0).is_none());
    }
}
