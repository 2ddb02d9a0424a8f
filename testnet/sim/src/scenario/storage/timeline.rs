//! The metadata by timestamp, which is what a restore to an earlier time must reproduce.

use std::sync::Arc;

use protocol_base::WallTime;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{ClusterClock, ObjectName, Op};

use super::view::View;

/// The start of 2024. The cluster replaces an earlier timestamp with cluster time, if that is later.
const PLAUSIBLE_FROM: WallTime = WallTime::from_unix_millis(1_704_067_200_000);

/// The most recent states that are kept.
const STATES_MAX: usize = 128;

/// Returns the timestamp of a command, given the clock after it.
pub(super) fn timestamp(at: WallTime, clock: Option<ClusterClock>) -> WallTime {
    clock.filter(|_| at < PLAUSIBLE_FROM).map_or(at, |clock| at.max(clock.now))
}

/// States with ascending timestamps, each with its log index.
#[derive(Clone, Debug, Default)]
pub(super) struct Timeline(Vec<(WallTime, u64, Arc<View>)>);

impl Timeline {
    /// Adds a state. If the clock went back, no time before the highest one has a single state.
    pub(super) fn push(&mut self, at: WallTime, index: u64, view: &Arc<View>) {
        let highest = self.0.last().map_or(at, |(last, ..)| at.max(*last));
        if highest > at {
            self.0.clear();
        } else if self.0.len() == STATES_MAX {
            self.0.remove(0);
        }
        self.0.push((highest, index, Arc::clone(view)));
    }

    /// Gives up on all times, after changes whose timestamps are unknown.
    pub(super) fn abandon(&mut self, view: &Arc<View>) {
        self.0 = vec![(WallTime::from_unix_millis(u64::MAX), u64::MAX, Arc::clone(view))];
    }

    pub(super) fn times(&self) -> impl Iterator<Item = WallTime> + '_ {
        self.0.iter().map(|(at, ..)| *at)
    }

    /// Returns the state at a time, if it is known.
    pub(super) fn at(&self, time: WallTime) -> Option<&Arc<View>> {
        self.0.iter().rfind(|(at, ..)| *at <= time).map(|(.., view)| view)
    }

    /// Returns the object that a command returns to an earlier state, that state's time, and the state
    /// if it is known.
    pub(super) fn restored_by<'a>(
        &self,
        op: &'a Op,
    ) -> Option<(&'a ObjectName, WallTime, Option<&Arc<View>>)> {
        let Op::Trash(op) = op else { return None };
        if let TrashOp::Rewind { name, index: Some(index), .. } = op {
            let (at, _, view) = self.0.iter().rfind(|(_, own, _)| own <= index)?;
            return Some((name, *at, Some(view)));
        }
        let (TrashOp::Revert { name, to, .. } | TrashOp::Rewind { name, to, .. }) = op else {
            return None;
        };
        Some((name, *to, self.at(*to)))
    }
}
