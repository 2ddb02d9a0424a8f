//! Limits the circuits and the bandwidth that non-members use on this relay.
//!
//! libp2p's relay has one circuit limit for everyone and no bandwidth limit, so the transport
//! applies these limits to the relay's streams.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::net::members::Role;

/// Circuits that all friends together may open.
pub(super) const FRIEND_CIRCUITS_MAX: usize = 256;

/// Circuits that all strangers together may open. They may all lead to one peer, whose connection
/// has a limited number of streams.
pub(in crate::net) const STRANGER_CIRCUITS_MAX: usize = 24;

/// For how long unused bandwidth accumulates.
const BURST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(in crate::net) struct RelayQuota {
    friend_circuits: Arc<Semaphore>,
    stranger_circuits: Arc<Semaphore>,
    bytes_per_second: u64,
    /// When the bytes relayed so far would have finished at the permitted rate.
    paid_at: Mutex<Instant>,
}

impl RelayQuota {
    pub(in crate::net) fn new(bytes_per_second: u64, now: Instant) -> Self {
        Self {
            friend_circuits: Arc::new(Semaphore::new(FRIEND_CIRCUITS_MAX)),
            stranger_circuits: Arc::new(Semaphore::new(STRANGER_CIRCUITS_MAX)),
            bytes_per_second: bytes_per_second.max(1),
            paid_at: Mutex::new(now),
        }
    }

    /// Takes a slot for a circuit that a non-member opens.
    pub(in crate::net) fn take_slot(&self, role: Role) -> io::Result<OwnedSemaphorePermit> {
        let slots =
            if role == Role::Friend { &self.friend_circuits } else { &self.stranger_circuits };
        Arc::clone(slots).try_acquire_owned().map_err(io::Error::other)
    }

    /// Counts relayed bytes, and returns how long their circuit must pause.
    pub(in crate::net) fn charge(&self, bytes: usize, now: Instant) -> Duration {
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        let mut paid_at = self.paid_at.lock();
        *paid_at = now.max(*paid_at) + cost;
        paid_at.saturating_duration_since(now + BURST)
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the test needs an arbitrary instant")]
mod tests {
    use super::*;

    #[test]
    fn circuits_share_one_rate_and_save_up_only_a_burst() {
        let start = Instant::now();
        let quota = RelayQuota::new(1000, start);
        for now in [start, start + Duration::from_secs(3600)] {
            let pauses = [1000, 1000, 2000].map(|bytes| quota.charge(bytes, now).as_secs());
            assert_eq!(pauses, [0, 1, 3]);
        }
    }
}
