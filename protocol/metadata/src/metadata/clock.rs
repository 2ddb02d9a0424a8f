//! Cluster time: the clock against which irreversible deadlines are measured.
//!
//! Wall clocks jump, so they only supply timestamps. From feature level 3 the leader adds a reading
//! of its monotonic clock to each command, and cluster time advances by the difference between two
//! readings from the same term. It therefore never runs backwards or faster than real time, and it
//! stands still while there is no leader.
//!
//! Cluster time starts at the wall time of the first reading, so that deadlines from earlier levels
//! keep their meaning. Until then, deadlines use the wall clock.

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::keys::{Key, table as letter};
use super::name::{BucketName, ObjectKey, ObjectName};
use super::source::{ApplyError, Source, SourceError};
use super::table;
use super::value::ObjectVersion;

/// Cluster time between checkpoints, and so the most by which a version's age is underestimated.
pub(super) const CHECKPOINT_INTERVAL_MS: u64 = 3_600_000;

/// A wall clock that leaves cluster time by more than this has jumped. Leaders' clocks differ by less.
pub(super) const JUMP_MS_MIN: u64 = 10_000;

/// The newest corrections that a search reads. A change needs a new feature level.
const CORRECTIONS_MAX: usize = 64;

/// The start of 2024. An earlier wall time comes from a machine whose clock was never set.
pub(super) const PLAUSIBLE_FROM: WallTime = WallTime::from_unix_millis(1_704_067_200_000);

/// A reading of the leader's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// A random number that identifies the leader's process, and so its clock.
    pub leader: u64,
    /// Its Raft term.
    pub term: u64,
    /// Milliseconds since an origin of its choice.
    pub millis: u64,
}

impl ClockReading {
    /// Returns the milliseconds since `earlier`, or `None` if that reading is from another clock.
    #[must_use]
    pub fn since(self, earlier: Self) -> Option<u64> {
        let is_same_clock = (self.leader, self.term) == (earlier.leader, earlier.term);
        is_same_clock.then(|| self.millis.saturating_sub(earlier.millis))
    }
}

/// The replicated state of cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterClock {
    /// Cluster time at the last command.
    pub now: WallTime,
    /// The last reading, unless a command without one followed it.
    pub reading: Option<ClockReading>,
    /// The log index of the last command that did more than advance the clock.
    pub last_change: u64,
    /// The log index of the first reading.
    pub(super) started: u64,
    /// The log index and cluster time of the last checkpoint.
    pub(super) checkpoint: (u64, WallTime),
}

/// Both clocks at one log index. Version numbers and upload ids are log indexes, so these rows give
/// their age without a row for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) wall: WallTime,
    pub(super) cluster: WallTime,
}

impl Checkpoint {
    /// Converts a date to the cluster time that is equally far ahead.
    pub(super) const fn deadline(self, date: WallTime) -> WallTime {
        self.cluster.after_millis(date.as_unix_millis().saturating_sub(self.wall.as_unix_millis()))
    }
}

/// The times of a version that its record and the checkpoints cannot supply. Most versions have no such row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct VersionTimes {
    /// The cluster time from which lifecycle rules count the version's age. If `None`, the age counts from the command
    /// whose log index is the version number.
    pub(super) written: Option<WallTime>,
    /// The cluster time at which the version's retention period ends.
    pub(super) retained_until: Option<WallTime>,
    /// The wall time at which the file was saved, if a move wrote this version. Rows from below
    /// feature level 7 end before this field, so it is encoded only if it has a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) saved: Option<WallTime>,
}

