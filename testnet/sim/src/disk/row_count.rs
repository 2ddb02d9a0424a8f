//! Counts the rows that queries read, so that tests can bound the work of an operation.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use node_runtime::env::{DiskError, Map, MapReader};

use super::device::Device;

struct CountingReader<'a> {
    reader: &'a dyn MapReader,
    rows: AtomicU64,
}

impl MapReader for CountingReader<'_> {
    fn get(&self, map: Map, key: &[u8]) -> Result<Option<Bytes>, DiskError> {
        self.rows.fetch_add(1, Ordering::Relaxed);
        self.reader.get(map, key)
    }

    fn scan(
        &self,
        map: Map,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let rows = self.reader.scan(map, from, until, limit)?;
        self.rows.fetch_add(rows.len() as u64, Ordering::Relaxed);
        Ok(rows)
    }
}

/// Returns the result of `read`, and the number of rows that it read.
pub(super) fn count_rows<T>(
    reader: &dyn MapReader,
    read: impl Fn(&dyn MapReader) -> T,
) -> (T, u64) {
    let reader = CountingReader { reader, rows: AtomicU64::new(0) };
    (read(&reader), reader.rows.into_inner())
}

impl Device {
    /// Returns the number of rows that queries have read so far.
    #[must_use]
    pub fn rows_read(&self) -> u64 {
        self.state.lock().rows_read
    }
}
