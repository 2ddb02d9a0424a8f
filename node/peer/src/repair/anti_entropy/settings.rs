//! Anti-entropy settings.

use std::time::Duration;

use protocol_base::limits::{REPAIR_AWAY, REPAIR_INTERVAL, REPAIR_SETTLE};

/// Delays and intervals for anti-entropy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealSettings {
    /// How long a peer must be offline before its blocks are re-replicated.
    pub away: Duration,
    /// How long a difference must persist before it is repaired.
    pub settle: Duration,
    /// Interval between rounds when no event triggers one.
    pub interval: Duration,
}

impl HealSettings {
    /// Returns the defaults with the given offline timeout, which also caps the settling time.
    #[must_use]
    pub fn with_offline_timeout(away: Duration) -> Self {
        Self { away, settle: REPAIR_SETTLE.min(away), interval: REPAIR_INTERVAL }
    }
}

impl Default for HealSettings {
    fn default() -> Self {
        Self::with_offline_timeout(REPAIR_AWAY)
    }
}
