//! Records which members are part-time, and when each member was off.
//!
//! A *part-time* member, such as a desktop, is regularly off. It may stay off for [`ALLOWANCE_MS`]
//! before repair substitutes for it or an alert is sent, and regains all of that after an hour online.
//!
//! The leader reports what its failure detector sees, and the record measures it in cluster time. So
//! the allowance survives restarts and elections, and no reader of the record needs a clock.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::CLUSTER_PEERS_MAX;
use protocol_base::{PeerId, WallTime};
use serde::{Deserialize, Serialize};

use super::source::{Source, SourceError};
use super::{keys, table};

const HOUR_MS: u64 = 3_600_000;

/// How long a part-time member may be off: a weekend with a holiday on either side.
pub const ALLOWANCE_MS: u64 = 4 * 24 * HOUR_MS;

/// An absence of this length counts as a night.
const NIGHT_MS: u64 = 4 * HOUR_MS;
const WEEK_MS: u64 = 7 * 24 * HOUR_MS;
const NIGHTS_MAX: usize = 7;

/// The record of one member. The default describes a member that has always been online.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attendance {
    pub is_part_time: bool,
    pub is_offline: bool,
    /// Whether it is offline, and has used up the allowance of a part-time member.
    pub is_overdue: bool,
    /// When `is_offline` last changed.
    since: WallTime,
    /// The allowance that earlier absences have used.
    spent_ms: u64,
    /// When it returned from each night of the last week, oldest first.
    nights: Vec<WallTime>,
}

impl Attendance {
    /// Returns the record once the member has been seen online or offline at the cluster time `now`.
    #[must_use]
    pub fn after(&self, is_online: bool, now: WallTime) -> Self {
        let age = |time: WallTime| now.as_unix_millis().saturating_sub(time.as_unix_millis());
        let lasted_ms = age(self.since);
        let mut next = Self { is_offline: !is_online, ..self.clone() };
        if next.is_offline != self.is_offline {
            next.since = now;
        }
        if !self.is_offline && lasted_ms >= HOUR_MS {
            next.spent_ms = 0;
        } else if self.is_offline && is_online {
            next.spent_ms = self.spent_ms.saturating_add(lasted_ms);
            next.nights.extend((lasted_ms >= NIGHT_MS).then_some(now));
        }
        next.nights.retain(|returned| age(*returned) < WEEK_MS);
        next.nights.drain(..next.nights.len().saturating_sub(NIGHTS_MAX));
        next.is_overdue =
            next.is_offline && next.spent_ms.saturating_add(age(next.since)) >= ALLOWANCE_MS;
        next
    }

    /// Returns whether the member may be off now without any consequence.
    #[must_use]
    pub const fn is_excused(&self) -> bool {
        self.is_part_time && !self.is_overdue
    }

    /// Returns how often in the last week the member came back from a night or a longer absence.
    #[must_use]
    pub const fn nights_off(&self) -> usize {
        self.nights.len()
    }
}

/// Returns the record of a member. Cost: one read.
pub fn of(source: &dyn Source, peer: PeerId) -> Result<Attendance, SourceError> {
    let row: Option<(PeerId, Attendance)> = table::get(source, &keys::attendance(peer))?;
    Ok(row.map(|(_, record)| record).unwrap_or_default())
}

/// Returns the record of each member that has one.
pub fn all(source: &dyn Source) -> Result<BTreeMap<PeerId, Attendance>, SourceError> {
    let rows: Vec<(PeerId, Attendance)> =
        table::values(source, keys::ATTENDANCE, None, CLUSTER_PEERS_MAX)?;
    Ok(rows.into_iter().collect())
}

/// Returns the part-time members. Cost: one row for each member that has been off.
pub fn part_time(source: &dyn Source) -> Result<BTreeSet<PeerId>, SourceError> {
    Ok(all(source)?.into_iter().filter(|(_, it)| it.is_part_time).map(|(peer, _)| peer).collect())
}

#[cfg(test)]
mod tests {
    use super::{Attendance, HOUR_MS, WallTime};

    /// Replays periods that are alternately offline and online, given in minutes.
    fn after(periods: &[u64]) -> Attendance {
        let mut now = WallTime::from_unix_millis(1_000_000 * HOUR_MS);
        let mut record = Attendance::default();
        for (minutes, is_online) in periods.iter().zip([false, true].into_iter().cycle()) {
            record = record.after(is_online, now);
            now = now.after_millis(minutes * 60_000);
            record = record.after(is_online, now);
        }
        record
    }

    const DAY: u64 = 24 * 60;

    #[test]
    fn an_hour_online_restores_the_whole_allowance() {
        for (periods, is_overdue) in [
            (&[4 * DAY - 1][..], false),
            (&[4 * DAY], true),
            (&[4 * DAY, 1], false),
            (&[3 * DAY, 59, DAY], true),
            (&[3 * DAY, 59, DAY - 1], false),
            (&[9 * DAY, 60, 4 * DAY - 1], false),
        ] {
            assert_eq!(after(periods).is_overdue, is_overdue, "{periods:?}");
        }
    }

    #[test]
    fn nights_count_for_a_week() {
        assert_eq!(after(&[14 * 60, 10 * 60].repeat(5)).nights_off(), 5);
        assert_eq!(after(&[5 * 60, 60].repeat(40)).nights_off(), 7);
        assert_eq!(after(&[30, DAY].repeat(5)).nights_off(), 0);
        assert_eq!(after(&[14 * 60, 7 * DAY]).nights_off(), 0);
    }

    #[test]
    fn a_steady_member_needs_no_command() {
        let now = WallTime::from_unix_millis(2_000_000 * HOUR_MS);
        assert_eq!(Attendance::default().after(true, now), Attendance::default());
    }
}
