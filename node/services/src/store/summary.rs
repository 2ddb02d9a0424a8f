//! Keeps a summary of the store's inventory up to date by rereading only the changed partitions.

use std::sync::Arc;

use node_runtime::env::Env;
use prometheus_client::metrics::counter::Counter;
use protocol_base::Instant;
use protocol_base::erasure::StorageClass;
use protocol_base::fault_injection::Bugs;
use protocol_base::limits::FULL_SCAN_INTERVAL;
use protocol_base::placement::Partition;
use protocol_blocks::repair::Summary;

use super::{InventoryPage, InventoryQuery, Store, StoreError};
use crate::meta::walk_pacer::WalkPacer;

/// Rows added to a summary at a time.
const PAGE_ROWS: usize = 4096;

/// An in-memory summary of one store's inventory.
#[derive(Debug)]
pub struct SummaryCache<E: Env> {
    store: Store<E>,
    class: StorageClass,
    bugs: Bugs,
    rows_read: Counter,
    summary: Arc<Summary>,
    /// The store's change version from before the summary was last read.
    version: u64,
    /// When the last full scan ended.
    scanned_at: Option<Instant>,
}

/// The result of [`SummaryCache::refresh`].
#[derive(Clone, Debug)]
pub struct RefreshedSummary {
    /// Includes every change that was acknowledged before the refresh began.
    pub summary: Arc<Summary>,
    /// Whether the whole index was read.
    pub is_full_scan: bool,
}

impl<E: Env> SummaryCache<E> {
    /// Creates an empty cache of the replicas, which counts the rows it reads in `rows_read`.
    #[must_use]
    pub fn new(store: Store<E>, bugs: Bugs, rows_read: Counter) -> Self {
        Self::of_class(store, StorageClass::Replicated, bugs, rows_read)
    }

    pub fn of_class(store: Store<E>, class: StorageClass, bugs: Bugs, rows_read: Counter) -> Self {
        Self {
            store,
            class,
            bugs,
            rows_read,
            summary: Arc::default(),
            version: 0,
            scanned_at: None,
        }
    }

    /// Rereads the partitions that changed. Scans the whole index instead on the first call and
    /// once per [`FULL_SCAN_INTERVAL`]. Cancel-safe.
    ///
    /// # Errors
    /// Returns the store's error. The next call repeats the work.
    pub async fn refresh(&mut self) -> Result<RefreshedSummary, StoreError> {
        self.refresh_paced(None).await
    }

    /// Like [`Self::refresh`], with a pacer for a scan of the whole index.
    pub async fn refresh_paced(
        &mut self,
        pacer: Option<&mut WalkPacer<E>>,
    ) -> Result<RefreshedSummary, StoreError> {
        let shared = &self.store.shared;
        shared.check()?;
        // Take the version first, so that a write during the read is reread next time.
        let (version, changed) = shared.changes.partitions_since(self.version);
        let now = shared.env.now();
        let is_full_scan = self.scanned_at.is_none_or(|at| now.since(at) >= FULL_SCAN_INTERVAL);
        if is_full_scan {
            let scan = self.store.summarize(self.class, None, self.bugs, &self.rows_read, pacer);
            self.summary = Arc::new(scan.await?);
            self.scanned_at = Some(shared.env.now());
        } else if !changed.is_empty() {
            let changed: Arc<[Partition]> = changed.into();
            let wanted = Some(Arc::clone(&changed));
            let fresh =
                self.store.summarize(self.class, wanted, self.bugs, &self.rows_read, None).await?;
            // A round may still be using the previous summary.
            let previous = Arc::clone(&self.summary);
            let updated = shared.env.compute(move || {
                let mut summary = Summary::clone(&previous);
                summary.replace(&changed, &fresh);
                summary
            });
            self.summary = Arc::new(updated.await);
        }
        self.version = version;
        Ok(RefreshedSummary { summary: Arc::clone(&self.summary), is_full_scan })
    }
}

impl<E: Env> Store<E> {
    /// Reads the given sorted partitions, or all, from the index into a summary.
    pub async fn summarize(
        &self,
        class: StorageClass,
        partitions: Option<Arc<[Partition]>>,
        bugs: Bugs,
        rows_read: &Counter,
        mut pacer: Option<&mut WalkPacer<E>>,
    ) -> Result<Summary, StoreError> {
        let mut summary = Summary::with_bugs(bugs);
        let mut after = None;
        loop {
            let wanted = InventoryQuery { partitions: partitions.clone(), after, limit: PAGE_ROWS };
            let InventoryPage { rows, next } = self.rows_in(class, wanted).await?;
            rows_read.inc_by(rows.len() as u64);
            let added = self.shared.env.compute(move || {
                rows.iter().for_each(|row| summary.insert(row));
                summary
            });
            summary = added.await;
            if next.is_none() {
                return Ok(summary);
            }
            after = next;
            if let Some(pacer) = &mut pacer {
                pacer.rest().await;
            }
        }
    }
}
