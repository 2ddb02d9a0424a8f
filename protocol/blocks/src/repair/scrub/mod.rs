//! Schedules the scrub, which rereads every stored block to detect corruption.
//!
//! A pass is divided into *slots* of at most a day. Each slot ends with one *burst*, which reads until the pass has
//! covered the same share of the store as of its period. The disks can sleep in between. Slots follow the
//! calendar, so a peer that was switched off catches up when it starts.
//!
//! The caller reads and hashes the blocks, and yields to clients. A corrupt block leaves the inventory, so the next
//! comparison repairs it at the latest.

mod calendar;
mod saved;
#[cfg(test)]
mod tests;

use core::time::Duration;

use bytes::Bytes;
use protocol_base::limits::SCRUB_PASS;
use protocol_base::{Cid, Instant, WallTime};

use self::calendar::Calendar;
use self::saved::Pass;
use super::ScrubProgress;

/// The longest slot. Each burst wakes the disks, and also shows whether they still work.
const SLOT_MAX: Duration = Duration::from_secs(24 * 3600);

/// The fewest slots in a pass.
const SLOTS_MIN: u32 = 7;

/// How often a burst saves its position. A crash repeats at most this much work.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// The longest pause that a slow transfer causes, so that a suspended peer soon resumes its scrub.
const LINK_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Scrub rate settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubSettings {
    /// Target duration of one pass over all blocks.
    pub pass: Duration,
    /// The maximum rate, even if the pass is late.
    pub bytes_per_second_max: u64,
}

impl Default for ScrubSettings {
    fn default() -> Self {
        // The rate is above that of a hard disk, so that a burst is as short as the disk allows.
        Self { pass: SCRUB_PASS, bytes_per_second_max: 256 << 20 }
    }
}

/// How far a pass has come.
///
/// A pass first reads the segments in the order of their records. It then walks the index for all other blocks: the
/// small ones, the unreadable ones, and those from `record` on. New and moved records are always appended to the last
/// segment, so none can end up behind `record`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubPosition {
    /// The segment number and offset before which all records have been read.
    pub record: (u32, u64),
    pub stage: ScrubStage,
}

/// The two parts of a pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScrubStage {
    #[default]
    Segments,
    /// `after` is the last block that the walk has passed.
    Index { after: Option<Cid> },
}

/// What a pass has read so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubTotals {
    pub blocks: u64,
    pub bytes: u64,
    pub corrupt: u64,
}

/// One peer's scrub position and schedule.
#[derive(Clone, Debug)]
pub struct ScrubSchedule {
    settings: ScrubSettings,
    calendar: Calendar,
    pass: Pass,
    /// The start of the slot in which the last burst began, counted from the start of the pass.
    planned: Duration,
    /// The current burst ends once the pass has read this many bytes. `u64::MAX` finishes the pass.
    goal_bytes: u64,
    /// When to return the next checkpoint, if anything is unsaved.
    save_at: Option<Instant>,
}

impl ScrubSchedule {
    /// Resumes from a [checkpoint](Self::checkpoint). Empty or invalid bytes start a new pass, since losing the
    /// position is harmless.
    #[must_use]
    pub fn resume(now: Instant, wall: WallTime, settings: ScrubSettings, saved: &[u8]) -> Self {
        let (pass, date) = saved::decode(saved).unwrap_or_default();
        let mut schedule = Self {
            settings,
            calendar: Calendar::new(now, date.unwrap_or(wall)),
            pass,
            planned: Duration::ZERO,
            goal_bytes: 0,
            save_at: Some(now),
        };
        // A clock without a battery cannot tell how long the peer was off. Assume a slot, or a peer that never runs
        // for that long would never scrub.
        let unknown_time = date.filter(|date| wall < *date).map(|_| schedule.slot());
        schedule.pass.elapsed += schedule.calendar.skip(unknown_time.unwrap_or_default());
        schedule
    }

    /// Follows the clocks, and returns whether a burst begins. `held_bytes` is the size of the store.
    pub fn tick(&mut self, now: Instant, wall: WallTime, held_bytes: u64) -> bool {
        let step = self.calendar.advance(now, wall);
        self.pass.elapsed = self.pass.elapsed.saturating_add(step.elapsed);
        if step.was_set_back {
            self.save_at = Some(now);
        }
        let slot_start = self.pass.elapsed - self.time_in_slot();
        if slot_start <= self.planned {
            return false;
        }
        self.planned = slot_start;
        let period = self.settings.pass;
        let goal_bytes = if slot_start + self.slot() > period {
            u64::MAX
        } else {
            let share = u128::from(held_bytes) * slot_start.as_millis() / period.as_millis();
            u64::try_from(share).unwrap_or(u64::MAX)
        };
        self.goal_bytes = self.goal_bytes.max(goal_bytes);
        true
    }

