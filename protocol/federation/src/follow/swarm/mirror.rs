//! What a peer knows of another mirror, and when it asks or believes that mirror.

use core::time::Duration;

use protocol_base::Instant;

use super::{Attempt, TURN};
use crate::follow::mirror_message::{ADDRESSES_MAX, FileState};

/// The pause between questions: about new blocks, to a mirror that is fetching the same files, and otherwise.
const NEW_INTERVAL: Duration = Duration::from_millis(50);
const FETCHING_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// After its n-th failure in a row, a mirror is left alone for 2^n seconds.
const FAILURES_MAX: u32 = 9;
/// A stall costs the reader seconds, so it counts as several failures.
const STALL_FAILURES: u32 = 4;
const CORRUPT_PAUSE: Duration = Duration::from_secs(3_600);
/// How long a mirror's claims are ignored after one of them came to nothing.
const DOUBT_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Mirror {
    pub(super) addresses: Vec<String>,
    /// The ids of the blocks of each file in the question that it has yet to answer.
    asked: Option<Vec<Vec<u64>>>,
    asked_at: Option<Instant>,
    /// The highest id of a block that it has answered about.
    answered: u64,
    /// Whether it is fetching, and whether it is fetching or has, one of the files of its last answer.
    pub(super) is_fetching: bool,
    pub(super) has_any: bool,
    pub(super) deliveries: usize,
    pub(super) failures: u32,
    paused_until: Instant,
    doubted_until: Instant,
}

impl Mirror {
    pub(super) fn add_address(&mut self, address: String) {
        if !self.addresses.contains(&address) {
            self.addresses.truncate(ADDRESSES_MAX - 1);
            self.addresses.push(address);
        }
    }

    pub(super) fn is_usable(&self, now: Instant) -> bool {
        now >= self.paused_until
    }

    pub(super) fn is_believed(&self, now: Instant) -> bool {
        self.is_usable(now) && now >= self.doubted_until
    }

    /// Ids are free to create, so a stranger never displaces a mirror that delivers.
    pub(super) const fn is_replaceable(&self) -> bool {
        self.asked.is_none() && (self.failures > 0 || (self.deliveries == 0 && !self.has_any))
    }

    /// Returns whether its first answer about a block is worth waiting for.
    pub(super) fn is_awaited(&self, id: u64, now: Instant) -> bool {
        let is_late = self.asked.is_some() && self.asked_at.is_some_and(|at| now.since(at) >= TURN);
        self.answered < id && self.failures == 0 && !is_late
    }

    pub(super) fn is_due(&self, newest: u64, now: Instant) -> bool {
        let interval = match (self.answered < newest, self.is_fetching) {
            (true, _) => NEW_INTERVAL,
            (false, true) => FETCHING_INTERVAL,
            (false, false) => IDLE_INTERVAL,
        };
        self.asked.is_none()
            && self.is_usable(now)
            && self.asked_at.is_none_or(|at| now.since(at) >= interval)
    }

    pub(super) fn ask(&mut self, ids: Vec<Vec<u64>>, now: Instant) {
        (self.asked, self.asked_at) = (Some(ids), Some(now));
    }

    /// Pairs the files of the open question with their states.
    pub(super) fn take_answer(
        &mut self,
        answer: Option<Vec<FileState>>,
        now: Instant,
    ) -> Vec<(Vec<u64>, FileState)> {
        let asked = self.asked.take().unwrap_or_default();
        let files = answer.filter(|it| it.len() == asked.len()).unwrap_or_else(|| {
            self.fail(1, now);
            vec![FileState::Missing; asked.len()]
        });
        self.answered = asked.iter().flatten().copied().fold(self.answered, u64::max);
        self.is_fetching = files.iter().any(|it| matches!(it, FileState::Partial(_)));
        self.has_any = files.iter().any(|it| *it != FileState::Missing);
        asked.into_iter().zip(files).collect()
    }

    pub(super) fn record(&mut self, end: Attempt, now: Instant) {
        match end {
            Attempt::Verified => (self.deliveries, self.failures) = (self.deliveries + 1, 0),
            Attempt::Failed => self.fail(1, now),
            Attempt::Corrupt => {
                self.fail(FAILURES_MAX, now);
                self.paused_until = now.after(CORRUPT_PAUSE);
            }
        }
    }

    pub(super) fn stall(&mut self, now: Instant) {
        self.fail(STALL_FAILURES, now);
    }

    pub(super) fn doubt(&mut self, now: Instant) {
        self.doubted_until = now.after(DOUBT_TIME);
    }

    /// The requests that were in flight together fail as one.
    fn fail(&mut self, weight: u32, now: Instant) {
        if self.is_usable(now) {
            self.failures = (self.failures + weight).min(FAILURES_MAX);
            self.paused_until = now.after(Duration::from_secs(1 << self.failures));
            self.deliveries = 0;
        }
    }
}
