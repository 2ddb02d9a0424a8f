//! Notifies peers of jobs that are reserved for them while they are online.
//!
//! A hint only says that jobs are waiting; the peer steals them when it has a free slot. Jobs that
//! arrive close together share one hint. Another is sent after the peer has fetched its jobs, or if
//! it has not done so within [`WORK_HINT`].

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::limits::WORK_HINT;
use protocol_base::{Instant, PeerId};

/// Progress of the hint for one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HintState {
    /// Jobs are waiting and no hint is scheduled.
    Unscheduled,
    /// The first hint is due at this time.
    Scheduled(Instant),
    /// A hint was sent, and is repeated at this time.
    Sent(Instant),
}

/// The peers that have reserved jobs waiting here.
#[derive(Debug, Default)]
pub(super) struct Hints(BTreeMap<PeerId, HintState>);

impl Hints {
    /// Records that a job is waiting for `peer`.
    pub(super) fn work_for(&mut self, peer: PeerId) {
        self.0.entry(peer).or_insert(HintState::Unscheduled);
    }

    /// Records that `peer` requested its jobs, so later jobs need a new hint.
    pub(super) fn fetched(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }

    /// Records that a hint was sent, and schedules its repetition.
    pub(super) fn sent(&mut self, now: Instant, peer: PeerId) {
        self.0.insert(peer, HintState::Sent(now.after(WORK_HINT)));
    }

    /// Schedules new hints after `delay`, then removes and returns the peers whose hint is due. A
    /// peer stays tracked only if the caller then records a hint as sent.
    pub(super) fn due(&mut self, now: Instant, delay: Duration) -> Vec<PeerId> {
        for state in self.0.values_mut() {
            if *state == HintState::Unscheduled {
                *state = HintState::Scheduled(now.after(delay));
            }
        }
        let is_due = |state: &HintState| state.at().is_some_and(|at| at <= now);
        let due: Vec<PeerId> =
            self.0.iter().filter(|(_, state)| is_due(state)).map(|(peer, _)| *peer).collect();
        self.0.retain(|_, state| !is_due(state));
        due
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.values().filter_map(|state| state.at()).min()
    }
}

impl HintState {
    const fn at(self) -> Option<Instant> {
        match self {
            Self::Unscheduled => None,
            Self::Scheduled(at) | Self::Sent(at) => Some(at),
        }
    }
}
