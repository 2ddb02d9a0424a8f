//! Advances cluster time, and keeps the cluster times of versions.

use protocol_base::WallTime;

use super::{Step, Stop};
use crate::metadata::clock::{
    CHECKPOINT_INTERVAL_MS, Checkpoint, ClockReading, ClusterClock, JUMP_MS_MIN, PLAUSIBLE_FROM,
    VersionTimes, checkpoint_key, clock_key, correction_key, times_key,
};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::query;
use crate::metadata::s3::Retention;
use crate::metadata::source::ApplyError;
use crate::metadata::value::ObjectVersion;

impl Step<'_> {
    /// Advances cluster time to a command's reading, whether or not the command then succeeds.
    pub(crate) fn advance_clock(
        &mut self,
        reading: Option<ClockReading>,
        op: &Op,
    ) -> Result<(), ApplyError> {
        let Some(mut clock) = self.get::<ClusterClock>(&clock_key())? else {
            if reading.is_none() {
                return Ok(());
            }
            let now = self.at;
            let index = self.index;
            let checkpoint = (index, now);
            self.clock =
                Some(ClusterClock { now, reading, last_change: index, started: index, checkpoint });
            return self.write_checkpoint();
        };
        let previous = clock.now;
        match reading.zip(clock.reading).and_then(|(new, old)| new.since(old)) {
            // Concurrent proposals can reach the log out of order. The later reading stays.
            Some(0) => {}
            Some(elapsed) => {
                (clock.now, clock.reading) = (clock.now.after_millis(elapsed), reading)
            }
            None => clock.reading = reading,
        }
        if self.at < PLAUSIBLE_FROM {
            self.at = self.at.max(clock.now);
        }
        if !matches!(op, Op::Purge { entries } if entries.is_empty()) {
            clock.last_change = self.index;
        }
        self.clock = Some(clock);
        let (index, time) = clock.checkpoint;
        if self.note_jump(clock, previous)?
            || (clock.last_change > index && clock.now >= time.after_millis(CHECKPOINT_INTERVAL_MS))
        {
            return self.write_checkpoint();
        }
        self.set(clock_key(), &clock)
    }

    /// Returns whether the wall clock has jumped since the last checkpoint, and records a jump to before the
    /// preceding command, whose cluster time is `previous`.
    fn note_jump(&mut self, clock: ClusterClock, previous: WallTime) -> Result<bool, ApplyError> {
        let last = self.get::<Checkpoint>(&checkpoint_key(clock.checkpoint.0))?;
        let Some(Checkpoint { wall, cluster }) = last else { return Ok(false) };
        let since =
            |earlier: WallTime| clock.now.as_unix_millis().saturating_sub(earlier.as_unix_millis());
        let expected = wall.after_millis(since(cluster)).as_unix_millis();
        let at = self.at.as_unix_millis();
        if at.abs_diff(expected) <= JUMP_MS_MIN || query::level(&self.draft)? < feature::REWIND {
            return Ok(false);
        }
        if at.saturating_add(JUMP_MS_MIN) < expected.saturating_sub(since(previous)) {
            let corrected = WallTime::from_unix_millis(at.saturating_sub(since(previous)));
            self.set(correction_key(self.index - 1), &corrected)?;
        }
        Ok(true)
    }

    /// Records both clocks at this command.
    pub(crate) fn write_checkpoint(&mut self) -> Result<(), ApplyError> {
        let Some(mut clock) = self.clock else { return Ok(()) };
        clock.checkpoint = (self.index, clock.now);
        self.clock = Some(clock);
        self.set(checkpoint_key(self.index), &Checkpoint { wall: self.at, cluster: clock.now })?;
        self.set(clock_key(), &clock)
    }

    /// Returns the time that deadlines are measured against.
    pub(crate) fn cluster_time(&self) -> WallTime {
        self.clock.map_or(self.at, |clock| clock.now)
    }

    /// Converts a date to the cluster time that is equally far ahead.
    pub(crate) fn deadline(&self, date: WallTime) -> WallTime {
        self.clock
            .map_or(date, |clock| Checkpoint { wall: self.at, cluster: clock.now }.deadline(date))
    }

    pub(crate) fn times(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<VersionTimes, Stop> {
        if self.clock.is_none() {
            return Ok(VersionTimes::default());
        }
        Ok(VersionTimes::of(&self.draft, bucket, key, version)?)
    }

    /// Stores a version's times. The default removes the row.
    pub(crate) fn set_times(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        times: VersionTimes,
    ) -> Result<(), Stop> {
        if self.clock.is_none() {
            return Ok(());
        }
        let row = times_key(bucket, key, version);
        if times != VersionTimes::default() {
            self.set(row, &times)?;
        } else if self.draft_has(&row)? {
            self.delete(row);
        }
        Ok(())
    }

    /// Gives the times of `old` to the version that takes its place. Its age restarts only if its
    /// modification time does.
    pub(crate) fn inherit_times(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        old: &ObjectVersion,
        new: &ObjectVersion,
    ) -> Result<(), Stop> {
        let Some(clock) = self.clock else { return Ok(()) };
        let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
        let mut times = self.times(bucket, key, old.version)?;
        if old.modified == new.modified {
            times.written = Some(clock.written(&self.draft, &name, old)?);
        } else {
            (times.written, times.saved) = (None, None);
        }
        self.set_times(bucket, key, new.version, times)
    }

    /// Starts a version's retention period. `kept` is an earlier period that it must not shorten.
    pub(crate) fn start_retention(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        retention: Option<Retention>,
        kept: Option<Retention>,
    ) -> Result<(), Stop> {
        let times = self.times(bucket, key, version)?;
        let kept = kept.map(|kept| times.retained_until.unwrap_or(kept.until));
        let retained_until = retention.map(|retention| self.deadline(retention.until)).max(kept);
        self.set_times(bucket, key, version, VersionTimes { retained_until, ..times })
    }

    /// Returns whether a version's retention period is in force. It ends only once its date has
    /// passed on the wall clock and its length has elapsed in cluster time.
    pub(crate) fn is_retained(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        retention: Option<Retention>,
        bypass: bool,
    ) -> Result<bool, Stop> {
        let Some(retention) = retention else { return Ok(false) };
        let until = self.times(bucket, key, version)?.retained_until.unwrap_or(retention.until);
        let measured = Retention { until, ..retention };
        Ok(retention.binds(self.at, bypass) || measured.binds(self.cluster_time(), bypass))
    }
}