    /// Starts a new pass as one burst. After a restart, it continues on the normal schedule.
    pub fn hurry(&mut self, now: Instant) {
        (self.pass, self.planned) = (Pass::default(), Duration::ZERO);
        self.goal_bytes = u64::MAX;
        self.save_at = Some(now);
    }

    #[must_use]
    pub const fn position(&self) -> ScrubPosition {
        self.pass.position
    }

    /// Returns the bytes that the current burst has yet to read, or 0 between bursts.
    #[must_use]
    pub const fn due_bytes(&self) -> u64 {
        self.goal_bytes.saturating_sub(self.pass.totals.bytes)
    }

    #[must_use]
    pub fn until_next_burst(&self) -> Duration {
        self.slot() - self.time_in_slot()
    }

    /// Counts a block of `bytes` on disk, and moves to the position after it.
    pub fn read(&mut self, now: Instant, next: ScrubPosition, bytes: u64, is_corrupt: bool) {
        let totals = &mut self.pass.totals;
        totals.blocks = totals.blocks.saturating_add(1);
        totals.bytes = totals.bytes.saturating_add(bytes);
        totals.corrupt = totals.corrupt.saturating_add(is_corrupt.into());
        self.move_to(now, next);
    }

    /// Moves past rows of the index that need no read.
    pub fn move_to(&mut self, now: Instant, next: ScrubPosition) {
        self.pass.position = next;
        self.save_at.get_or_insert(now.after(CHECKPOINT_INTERVAL));
    }

    /// Ends the pass after its last block, and returns its totals.
    ///
    /// The next pass counts from the start of the current slot, even if this one was early. It reaches each block as
    /// late as allowed, so waiting could leave a block unread for two periods.
    pub fn end_pass(&mut self, now: Instant) -> ScrubTotals {
        let totals = self.pass.totals;
        self.pass = Pass { elapsed: self.time_in_slot(), ..Pass::default() };
        (self.planned, self.goal_bytes) = (Duration::ZERO, 0);
        self.save_at = Some(now);
        totals
    }

    /// Returns the state to save, if that is due. The end of a burst is saved at once, while the disks are awake.
    pub fn checkpoint(&mut self, now: Instant) -> Option<Bytes> {
        let is_resting = self.due_bytes() == 0;
        self.save_at.take_if(|at| is_resting || *at <= now)?;
        Some(saved::encode(&self.pass, self.calendar.date()))
    }

    /// Returns the pause after a check that moved `bytes` over the network in `elapsed`.
    ///
    /// The maximum rate also limits those bytes. The pause is at least as long as the transfer took, which leaves half
    /// of a slower link to other traffic.
    #[must_use]
    pub fn pause_after_transfer(&self, bytes: u64, elapsed: Duration) -> Duration {
        time_of(bytes, self.settings.bytes_per_second_max).max(elapsed.min(LINK_PAUSE_MAX))
    }

    /// Returns the fields of the status that describe the current pass. Until its last burst, the rate is the average
    /// that ends it on time.
    #[must_use]
    pub fn progress(&self, held_bytes: u64, burst_bytes_per_second: u64) -> ScrubProgress {
        let read_bytes = self.pass.totals.bytes;
        let left_bytes = held_bytes.saturating_sub(read_bytes);
        let (left, rate_bytes_per_s) = if self.goal_bytes == u64::MAX {
            (time_of(left_bytes, burst_bytes_per_second), burst_bytes_per_second)
        } else if self.goal_bytes == 0 && read_bytes == 0 {
            (self.until_next_burst(), 0)
        } else {
            let left = self.settings.pass.saturating_sub(self.pass.elapsed);
            (left, left_bytes.div_ceil(left.as_secs().max(1)).max(1))
        };
        let done = u128::from(read_bytes) * 1_000_000 / u128::from(held_bytes.max(1));
        ScrubProgress {
            done_millionths: u32::try_from(done).unwrap_or(u32::MAX).min(999_999),
            left_ms: millis(left),
            rate_bytes_per_s,
            ..ScrubProgress::default()
        }
    }

    fn slot(&self) -> Duration {
        Duration::from_millis(millis((self.settings.pass / SLOTS_MIN).min(SLOT_MAX)).max(1))
    }

    fn time_in_slot(&self) -> Duration {
        Duration::from_millis(millis(self.pass.elapsed) % millis(self.slot()))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn time_of(bytes: u64, bytes_per_second: u64) -> Duration {
    let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_second.max(1));
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
