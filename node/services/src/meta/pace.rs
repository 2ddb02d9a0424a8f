//! Lengthens this peer's Raft timeouts while syncs are slow, timers run late or elections keep failing.
//!
//! A vote needs a sync on the candidate and then one on each voter. If those outlast the election
//! timeout, every round is abandoned before it ends. A peer measures its own disk, and backs off
//! after failed rounds because it cannot measure those of the other voters.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use protocol_base::timeouts::TimeoutPreset;
use protocol_metadata::raft::Ballot;
use tracing::{info, warn};

/// The longest sync that LAN timeouts allow for: half of the shortest election timeout.
const SYNC_ALLOWANCE: Duration = Duration::from_millis(250);

/// With a greater slowdown, a leader's heartbeats would come too late for followers without one.
const SLOWDOWN_MAX: u32 = 8;

/// The slowdown from which the disk is reported.
const SLOWDOWN_REPORTED: u32 = 3;

/// Election rounds at the normal pace. A lost message or a split vote is no reason to back off.
const ROUNDS_BEFORE_BACKOFF: u32 = 2;

/// What the timeouts depend on. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The durations of the latest log syncs. Their median ignores a single stall.
    syncs: [Duration; 3],
    is_disk_reported: bool,
    /// How late this peer's timers run.
    lag: Duration,
    /// The term of the latest vote.
    term: u64,
    /// The terms in which this peer has voted since it last had a leader.
    rounds: u32,
}

impl State {
    fn disk_slowdown(&self) -> u32 {
        let mut syncs = self.syncs;
        syncs.sort_unstable();
        slowdown(syncs[1])
    }
}

fn slowdown(delay: Duration) -> u32 {
    (1..SLOWDOWN_MAX).find(|it| delay <= SYNC_ALLOWANCE * *it).unwrap_or(SLOWDOWN_MAX)
}

impl Pace {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(super) fn record_sync(&self, took: Duration) {
        let mut state = self.lock();
        state.syncs.rotate_right(1);
        state.syncs[0] = took;
        let slowdown = state.disk_slowdown();
        if slowdown >= SLOWDOWN_REPORTED && !state.is_disk_reported {
            state.is_disk_reported = true;
            warn!(sync = ?took, "the data directory's disk is slow; writes and elections take longer");
        } else if slowdown == 1 && state.is_disk_reported {
            state.is_disk_reported = false;
            info!("the data directory's disk is no longer slow");
        }
    }

    pub(super) fn record_lag(&self, lag: Duration) {
        self.lock().lag = lag;
    }

    pub(super) fn record_vote(&self, ballot: Ballot) {
        let mut state = self.lock();
        if ballot.committed {
            state.rounds = 0;
        } else if ballot.term > state.term {
            state.rounds = state.rounds.saturating_add(1);
        }
        state.term = ballot.term;
    }

    /// Returns how many times longer than under `preset` the timeouts must be. Normally that is 1.
    pub(super) fn stretch(&self, preset: TimeoutPreset) -> u32 {
        let state = self.lock();
        let backoff = 2_u32.saturating_pow(state.rounds.saturating_sub(ROUNDS_BEFORE_BACKOFF));
        state
            .disk_slowdown()
            .max(slowdown(state.lag))
            .max(backoff.min(SLOWDOWN_MAX))
            .div_ceil(preset.factor())
    }
}
