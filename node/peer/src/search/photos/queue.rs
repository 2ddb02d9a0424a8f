//! The requests and results that pass between the name indexer and the date reader.

use std::collections::VecDeque;
use std::mem;
use std::num::NonZeroUsize;

use lru::LruCache;
use node_services::index::EmbeddedDate;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::Cid;
use protocol_metadata::metadata::ObjectName;
use tokio::sync::Notify;

/// Recently indexed files that are read ahead of the backlog. A scan of the index finds the rest.
const RECENT_MAX: usize = 256;

/// The results that may wait for the indexer. The reader then pauses, as it must on a full disk.
const UNINDEXED_MAX: usize = 1_024;

/// The results that are kept: those that the indexer is writing, and those that wait for it.
const RESULTS_MAX: NonZeroUsize = NonZeroUsize::MIN.saturating_add(4 * UNINDEXED_MAX);

#[derive(Debug)]
pub(in crate::search) struct DateQueue {
    state: Mutex<DateQueueState>,
    /// Signalled when the reader may have more to do.
    pub(super) changed: Notify,
}

#[derive(Debug)]
struct DateQueueState {
    recent: VecDeque<ObjectName>,
    results: LruCache<Cid, EmbeddedDate>,
    unindexed: usize,
    /// Whether the next commit may have pending files that are not in `recent`.
    scans_after_commit: bool,
    is_scan_due: bool,
}

impl Default for DateQueue {
    fn default() -> Self {
        let state = DateQueueState {
            recent: VecDeque::new(),
            results: LruCache::sparse(RESULTS_MAX),
            unindexed: 0,
            scans_after_commit: true,
            is_scan_due: false,
        };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }
}

impl DateQueue {
    fn state(&self) -> MutexGuard<'_, DateQueueState> {
        self.state.lock()
    }

    /// Asks the reader for the date of a file that was just indexed as pending.
    pub(in crate::search) fn request(&self, name: ObjectName) {
        let mut state = self.state();
        if state.recent.len() == RECENT_MAX {
            state.recent.pop_front();
            state.scans_after_commit = true;
        }
        state.recent.push_back(name);
        self.changed.notify_one();
    }

    /// Returns the date in a file's content, if that was read recently.
    pub(in crate::search) fn result(&self, root: &Cid) -> Option<EmbeddedDate> {
        self.state().results.get(root).copied()
    }

    /// Makes the reader scan for pending files after the next commit.
    pub(in crate::search) fn scan_after_commit(&self) {
        self.state().scans_after_commit = true;
    }

    /// Records that the indexer has written a batch of changes.
    pub(in crate::search) fn note_indexed(&self, is_committed: bool) {
        let mut state = self.state();
        state.unindexed = 0;
        if is_committed && mem::take(&mut state.scans_after_commit) {
            state.is_scan_due = true;
        }
        self.changed.notify_one();
    }

    pub(super) fn add_result(&self, root: Cid, date: EmbeddedDate) {
        let mut state = self.state();
        state.results.put(root, date);
        state.unindexed += 1;
    }

    pub(super) fn is_full(&self) -> bool {
        self.state().unindexed >= UNINDEXED_MAX
    }

    pub(super) fn take_newest(&self) -> Option<ObjectName> {
        self.state().recent.pop_back()
    }

    /// Returns whether a scan is due, which the caller must then start.
    pub(super) fn take_scan(&self) -> bool {
        mem::take(&mut self.state().is_scan_due)
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Codec;
    use protocol_metadata::metadata::{BucketName, ObjectKey};

    use super::{Cid, DateQueue, EmbeddedDate, ObjectName, RECENT_MAX, UNINDEXED_MAX};

    #[test]
    fn dropped_requests_cause_one_scan_after_their_commit() {
        let name = |number: usize| ObjectName {
            bucket: BucketName::new("photos").unwrap(),
            key: ObjectKey::new(&number.to_string()).unwrap(),
        };
        let queue = DateQueue::default();
        queue.note_indexed(true);
        assert!(queue.take_scan(), "the last run may have left a backlog");
        (0..=RECENT_MAX).for_each(|number| queue.request(name(number)));
        assert_eq!(queue.take_newest(), Some(name(RECENT_MAX)));
        for (is_committed, scans) in [(false, false), (true, true), (true, false)] {
            queue.note_indexed(is_committed);
            assert_eq!(queue.take_scan(), scans);
        }
    }

    #[test]
    fn the_queue_fills_before_it_loses_a_result() {
        let root = |number: usize| Cid::of(Codec::Raw, &number.to_le_bytes());
        let queue = DateQueue::default();
        (0..UNINDEXED_MAX).for_each(|number| queue.add_result(root(number), EmbeddedDate::Absent));
        assert!(queue.is_full());
        assert_eq!(queue.result(&root(0)), Some(EmbeddedDate::Absent));
        queue.note_indexed(false);
        assert!(!queue.is_full());
    }
}
