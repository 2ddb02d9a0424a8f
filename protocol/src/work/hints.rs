//! Notifies peers of jobs that only they can run.
//!
//! A hint only says that jobs are waiting; the peer steals them when it has a free slot. Jobs that
//! arrive close together share one hint. Another is sent after the peer has fetched its jobs, or if
//! it has not done so within [`WORK_HINT`].

use core::time::Duration;
use std::collections::BTreeMap;

use crate::limits::WORK_HINT;
use crate::{Instant, PeerId};

/// Progress of the hint for one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    /// Jobs are waiting and no hint is scheduled.
    Nothing,
    /// The first hint is due at this time.
    Soon(Instant),
    /// A hint was sent, and is repeated at this time.
    Already(Instant),
}

/// The peers that have reserved jobs waiting here.
#[derive(Debug, Default)]
pub(super) struct Hints(BTreeMap<PeerId, Told>);

impl Hints {
    /// Records that a job is waiting for `peer`.
    pub(super) fn work_for(&mut self, peer: PeerId) {
        self.0.entry(peer).or_insert(Told::Nothing);
    }

    /// Records that `peer` requested its jobs, so later jobs need a new hint.
    pub(super) fn came(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }

    /// Records that a hint was sent, and schedules its repetition.
    pub(super) fn told(&mut self, now: Instant, peer: PeerId) {
        self.0.insert(peer, Told::Already(now.after(WORK_HINT)));
    }

    /// Schedules new hints after `gather`, then removes and returns the peers whose hint is due. A
    /// peer stays tracked only if the caller then records a hint as sent.
    pub(super) fn due(&mut self, now: Instant, gather: Duration) -> Vec<PeerId> {
        for told in self.0.values_mut() {
            if *told == Told::Nothing {
                *told = Told::Soon(now.after(gather));
            }
        }
        let is_due = |told: &Told| told.at().is_some_and(|at| at <= now);
        let due: Vec<PeerId> =
            self.0.iter().filter(|(_, told)| is_due(told)).map(|(peer, _)| *peer).collect();
        self.0.retain(|_, told| !is_due(told));
        due
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.values().filter_map(|told| told.at()).min()
    }
}

impl Told {
    const fn at(self) -> Option<Instant> {
        match self {
            Self::Nothing => None,
            Self::Soon(at) | Self::Already(at) => Some(at),
        }
    }
}
