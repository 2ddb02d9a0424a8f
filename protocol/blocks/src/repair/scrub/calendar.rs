//! Measures time that includes shutdowns and suspensions, from a wall clock that may be wrong.
//!
//! The calendar advances with the monotonic clock, and jumps forward to the wall clock whenever that is ahead. A wrong
//! wall clock can therefore make a scrub early, but never later than uptime alone would.

use core::time::Duration;

use protocol_base::{Instant, WallTime};

use super::millis;

/// How long the wall clock must stay behind before the calendar is set back to it. A machine without a clock battery
/// boots in the past, and the correction by a time server must not count as years gone by.
const SET_BACK_AFTER: Duration = Duration::from_secs(3600);

/// A wall clock that is behind by no more than this counts as correct.
const LAG_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(super) struct Calendar {
    /// The date at `at`.
    date: WallTime,
    at: Instant,
    /// When the wall clock was last not behind.
    agreed_at: Instant,
}

pub(super) struct CalendarStep {
    /// Whole milliseconds.
    pub(super) elapsed: Duration,
    pub(super) was_set_back: bool,
}

impl Calendar {
    pub(super) const fn new(now: Instant, date: WallTime) -> Self {
        Self { date, at: now, agreed_at: now }
    }

    pub(super) const fn date(&self) -> WallTime {
        self.date
    }

    /// Counts `time` as passed, and returns it.
    pub(super) fn skip(&mut self, time: Duration) -> Duration {
        self.date = self.date.after_millis(millis(time));
        time
    }

    pub(super) fn advance(&mut self, now: Instant, wall: WallTime) -> CalendarStep {
        let uptime = Duration::from_millis(millis(now.since(self.at)));
        self.at = self.at.after(uptime);
        let elapsed = self.skip(uptime.max(wall.since(self.date)));
        let is_behind = self.date.since(wall) > LAG_MAX;
        let was_set_back = is_behind && now.since(self.agreed_at) >= SET_BACK_AFTER;
        if was_set_back {
            self.date = wall;
        }
        if was_set_back || !is_behind {
            self.agreed_at = now;
        }
        CalendarStep { elapsed, was_set_back }
    }
}
