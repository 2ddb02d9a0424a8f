//! Finds the records in a part of a segment file that the index does not know, and indexes them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, DiskFile, Env};
use protocol_base::fault_injection::Bug;
use protocol_base::index::{BlockEntry, Gap};
use protocol_base::limits::{STORE_FALSE_RECORDS_MAX, STORE_STEP_RECORDS};
use protocol_base::record::{
    RECORD_HEADER_BYTES, RECORD_MAGIC, SEALED_HEADER_BYTES, StoredHeader, checksum,
};
use protocol_base::{Cid, OwnerId};

use super::error::StoreError;
use super::recovery::SegmentFile;
use super::segment;
use super::suspects::Located;
use super::task::Writer;
use super::update::IndexUpdate;

/// Bytes read at a time when searching for the next record header. A bad sector hides the headers in this many.
const SEARCH_BYTES: usize = 64 << 10;

/// A segment file that is being replayed.
pub(super) struct Replay<E: Env> {
    number: u32,
    found: SegmentFile,
    pub(super) file: <E::Disk as Disk>::File,
    /// Whether references to its blocks may have been lost with the index.
    index_lost: bool,
    /// False headers and failed reads so far.
    failures: usize,
    /// A checksum of everything that was read, or `None` after an I/O error.
    pub(super) checksum: Option<u64>,
}

/// What one step of a replay found.
#[derive(Default)]
pub(super) struct ReplayStep {
    /// The intact records, with their offsets.
    pub(super) records: Vec<(u64, StoredHeader)>,
    pub(super) gaps: Vec<Range<u64>>,
    /// The end of the last record or gap.
    pub(super) end: u64,
    /// Whether the file ends inside the record at `end`, which therefore was never acknowledged.
    pub(super) is_torn: bool,
}

enum RecordCheck {
    Intact(StoredHeader),
    Torn,
    Invalid,
}

impl<E: Env> Writer<E> {
    pub(super) async fn start_replay(
        &self,
        number: u32,
        found: SegmentFile,
        index_lost: bool,
    ) -> Result<Replay<E>, DiskError> {
        self.shared.open_files().pop(&number);
        let file = self.shared.segment_file(number).await?;
        // After a process kill the tail may exist only in the page cache. Once it is indexed, a
        // retried put is acknowledged without another write, so it must be durable first.
        file.sync().await?;
        // Some file systems serve even direct reads from the page cache.
        file.evict().await?;
        Ok(Replay { number, found, file, index_lost, failures: 0, checksum: Some(0) })
    }

    /// Finds up to [`STORE_STEP_RECORDS`] records that start in `range`.
    pub(super) async fn replay_step(
        &self,
        replay: &mut Replay<E>,
        range: Range<u64>,
    ) -> Result<ReplayStep, StoreError> {
        let mut step = ReplayStep { end: range.start, ..ReplayStep::default() };
        let mut at = range.start;
        while at < range.end && step.records.len() < STORE_STEP_RECORDS {
            match self.check_record(replay, at).await? {
                RecordCheck::Intact(header) => {
                    step.gaps.extend((step.end < at).then_some(step.end..at));
                    step.records.push((at, header));
                    at += header.record_bytes();
                    step.end = at;
                }
                // A header that follows a gap may be part of a block, so it proves nothing.
                RecordCheck::Torn if at == step.end => {
                    return Ok(ReplayStep { is_torn: true, ..step });
                }
                RecordCheck::Torn | RecordCheck::Invalid => {
                    replay.failures += 1;
                    at = self.next_header(replay, at + 1..range.end).await?;
                }
            }
        }
        step.gaps.extend((step.end < at).then_some(step.end..at));
        Ok(ReplayStep { end: at, ..step })
    }

    async fn check_record(
        &self,
        replay: &mut Replay<E>,
        offset: u64,
    ) -> Result<RecordCheck, StoreError> {
        if offset + RECORD_HEADER_BYTES as u64 > replay.found.length {
            return Ok(RecordCheck::Torn);
        }
        let head = self.read_device(replay, offset, SEALED_HEADER_BYTES).await?;
        let Ok(header) = StoredHeader::decode(&head) else { return Ok(RecordCheck::Invalid) };
        // Only the first header is certain not to be part of a block.
        if offset == 0 && header.seal.is_some() != self.shared.env.is_encrypted() {
            let name = segment::name_of(replay.number);
            let state = header.seal.map_or("not ", |_| "");
            let detail = format!(
                "the segment {name} is {state}encrypted, so it does not belong to this data \
                 directory; move it away"
            );
            return Err(DiskError::Failed { detail }.into());
        }
        if offset + header.record_bytes() > replay.found.length {
            return Ok(RecordCheck::Torn);
        }
        let record = header.record;
        let payload_at = offset + header.header_bytes() as u64;
        let payload = self.read_device(replay, payload_at, record.payload_bytes as usize).await?;
        let Some((block, _)) = self.shared.unpack(header, payload.clone()).await else {
            return Ok(RecordCheck::Invalid);
        };
        // Verify the CID too, because after a gap the data inside a block can look like a record.
        let verify = move || header.fits(&payload) && record.cid.matches(&block);
        let is_intact = self.shared.env.compute(verify).await;
        Ok(if is_intact { RecordCheck::Intact(header) } else { RecordCheck::Invalid })
    }

