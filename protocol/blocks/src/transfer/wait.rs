//! How long an upload waits, beyond the request timeout, for an online peer that a block needs.

use core::time::Duration;

use protocol_base::PeerId;
use protocol_base::limits::STORE_STALL_MAX;

/// A stalled disk has recovered by then, or its peer has exited and is known to be offline.
const QUORUM_WAIT_MAX: Duration = STORE_STALL_MAX.saturating_add(Duration::from_secs(30));

/// The CLI gives up on an upload after two minutes without progress, and a slow zone must not fail one.
const ZONE_WAIT_MAX: Duration = Duration::from_secs(90);

/// A zone whose peer stores nothing for this long counts as unavailable instead of slow.
const ZONE_SILENCE_MAX: Duration = Duration::from_secs(20);

/// A pending write without which its block would miss its write quorum or a zone.
#[derive(Clone, Copy, Debug)]
pub struct NeededWrite {
    pub peer: PeerId,
    pub(super) is_for_quorum: bool,
    /// The time since the block was first sent to the peer.
    pub(super) waited: Duration,
}

impl NeededWrite {
    /// Returns whether to keep waiting for an online peer that last stored a block `silence` ago.
    #[must_use]
    pub fn is_worth_waiting(&self, waits_for_zones: bool, silence: Duration) -> bool {
        if self.is_for_quorum {
            return self.waited < QUORUM_WAIT_MAX;
        }
        waits_for_zones
            && self.waited < ZONE_WAIT_MAX
            && silence.min(self.waited) < ZONE_SILENCE_MAX
    }
}
