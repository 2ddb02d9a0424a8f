//! Lists the blocks of a scrub pass in disk order, and reads adjacent records with one request.

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, DiskFile, Env, Map, MapReader};
use protocol_base::Cid;
use protocol_base::index::{self, BlockEntry, BlockLocation};
use protocol_base::limits::STORE_STEP_RECORDS;
use protocol_blocks::repair::{ScrubPosition, ScrubStage};

use super::error::StoreError;
use super::handle::Store;

/// The most garbage between two records of a run. A hard disk reads this much faster than it seeks.
const GAP_BYTES_MAX: u64 = 512 << 10;

/// A block that a scrub pass is to read.
#[derive(Clone, Copy, Debug)]
pub struct ScrubBlock {
    pub cid: Cid,
    /// Its size on disk, or 0 if it is marked corrupt.
    pub bytes: u64,
    /// `false` if it is marked corrupt or its disk is absent.
    pub is_held: bool,
    /// The position of the pass after this block.
    pub next: ScrubPosition,
    pub(super) entry: BlockEntry,
}

impl ScrubBlock {
    /// Returns the segment number and offset of a block that can be read from a segment.
    fn record(&self) -> Option<(u32, u64)> {
        record_of(self.entry).filter(|_| self.is_held)
    }
}

fn record_of(entry: BlockEntry) -> Option<(u32, u64)> {
    let BlockLocation::Segment { number, offset, .. } = entry.location() else { return None };
    Some((number, offset))
}

/// The next blocks of a pass. It may have none, even before the pass ends.
#[derive(Debug)]
pub struct ScrubPage {
    pub blocks: Vec<ScrubBlock>,
    /// The position after this page, or `None` if it ends the pass.
    pub next: Option<ScrubPosition>,
}

/// Adjacent records of one segment, or any single block.
#[derive(Debug, Default)]
pub struct ScrubRun {
    blocks: Vec<ScrubBlock>,
    /// The segment's bytes from the first record on, once they have been read.
    content: Bytes,
}

impl ScrubRun {
    /// Returns the run at the start of `blocks`. It ends as soon as it spans `bytes`.
    #[must_use]
    pub fn first_of(blocks: &[ScrubBlock], bytes: u64) -> Self {
        let mut run = Self::default();
        for block in blocks {
            if run.span() >= bytes || !run.is_continued_by(block) {
                break;
            }
            run.blocks.push(*block);
        }
        run
    }

    #[must_use]
    pub fn blocks(&self) -> &[ScrubBlock] {
        &self.blocks
    }

    /// Returns the total size of the blocks.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.blocks.iter().map(|block| block.bytes).sum()
    }

    /// Returns a block's offset from the start of the run, if it is a later record of the same segment.
    fn offset_of(&self, block: &ScrubBlock) -> Option<u64> {
        let ((own, start), (number, offset)) = self.blocks.first()?.record().zip(block.record())?;
        offset.checked_sub(start).filter(|_| number == own)
    }

    fn span(&self) -> u64 {
        self.blocks.last().map_or(0, |last| self.offset_of(last).unwrap_or(0) + last.bytes)
    }

    fn is_continued_by(&self, block: &ScrubBlock) -> bool {
        let gap = self.offset_of(block).and_then(|offset| offset.checked_sub(self.span()));
        self.blocks.is_empty() || gap.is_some_and(|bytes| bytes <= GAP_BYTES_MAX)
    }

    /// Returns the record of one of the blocks, if it has been read.
    pub(super) fn record(&self, block: &ScrubBlock) -> Option<Bytes> {
        let start = usize::try_from(self.offset_of(block)?).ok()?;
        let end = start + usize::try_from(block.bytes).ok()?;
        (end <= self.content.len()).then(|| self.content.slice(start..end))
    }
}

/// The rows of a page, each with the position after it, and the position after the page.
type Rows = (Vec<(Cid, BlockEntry, ScrubPosition)>, Option<ScrubPosition>);

impl<E: Env> Store<E> {
    /// Returns the number of the segment to which records were last appended.
    #[must_use]
    pub fn last_segment(&self) -> u32 {
        self.shared.volumes.last_segment()
    }

