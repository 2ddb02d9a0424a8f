//! Collects the rows that the state machine changes, so that a copy of the metadata can follow it without
//! reading all rows.

use std::sync::{Arc, Weak};

use node_runtime::env::Env;
use parking_lot::Mutex;
use protocol_base::{Fault, Kind};
use protocol_metadata::backup::BackupHeader;
use protocol_metadata::backup::appended::{Changes, cost};

use super::handle::Meta;
use super::machine;

/// The rows that have changed since they were last taken. Dropping it ends the collection.
#[derive(Debug)]
pub struct ChangedRows(Arc<Mutex<Collected>>);

#[derive(Debug)]
struct Collected {
    /// `None` once a change has been missed.
    changes: Option<Changes>,
    /// The [`cost`] of `changes`.
    bytes: usize,
    bytes_max: usize,
    /// Selects the rows by key.
    wants: fn(&[u8]) -> bool,
    /// The last log entry that `changes` reflects.
    index: u64,
}

impl Collected {
    fn add(&mut self, batch: &machine::Changes, index: u64) {
        let Some(changes) = &mut self.changes else { return };
        for (key, value) in batch.iter().filter(|(key, _)| (self.wants)(key)) {
            self.bytes += cost(key, value.as_ref());
            if let Some(replaced) = changes.insert(key.clone(), value.clone()) {
                self.bytes -= cost(key, replaced.as_ref());
            }
        }
        self.index = index;
        if self.bytes > self.bytes_max {
            self.changes = None;
        }
    }
}

/// The state machine's side of every [`ChangedRows`]. It reports a write after the write is visible, and before
/// it publishes the applied position.
#[derive(Clone, Debug, Default)]
pub(super) struct RowCollectors(Arc<Mutex<Vec<Weak<Mutex<Collected>>>>>);

impl RowCollectors {
    /// Reports the changes of the log entries up to `index`.
    pub(super) fn add(&self, batch: &machine::Changes, index: u64) {
        self.for_each(|collected| collected.add(batch, index));
    }

    /// Reports that a snapshot has replaced all rows.
    pub(super) fn miss(&self) {
        self.for_each(|collected| collected.changes = None);
    }

    fn register(&self, bytes_max: usize, wants: fn(&[u8]) -> bool) -> ChangedRows {
        let changes = Some(Changes::new());
        let collected = Collected { changes, bytes: 0, bytes_max, wants, index: 0 };
        let collected = Arc::new(Mutex::new(collected));
        self.0.lock().push(Arc::downgrade(&collected));
        ChangedRows(collected)
    }

    fn for_each(&self, visit: impl Fn(&mut Collected)) {
        self.0.lock().retain(|it| it.upgrade().inspect(|it| visit(&mut it.lock())).is_some());
    }
}

impl ChangedRows {
    /// Returns the last log entry that the changes reflect, and the changes. A local read may already see a later
    /// write. Returns `None` once a change has been missed.
    #[must_use]
    pub fn take(&self) -> Option<(u64, Changes)> {
        let mut collected = self.0.lock();
        collected.bytes = 0;
        Some((collected.index, std::mem::take(collected.changes.as_mut()?)))
    }
}

impl<E: Env> Meta<E> {
    /// Starts to collect every change that a backup which starts after this call may lack.
    #[must_use]
    pub fn collect_changed_rows(&self, bytes_max: usize) -> ChangedRows {
        self.collect_some_rows(bytes_max, |_| true)
    }

    /// Like [`Self::collect_changed_rows`], for the keys that pass `wants`.
    #[must_use]
    pub fn collect_some_rows(&self, bytes_max: usize, wants: fn(&[u8]) -> bool) -> ChangedRows {
        self.machine().collectors().register(bytes_max, wants)
    }

    /// Returns the collected changes, and the header of the state that they lead to. That state includes entry
    /// `index`, which a local read must have seen. Returns `None` once the changes have exceeded their bound, or
    /// a snapshot has been installed.
    pub async fn take_changed_rows(
        &self,
        rows: &ChangedRows,
        index: u64,
    ) -> Result<Option<(BackupHeader, Changes)>, Fault> {
        if !self.machine().wait_applied(index).await {
            return Err(Fault::new(Kind::Unavailable, "this peer is stopping"));
        }
        let Some((last_index, changes)) = rows.take() else { return Ok(None) };
        Ok(Some((self.backup_header(index.max(last_index)).await?, changes)))
    }
}

#[cfg(test)]
mod tests {
    use super::{Changes, RowCollectors, cost};

    #[test]
    fn a_row_counts_once_and_a_missed_change_ends_the_collection() {
        let collectors = RowCollectors::default();
        let [small, large] =
            [1, 2].map(|rows| collectors.register(rows * cost(b"a", None), |key| key != b"other"));
        let remove = |key: &'static str, index| collectors.add(&vec![(key.into(), None)], index);
        remove("a", 1);
        remove("other", 1);
        remove("a", 2);
        assert_eq!(small.take(), Some((2, Changes::from([("a".into(), None)]))));
        remove("b", 3);
        assert_eq!(small.take(), Some((3, Changes::from([("b".into(), None)]))));
        remove("a", 4);
        remove("b", 5);
        assert_eq!((small.take(), small.take()), (None, None));
        assert_eq!(large.take().map(|(index, changes)| (index, changes.len())), Some((5, 2)));
        collectors.miss();
        remove("a", 6);
        assert_eq!(large.take(), None);
    }
}
