//! The queue's disk format: one row per job, keyed by job number, and the limit of the reserved
//! numbers.
//!
//! Keys in [`Map::Jobs`]: `j` followed by the job number as a big-endian `u64` holds an encoded [`Row`]. `n` holds
//! the limit, also a big-endian `u64`.

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Map};
use protocol_blocks::work::{Change, Row};
use tracing::error;

/// Rows read per disk call.
const PAGE_ROWS: usize = 1_024;
/// The key of the limit of reserved job numbers. Its value is a big-endian `u64`.
const RESERVED_NUMBERS_KEY: &[u8] = b"n";
/// The key prefix of job rows.
const JOB_PREFIX: u8 = b'j';

/// The queue as loaded from disk.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) rows: Vec<Row>,
    pub(super) numbers: u64,
}

fn key_of(number: u64) -> Bytes {
    let mut key = vec![JOB_PREFIX];
    key.extend_from_slice(&number.to_be_bytes());
    key.into()
}

/// Loads the queue. A corrupt row is logged and skipped, because repair finds the work again.
///
/// # Errors
/// [`DiskError`]
pub(super) async fn read(disk: &impl Disk) -> Result<Stored, DiskError> {
    let numbers = disk.get(Map::Jobs, Bytes::from_static(RESERVED_NUMBERS_KEY)).await?;
    let numbers = numbers.and_then(|bytes| <[u8; 8]>::try_from(&bytes[..]).ok());
    let mut stored = Stored { numbers: numbers.map_or(0, u64::from_be_bytes), ..Stored::default() };
    let mut from = key_of(0);
    loop {
        let page =
            disk.scan(Map::Jobs, from, Some(Bytes::from_static(&[JOB_PREFIX + 1])), PAGE_ROWS);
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
                    error!(key = %protocol_metadata::metadata::s3::hex(&key), err = %error, "cannot decode a stored job")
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
                Ok(bytes) => batch.put(Map::Jobs, key_of(row.job.id.number), bytes),
                Err(error) => error!(job = row.job.id.number, err = %error, "cannot store a job"),
            },
            Change::Remove(job) => batch.delete(Map::Jobs, key_of(job.number)),
            Change::Numbers(numbers) => {
                let bytes = Bytes::copy_from_slice(&numbers.to_be_bytes());
                batch.put(Map::Jobs, Bytes::from_static(RESERVED_NUMBERS_KEY), bytes);
            }
        }
    }
}