    /// Returns the offset of the first valid header in `range`, or else the end of the range.
    async fn next_header(
        &self,
        replay: &mut Replay<E>,
        range: Range<u64>,
    ) -> Result<u64, StoreError> {
        let mut at = range.start;
        while at < range.end && replay.failures < STORE_FALSE_RECORDS_MAX {
            let window =
                self.read_device(replay, at, SEARCH_BYTES + SEALED_HEADER_BYTES - 1).await?;
            let starts = window.windows(RECORD_MAGIC.len()).enumerate();
            for (index, _) in starts.filter(|(_, bytes)| **bytes == RECORD_MAGIC) {
                if StoredHeader::decode(&window[index..]).is_ok() {
                    return Ok(range.end.min(at + index as u64));
                }
            }
            at += SEARCH_BYTES as u64;
        }
        Ok(range.end)
    }

    /// Reads part of the file. An unreadable range is returned as empty.
    async fn read_device(
        &self,
        replay: &mut Replay<E>,
        offset: u64,
        bytes: usize,
    ) -> Result<Bytes, StoreError> {
        // After a failed sync, the page cache can hold records that never reached the device. The
        // kernel considers them clean, so no later sync writes them.
        let read = if self.bugs.has(Bug::TrustPageCache) {
            replay.file.read_at(offset, bytes).await
        } else {
            replay.file.read_uncached_at(offset, bytes).await
        };
        self.shared.progress.advance();
        match read {
            Ok(bytes) => {
                let chain = |sum: u64| checksum(&(sum ^ checksum(&bytes)).to_be_bytes());
                replay.checksum = replay.checksum.map(chain);
                Ok(bytes)
            }
            Err(DiskError::Corrupt { .. }) => {
                replay.failures += 1;
                replay.checksum = None;
                Ok(Bytes::new())
            }
            Err(error) => Err(self.file_error(replay.found.volume, error)),
        }
    }

    /// Adds a step's records and gaps to `update`.
    pub(super) async fn index_step(
        &self,
        update: &mut IndexUpdate<'_>,
        replay: &Replay<E>,
        step: &ReplayStep,
    ) -> Result<(), StoreError> {
        let Replay { number, index_lost, .. } = *replay;
        let mut pending: BTreeMap<Cid, Located> = BTreeMap::new();
        for (offset, stored) in &step.records {
            let header = &stored.record;
            let old = match pending.get(&header.cid) {
                Some(old) => Some(*old),
                None => self.shared.locate(header.cid).await?,
            };
            if header.moved && old.is_none() && !index_lost {
                // The block was freed while it was being moved.
                continue;
            }
            if let Some(old) = old {
                update.vacate(&header.cid, old);
            }
            // This record has just been verified, and may have replaced one that was corrupt or being compacted.
            let entry = BlockEntry::of_record(number, *offset, stored);
            update.set_location(&header.cid, entry);
            pending.insert(header.cid, entry.into());
            if !header.moved || index_lost {
                update.add_reference(&header.cid, &header.owner, header.root);
            }
            if index_lost {
                update.add_reference(&header.cid, &OwnerId::REPAIR, false);
            }
        }
        for range in step.gaps.iter().filter(|_| !self.bugs.has(Bug::ForgetUnreadable)) {
            update.put_gap(Gap {
                number,
                from: range.start,
                until: range.end,
                index_lost,
                checksum: 0,
            });
        }
        Ok(())
    }

    /// Tells the tasks that depend on a step that it is now in the index.
    pub(super) fn step_committed(&mut self, replay: &Replay<E>, step: &ReplayStep) {
        if replay.index_lost && !step.records.is_empty() {
            self.shared.has_late_placeholder.store(true, Ordering::Release);
        }
        self.gaps_changed_at = self.shared.env.now();
        self.reconsider(replay.number);
    }
}
