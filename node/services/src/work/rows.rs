//! The queue's disk format: one row per job, keyed by job number, and the limit of the reserved
//! numbers.
//!
//! Numbers are big-endian `u64`s, and a job is an encoded [`Row`].

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, SideTable};
use protocol_blocks::work::{Change, Row};
use tracing::error;

/// Rows read per disk call.
const PAGE_ROWS: usize = 1_024;

/// The queue as loaded from disk.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) rows: Vec<Row>,
    pub(super) numbers: u64,
}

fn key_of(number: u64) -> Bytes {
    SideTable::Jobs.key(&number.to_be_bytes())
}

/// Loads the queue. A corrupt row is logged and skipped, because repair finds the work again.
pub(super) async fn read(disk: &impl Disk) -> Result<Stored, DiskError> {
    let numbers = disk.get(SideTable::MAP, SideTable::JobNumbers.key(&[])).await?;
    let numbers = numbers.and_then(|bytes| <[u8; 8]>::try_from(&bytes[..]).ok());
    let mut stored = Stored { numbers: numbers.map_or(0, u64::from_be_bytes), ..Stored::default() };
    let mut from = key_of(0);
    loop {
        let page = disk.scan(SideTable::MAP, from, Some(SideTable::Jobs.end()), PAGE_ROWS);
        let page = page.await?;
        let is_last = page.len() < PAGE_ROWS;
        let Some((last, _)) = page.last() else { return Ok(stored) };
        from = [&last[..], &[0]].concat().into();
        for (key, bytes) in page {
            match Row::decode(&bytes) {
                Ok(row) => {
                    // A cheap safeguard: numbers are synced before use, so this should change
                    // nothing.
                    stored.numbers = stored.numbers.max(row.job.id.number.saturating_add(1));
                    stored.rows.push(row);
                }
                Err(error) => {
                    error!(key = %hex::encode(&key), err = %error, "cannot decode a stored job")
                }
            }
        }
        if is_last {
            return Ok(stored);
        }
    }
}

/// Adds changes to a batch. A row that cannot be encoded indicates a bug, and is logged.
pub(super) fn put(changes: &[Change], batch: &mut Batch) {
    for change in changes {
        match change {
            Change::Add(row) | Change::Update(row) => match row.encode() {
                Ok(bytes) => batch.put(SideTable::MAP, key_of(row.job.id.number), bytes),
                Err(error) => error!(job = row.job.id.number, err = %error, "cannot store a job"),
            },
            Change::Remove(job) => batch.delete(SideTable::MAP, key_of(job.number)),
            Change::Numbers(numbers) => {
                let bytes = Bytes::copy_from_slice(&numbers.to_be_bytes());
                batch.put(SideTable::MAP, SideTable::JobNumbers.key(&[]), bytes);
            }
        }
    }
}