impl VersionTimes {
    pub(super) fn of(
        source: &dyn Source,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<Self, ApplyError> {
        let key = times_key(bucket, key, version);
        let Some(row) = source.get(&key)? else { return Ok(Self::default()) };
        let mut reader = table::RowReader::new(&key, &row)?;
        let (written, retained_until) = reader.take()?;
        let saved = if reader.remaining() > 0 { reader.take()? } else { None };
        Ok(Self { written, retained_until, saved })
    }
}

/// Returns when a version was saved. Unlike its modification time, this survives a move from
/// feature level 7. Cost: one read.
pub fn saved_at(
    source: &dyn Source,
    name: &ObjectName,
    version: &ObjectVersion,
) -> Result<WallTime, SourceError> {
    let times = VersionTimes::of(source, &name.bucket, &name.key, version.version)?;
    Ok(times.saved.unwrap_or(version.modified))
}

pub(super) fn clock_key() -> Vec<u8> {
    Key::of(letter::CLOCK).bytes(b"c").end()
}

pub(super) fn checkpoints() -> Key {
    Key::of(letter::CLOCK).bytes(b"t")
}

pub(super) fn checkpoint_key(index: u64) -> Vec<u8> {
    checkpoints().number(index).end()
}

fn corrections() -> Key {
    Key::of(letter::CLOCK).bytes(b"b")
}

/// The wall clock went back after the command at `index`. The value is the time of that command by
/// the corrected clock. From feature level 8.
pub(super) fn correction_key(index: u64) -> Vec<u8> {
    corrections().number(!index).end()
}

/// Returns the log index of the last correction of the wall clock up to `time`, or else zero.
pub(super) fn corrected_by(source: &dyn Source, time: WallTime) -> Result<u64, ApplyError> {
    for (row, value) in table::rows(source, &corrections().end(), None, CORRECTIONS_MAX)? {
        if table::value::<WallTime>(&row, &value)? <= time {
            return Ok(!table::number_in(&row)?);
        }
    }
    Ok(0)
}

pub(super) fn times_key(bucket: &BucketName, key: &ObjectKey, version: u64) -> Vec<u8> {
    let table = Key::of(letter::CLOCK).bytes(b"v");
    table.terminated(bucket.as_str()).terminated(key.as_str()).number(version).end()
}

/// Returns cluster time, or `None` before the first reading.
pub fn cluster_clock(source: &dyn Source) -> Result<Option<ClusterClock>, SourceError> {
    Ok(table::get(source, &clock_key())?)
}

impl ClusterClock {
    fn checkpoint_from(
        &self,
        source: &dyn Source,
        index: u64,
    ) -> Result<Option<Checkpoint>, ApplyError> {
        if index > self.checkpoint.0 {
            return Ok(None);
        }
        Ok(table::values(source, &checkpoints().end(), Some(&checkpoint_key(index)), 1)?.pop())
    }

    /// Returns a cluster time no earlier than the command at `index`, whose timestamp is `stamp`.
    pub(super) fn time_of(
        &self,
        source: &dyn Source,
        index: u64,
        stamp: WallTime,
    ) -> Result<WallTime, ApplyError> {
        if index < self.started {
            return Ok(stamp);
        }
        Ok(self.checkpoint_from(source, index)?.map_or(self.now, |checkpoint| checkpoint.cluster))
    }

    /// Returns the cluster time from which a version's lifecycle age counts.
    pub(super) fn written(
        &self,
        source: &dyn Source,
        name: &ObjectName,
        version: &ObjectVersion,
    ) -> Result<WallTime, ApplyError> {
        match VersionTimes::of(source, &name.bucket, &name.key, version.version)?.written {
            Some(written) => Ok(written),
            None => self.time_of(source, version.version, version.modified),
        }
    }

    /// Returns whether a date has arrived that the command at `index` set. That command must have
    /// written a checkpoint.
    pub(super) fn has_reached(
        &self,
        source: &dyn Source,
        index: u64,
        date: WallTime,
    ) -> Result<bool, ApplyError> {
        if index < self.started {
            return Ok(self.now >= date);
        }
        let set = self.checkpoint_from(source, index)?;
        Ok(set.is_some_and(|set| self.now >= set.deadline(date)))
    }
}
