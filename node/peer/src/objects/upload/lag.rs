//! Decides how long an upload that has its write quorum waits for the remaining replicas.
//!
//! Healthy replicas finish at nearly the same time, so a short wait gives most uploads all their
//! replicas. Uploads do not wait for a peer that has been late.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use protocol_base::PeerId;
use protocol_base::limits::{LATE_COPY_GRACE, LATE_REPLICA_WAIT_MIN};

/// A lag that scheduling and disk jitter can explain.
const JITTER: Duration = Duration::from_millis(10);

/// Consecutive late replicas after which a peer counts as slow.
const LATE_STREAK_MAX: u8 = 8;

/// The wait, and the lag that counts as late, as a fraction of the upload's own duration.
const DURATION_DIVISOR: u32 = 4;

/// How many consecutive replicas each peer has delivered late. Peers that keep up have no entry.
#[derive(Debug, Default)]
pub(in crate::objects) struct ReplicaLag(Mutex<BTreeMap<PeerId, u8>>);

impl ReplicaLag {
    /// Returns the longest wait for an upload that needed `elapsed` to reach its quorum.
    pub(super) fn wait(elapsed: Duration) -> Duration {
        (elapsed / DURATION_DIVISOR).clamp(LATE_REPLICA_WAIT_MIN, LATE_COPY_GRACE)
    }

    pub(super) fn is_slow(&self, peer: PeerId) -> bool {
        self.streaks().get(&peer) == Some(&LATE_STREAK_MAX)
    }

    pub(in crate::objects) fn has_slow_peer(&self) -> bool {
        self.streaks().values().any(|streak| *streak == LATE_STREAK_MAX)
    }

    /// Records that a peer finished `lag` after an upload reached its quorum in `elapsed`.
    pub(super) fn finished(&self, peer: PeerId, lag: Duration, elapsed: Duration) {
        let mut streaks = self.streaks();
        if lag <= JITTER.max(elapsed / DURATION_DIVISOR) {
            streaks.remove(&peer);
        } else {
            let streak = streaks.entry(peer).or_default();
            *streak = LATE_STREAK_MAX.min(*streak + 1);
        }
    }

    /// Records that an upload gave up waiting for a peer.
    pub(super) fn timed_out(&self, peer: PeerId) {
        self.streaks().insert(peer, LATE_STREAK_MAX);
    }

    fn streaks(&self) -> MutexGuard<'_, BTreeMap<PeerId, u8>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerId = PeerId::from_public_key([1; 32]);
    const QUICK: Duration = Duration::from_millis(4);

    #[test]
    fn a_peer_is_slow_after_one_timeout_until_it_keeps_up_again() {
        let lag = ReplicaLag::default();
        lag.timed_out(PEER);
        lag.finished(PEER, 3 * JITTER, QUICK);
        assert!(lag.is_slow(PEER));
        lag.finished(PEER, JITTER, QUICK);
        assert!(!lag.is_slow(PEER));
    }

    #[test]
    fn a_steady_lag_is_slow_only_relative_to_the_upload() {
        for (elapsed, is_slow) in [(QUICK, true), (Duration::from_secs(1), false)] {
            let lag = ReplicaLag::default();
            for _ in 0..LATE_STREAK_MAX {
                assert!(!lag.is_slow(PEER));
                lag.finished(PEER, 3 * JITTER, elapsed);
            }
            assert_eq!(lag.is_slow(PEER), is_slow);
        }
    }
}
