//! Decides which blocks to hash together in [vector lanes](crate::sha256), and when to wait for more.
//!
//! A pass costs the same however many lanes it fills. The queue therefore waits briefly for blocks that transfers have
//! announced. It never delays a lone transfer, which gains more from an early start.

use core::time::Duration;
use std::collections::VecDeque;

use crate::Instant;
use crate::sha256::{PASS_COST, fills_lanes};

/// Older announcements are forgotten, which costs only speed.
const ANNOUNCED_MAX: usize = 64;

/// What a hashing thread does next.
#[derive(Debug, PartialEq, Eq)]
pub enum LaneStep<B> {
    Hash(Vec<B>),
    /// Ask again when a block arrives, or at this time.
    Wait(Option<Instant>),
}

#[derive(Debug)]
struct Waiting<T, B> {
    transfer: Option<T>,
    since: Instant,
    bytes_len: usize,
    block: B,
}

/// Blocks `B` of transfers `T`. Each caller waits for its own blocks, which bounds the queue.
#[derive(Debug)]
pub struct LaneQueue<T, B> {
    lanes: usize,
    wait_max: Duration,
    waiting: VecDeque<Waiting<T, B>>,
    /// The transfer and expiry of each block on its way, oldest first.
    announced: VecDeque<(T, Instant)>,
}

impl<T: Copy + PartialEq, B> LaneQueue<T, B> {
    /// `wait_max` is the longest that a block waits for others.
    #[must_use]
    pub const fn new(lanes: usize, wait_max: Duration) -> Self {
        Self { lanes, wait_max, waiting: VecDeque::new(), announced: VecDeque::new() }
    }

    /// Records that one more block of `transfer` is on its way.
    pub fn announce(&mut self, now: Instant, transfer: T) {
        if self.announced.len() == ANNOUNCED_MAX {
            self.announced.pop_front();
        }
        // A block that takes longer is on a slow link, or may never arrive.
        self.announced.push_back((transfer, now.after(2 * self.wait_max)));
    }

    /// Ends the oldest announcement of `transfer`.
    pub fn withdraw(&mut self, transfer: T) {
        if let Some(position) = self.announced.iter().position(|(other, _)| *other == transfer) {
            self.announced.remove(position);
        }
    }

    /// Adds a block. One without a transfer never waits.
    pub fn push(&mut self, now: Instant, transfer: Option<T>, bytes_len: usize, block: B) {
        if let Some(transfer) = transfer {
            self.withdraw(transfer);
        }
        self.waiting.push_back(Waiting { transfer, since: now, bytes_len, block });
    }

    /// Drops the blocks whose digests nobody wants any more.
    pub fn retain(&mut self, is_wanted: impl Fn(&B) -> bool) {
        self.waiting.retain(|waiting| is_wanted(&waiting.block));
    }

    pub fn step(&mut self, now: Instant) -> LaneStep<B> {
        let wait_end = self.wait_end().filter(|end| now < *end);
        if self.waiting.is_empty() || wait_end.is_some() {
            return LaneStep::Wait(wait_end);
        }
        let most = self.waiting.len().min(self.lanes);
        let lengths = self.waiting.iter().take(most).map(|waiting| waiting.bytes_len);
        // More blocks may arrive while a single one is hashed.
        let count = if fills_lanes(lengths) { most } else { 1 };
        LaneStep::Hash(self.waiting.drain(..count).map(|waiting| waiting.block).collect())
    }

    /// Returns until when the oldest block waits for others, if it does.
    fn wait_end(&self) -> Option<Instant> {
        let oldest = self.waiting.front()?;
        let (_, last_expiry) = self.announced.back()?;
        let announced = self.announced.iter().filter(|(_, expiry)| *expiry > oldest.since);
        let waiting = self.waiting.iter().map(|waiting| waiting.transfer);
        let mut transfers = waiting.chain(announced.map(|(transfer, _)| Some(*transfer)));
        let is_worth_waiting = self.waiting.len() < self.lanes
            && self.waiting.iter().all(|waiting| waiting.transfer.is_some())
            && transfers.clone().count() >= PASS_COST
            && transfers.any(|transfer| transfer != oldest.transfer);
        is_worth_waiting.then(|| oldest.since.after(self.wait_max).min(*last_expiry))
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, LaneQueue, LaneStep};

    /// Returns when each pass starts and how many blocks it has, for one event per millisecond. A capital announces a
    /// block of a transfer, its lower case delivers it, and `?` delivers a block without a transfer.
    fn passes(events: &str) -> Vec<(u64, usize)> {
        let mut queue = LaneQueue::new(4, Duration::from_millis(5));
        let mut passes = Vec::new();
        for (millis, event) in (0..30).zip(events.chars().chain(core::iter::repeat('.'))) {
            let now = Instant::from_millis(millis);
            match event {
                '.' => {}
                'A'..='Z' => queue.announce(now, event.to_ascii_lowercase()),
                _ => queue.push(now, Some(event).filter(|it| *it != '?'), 100, ()),
            }
            while let LaneStep::Hash(blocks) = queue.step(now) {
                passes.push((millis, blocks.len()));
            }
        }
        passes
    }

    #[test]
    fn blocks_wait_briefly_and_only_for_announced_blocks_of_several_transfers() {
        for (rule, events, expected) in [
            ("nothing is announced", "ab", &[(0, 1), (1, 1)][..]),
            ("a lone transfer", "AAAaaa", &[(3, 1), (4, 1), (5, 1)]),
            ("too few for a pass", "ABab", &[(2, 1), (3, 1)]),
            ("the last announced block ends the wait", "ABCabc", &[(5, 3)]),
            ("full lanes end the wait", "AABBBaabb", &[(8, 4)]),
            ("a block without a transfer ends the wait", "ABCab?", &[(5, 3)]),
            ("the announcements expire", "BC.....a", &[(11, 1)]),
            ("expired announcements do not count", "BC.........Aa", &[(12, 1)]),
            ("new announcements cannot prolong a wait", "BCa.D.E.F", &[(7, 1)]),
        ] {
            assert_eq!(passes(events), expected, "{rule}");
        }
    }
}
