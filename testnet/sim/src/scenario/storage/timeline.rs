//! The metadata by timestamp, which is what a restore to an earlier time must reproduce.

use std::sync::Arc;

use protocol_base::WallTime;
use protocol_metadata::metadata::ClusterClock;

use super::view::View;

/// The start of 2024. The cluster replaces an earlier timestamp with cluster time, if that is later.
const PLAUSIBLE_FROM: WallTime = WallTime::from_unix_millis(1_704_067_200_000);

/// The most recent states that are kept.
const STATES_MAX: usize = 128;

/// Returns the timestamp of a command, given the clock after it.
pub(super) fn timestamp(at: WallTime, clock: Option<ClusterClock>) -> WallTime {
    clock.filter(|_| at < PLAUSIBLE_FROM).map_or(at, |clock| at.max(clock.now))
}

/// States with ascending timestamps.
#[derive(Clone, Debug, Default)]
pub(super) struct Timeline(Vec<(WallTime, Arc<View>)>);

impl Timeline {
    /// Adds a state. If the clock went back, no time before the highest one has a single state.
    pub(super) fn push(&mut self, at: WallTime, view: &Arc<View>) {
        let highest = self.0.last().map_or(at, |(last, _)| at.max(*last));
        if highest > at {
            self.0.clear();
        } else if self.0.len() == STATES_MAX {
            self.0.remove(0);
        }
        self.0.push((highest, Arc::clone(view)));
    }

    /// Gives up on all times, after changes whose timestamps are unknown.
    pub(super) fn abandon(&mut self, view: &Arc<View>) {
        self.0 = vec![(WallTime::from_unix_millis(u64::MAX), Arc::clone(view))];
    }

    pub(super) fn times(&self) -> impl Iterator<Item = WallTime> + '_ {
        self.0.iter().map(|(at, _)| *at)
    }

    /// Returns the state at a time, if it is known.
    pub(super) fn at(&self, time: WallTime) -> Option<&Arc<View>> {
        self.0.iter().rfind(|(at, _)| *at <= time).map(|(_, view)| view)
    }
}