    /// Returns the blocks that follow `position`. The pass turns to the index after `last_segment`.
    pub async fn scrub_page(
        &self,
        position: ScrubPosition,
        last_segment: u32,
    ) -> Result<ScrubPage, StoreError> {
        self.shared.check()?;
        let list = move |reader: &dyn MapReader| match position.stage {
            ScrubStage::Segments => records_from(reader, position.record, last_segment),
            ScrubStage::Index { after } => other_blocks(reader, position.record, after),
        };
        let listed = self.shared.env.disk().query(Database::Blocks, list).await;
        let (rows, next) = listed.map_err(|error| self.shared.disk_error(error))?;
        let absent = self.shared.volumes.absent();
        let header_bytes = self.shared.header_bytes() as u64;
        let blocks = rows.into_iter().filter_map(|(cid, entry, next)| {
            let is_held = absent.is_held(entry.location());
            let is_passed = record_of(entry).is_some_and(|record| record < position.record);
            let has_bytes = entry.location().is_held() && !is_passed;
            let bytes = if has_bytes { header_bytes + entry.stored_bytes() } else { 0 };
            (!is_held || !is_passed).then_some(ScrubBlock { cid, bytes, is_held, next, entry })
        });
        Ok(ScrubPage { blocks: blocks.collect(), next })
    }

    /// Reads the records of a run from the device. After an error, [`Self::get_for_scrub`] reads them one by one.
    pub async fn read_run(&self, run: &mut ScrubRun) {
        let Some((number, offset)) = run.blocks.first().and_then(ScrubBlock::record) else {
            return;
        };
        let len = usize::try_from(run.span()).unwrap_or(0);
        if let Ok(file) = self.shared.segment_file(number).await {
            run.content = file.read_uncached_at(offset, len).await.unwrap_or_default();
        }
    }
}

/// Lists the live records from `record` on.
fn records_from(
    reader: &dyn MapReader,
    mut record: (u32, u64),
    last_segment: u32,
) -> Result<Rows, DiskError> {
    let from = index::record_key(record.0, record.1);
    let (_, until) = index::range_of(&index::records_of(last_segment.max(record.0)));
    let listed = reader.scan(Map::Segments, &from, until.as_deref(), STORE_STEP_RECORDS)?;
    let mut rows = Vec::new();
    for (key, value) in &listed {
        let found = segment_in_record_key(key).zip(index::offset_in(key));
        let invalid = || DiskError::Corrupt { detail: "the key of a record is invalid".into() };
        let (number, offset) = found.ok_or_else(invalid)?;
        record = (number, offset.saturating_add(1));
        let Some(cid) = index::block_in(value) else { continue };
        let row = reader.get(Map::Blocks, &index::block_key(&cid))?;
        // A suspect block has no location in this row, and is left to the walk of the index.
        if let Some(entry) = row.and_then(|row| BlockEntry::decode(&row))
            && record_of(entry) == found
        {
            rows.push((cid, entry, ScrubPosition { record, stage: ScrubStage::Segments }));
        }
    }
    let stage = match listed.len() < STORE_STEP_RECORDS {
        true => ScrubStage::Index { after: None },
        false => ScrubStage::Segments,
    };
    Ok((rows, Some(ScrubPosition { record, stage })))
}

fn segment_in_record_key(key: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*key.get(1..)?.first_chunk()?))
}

/// Lists the rows of the index after the block `after`.
fn other_blocks(
    reader: &dyn MapReader,
    record: (u32, u64),
    after: Option<Cid>,
) -> Result<Rows, DiskError> {
    let from = after.map_or_else(Bytes::new, |after| index::key_after(&index::block_key(&after)));
    let listed = reader.scan(Map::Blocks, &from, None, STORE_STEP_RECORDS)?;
    let past = |cid| ScrubPosition { record, stage: ScrubStage::Index { after: Some(cid) } };
    let rows = listed.iter().filter_map(|(key, value)| {
        let cid = index::block_in(key)?;
        Some((cid, BlockEntry::decode(value)?, past(cid)))
    });
    let last = listed.iter().rev().find_map(|(key, _)| index::block_in(key));
    Ok((rows.collect(), last.filter(|_| listed.len() == STORE_STEP_RECORDS).map(past)))
}
