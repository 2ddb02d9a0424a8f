//! The latest records of all buckets, within a memory budget.

use std::collections::{BTreeSet, VecDeque};

use super::record::Record;
use super::reset::Reset;
use crate::metadata::command::RequestId;
use crate::metadata::name::{BucketName, ObjectKey};

/// Memory per record besides its names: its slot, as much spare capacity, and two allocations.
const RECORD_OVERHEAD_BYTES: u64 = 160;

/// Identifies the last recorded command before a position.
///
/// A cluster whose only copy of the log was rolled back uses the same indexes again. The mark tells
/// the two histories apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) index: u64,
    /// Derived from the request id. Zero means that the command is unknown but precedes `index`.
    pub(super) tag: u32,
}

impl Mark {
    pub(super) fn of(index: u64, request: RequestId) -> Self {
        Self { index, tag: crc32c::crc32c(&request.0).max(1) }
    }

    /// Returns whether both can describe the same position in one history.
    fn agrees_with(self, other: Self) -> bool {
        match (self.tag, other.tag) {
            (0, 0) => true,
            (0, _) => other.index < self.index,
            (_, 0) => self.index < other.index,
            _ => self == other,
        }
    }
}

/// A point between two log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The index of the entry that follows it.
    pub(super) next: u64,
    pub(super) last: Mark,
}

/// The keys that changed between two positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// Each key once, in the order of its last change.
    pub keys: Vec<ObjectKey>,
    pub end: Position,
    /// Whether the limit ended the page before another matching change.
    pub has_more: bool,
}

/// Holds every record from `start` up to the applied index, in log order.
#[derive(Debug)]
pub struct Ring {
    records: VecDeque<Record>,
    bytes: u64,
    bytes_max: u64,
    start: Position,
    /// Why there is nothing before `start`.
    gap: Reset,
    applied: u64,
}

impl Ring {
    /// The default memory budget.
    pub const BYTES_DEFAULT: u64 = 16 << 20;

    /// Returns the ring of a peer that starts with `applied` entries applied.
    #[must_use]
    pub const fn new(applied: u64) -> Self {
        Self {
            records: VecDeque::new(),
            bytes: 0,
            bytes_max: Self::BYTES_DEFAULT,
            start: Position { next: applied, last: Mark { index: applied, tag: 0 } },
            gap: Reset::PeerRestarted,
            applied,
        }
    }

    /// Sets the memory budget.
    pub fn resize(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
        self.evict();
    }

    /// Adds the records of the entries that bring the applied count to `applied`.
    pub fn append(&mut self, records: Vec<Record>, applied: u64) {
        for record in records {
            self.bytes += bytes_of(&record);
            self.records.push_back(record);
            self.evict();
        }
        self.applied = applied;
    }

    /// Starts over after a snapshot has replaced the state.
    pub fn skip_to(&mut self, applied: u64) {
        *self =
            Self { bytes_max: self.bytes_max, gap: Reset::SnapshotInstalled, ..Self::new(applied) };
    }

    fn evict(&mut self) {
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.records.pop_front()
        {
            self.bytes -= bytes_of(&oldest);
            self.start = Position { next: oldest.mark.index + 1, last: oldest.mark };
            self.gap = Reset::Expired;
        }
    }

    /// Returns the position after the last applied entry.
    #[must_use]
    pub fn head(&self) -> Position {
        self.position(self.applied, self.records.len())
    }

    /// Returns the position before entry `next`, which `count` of the records precede.
    fn position(&self, next: u64, count: usize) -> Position {
        let last = count.checked_sub(1).map_or(self.start.last, |at| self.records[at].mark);
        Position { next, last }
    }

    /// Returns the keys under `prefix` that changed after `from`. A page ends after `limit` changes,
    /// but never within a command.
    ///
    /// # Errors
    /// [`Reset`] if the ring does not cover `from`, or the bucket was removed since.
    pub fn read(
        &self,
        from: Position,
        bucket: &BucketName,
        prefix: &str,
        limit: usize,
    ) -> Result<Page, Reset> {
        if from.next < self.start.next {
            return Err(self.gap);
        }
        let first = self.records.partition_point(|record| record.mark.index < from.next);
        if from.next > self.applied || !from.last.agrees_with(self.position(from.next, first).last)
        {
            return Err(Reset::HistoryDiverged);
        }
        let mut changed = Vec::new();
        let mut last_index = None;
        let mut cut = None;
        for record in self.records.range(first..).filter(|record| record.bucket == *bucket) {
            // This continues past a full page, so that the next owner of the bucket's name cannot
            // read the old keys.
            let key = record.key.as_ref().ok_or(Reset::BucketReplaced)?;
            if cut.is_some() || !key.as_str().starts_with(prefix) {
                continue;
            }
            if changed.len() >= limit && last_index != Some(record.mark.index) {
                cut = Some(record.mark.index);
            } else {
                changed.push(key);
                last_index = Some(record.mark.index);
            }
        }
        let mut seen = BTreeSet::new();
        let mut keys: Vec<ObjectKey> =
            changed.into_iter().rev().filter(|key| seen.insert(*key)).cloned().collect();
        keys.reverse();
        let end = cut.map_or_else(
            || self.head(),
            |next| self.position(next, self.records.partition_point(|it| it.mark.index < next)),
        );
        Ok(Page { keys, end, has_more: cut.is_some() })
    }
}

fn bytes_of(record: &Record) -> u64 {
    let key_bytes = record.key.as_ref().map_or(0, |key| key.as_str().len());
    RECORD_OVERHEAD_BYTES + (record.bucket.as_str().len() + key_bytes) as u64
}

#[cfg(test)]
mod tests;
