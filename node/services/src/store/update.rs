//! Builds an atomic update of the block index.
//!
//! An update collects a batch together with the matching changes to the writer's in-memory segment
//! table, so the two cannot diverge. Dropping an update changes nothing.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_runtime::env::{Batch, Map};
use protocol_base::index::{
    self, BlockEntry, BlockLocation, Gap, SAVED_BYTES_KEY, Segment, TOTALS_KEY, Totals, block_key,
    record_key, segment_key,
};
use protocol_base::{Cid, OwnerId};

use super::segment::SegmentTable;
use super::suspects::Located;

/// Pending changes on top of `table`.
#[derive(Debug)]
pub(super) struct IndexUpdate<'a> {
    table: &'a SegmentTable,
    batch: Batch,
    totals: Totals,
    saved_bytes: u64,
    absent_blocks: u64,
    segments: BTreeMap<u32, Segment>,
}

/// A finished [`IndexUpdate`]. Write its batch, then apply it to the segment table.
#[derive(Debug)]
#[must_use = "changes are not made until they are written and applied"]
pub(super) struct Changes {
    pub(super) batch: Batch,
    totals: Totals,
    saved_bytes: u64,
    absent_blocks: u64,
    segments: BTreeMap<u32, Segment>,
}

impl<'a> IndexUpdate<'a> {
    pub(super) fn new(table: &'a SegmentTable) -> Self {
        Self {
            table,
            batch: Batch::default(),
            totals: table.totals,
            saved_bytes: table.saved_bytes,
            absent_blocks: table.absent_blocks,
            segments: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batch.changes.is_empty() && self.segments.is_empty()
    }

    /// Records where a block is and counts its bytes. Vacate any previous location first.
    pub(super) fn set_location(&mut self, cid: &Cid, entry: BlockEntry) {
        self.batch.put(Map::Blocks, block_key(cid), entry.encode());
        match entry.location() {
            BlockLocation::Small { bytes, .. } => {
                self.totals.small_bytes += self.table.footprint(bytes.into())
            }
            BlockLocation::Segment { number, offset, .. } => {
                self.batch.put(Map::Segments, record_key(number, offset), block_key(cid));
                self.segment(number).live += self.table.footprint(entry.stored_bytes());
                self.saved_bytes += entry.saved_bytes();
            }
            BlockLocation::Corrupt => return,
        }
        self.totals.blocks += 1;
    }

    /// Records the checksum of bytes that matched `cid`, for the record at `location`. Call it after
    /// [`Self::set_location`].
    pub(super) fn set_verified(&mut self, cid: &Cid, location: BlockLocation, checksum: u64) {
        if let BlockLocation::Segment { number, offset, .. } = location {
            let value = index::verified_record(cid, checksum);
            self.batch.put(Map::Segments, record_key(number, offset), value);
        }
    }

    /// Stores the bytes of a small block.
    pub(super) fn put_small(&mut self, cid: &Cid, bytes: Bytes) {
        self.batch.put(Map::Small, block_key(cid), bytes);
    }

    /// Takes a held block out of the inventory, and keeps its bytes.
    pub(super) fn suspect(&mut self, cid: &Cid, entry: BlockEntry) {
        self.batch.put(Map::Blocks, block_key(cid), BlockLocation::Corrupt.encode());
        self.batch.put(Map::Segments, index::suspect_key(cid), entry.encode());
        self.totals.blocks = self.totals.blocks.saturating_sub(1);
    }

    /// Undoes [`Self::suspect`].
    pub(super) fn reinstate(&mut self, cid: &Cid, entry: BlockEntry) {
        self.batch.put(Map::Blocks, block_key(cid), entry.encode());
        self.batch.delete(Map::Segments, index::suspect_key(cid));
        self.totals.blocks += 1;
    }

    /// Turns a block's bytes into garbage, and keeps its references.
    pub(super) fn forget(&mut self, cid: &Cid, block: Located) {
        self.vacate(cid, block);
        self.set_location(cid, BlockLocation::Corrupt.into());
    }

    pub(super) fn put_gap(&mut self, gap: Gap) {
        self.batch.put(Map::Segments, gap.key(), gap.encode());
    }

    pub(super) fn delete_gap(&mut self, gap: Gap) {
        self.batch.delete(Map::Segments, gap.key());
    }

    /// Turns a block's bytes into garbage. The caller must then relocate or delete the block.
    pub(super) fn vacate(&mut self, cid: &Cid, Located { entry, is_suspect }: Located) {
        if is_suspect {
            self.reinstate(cid, entry);
        }
        match entry.location() {
            BlockLocation::Small { bytes, .. } => {
                self.batch.delete(Map::Small, block_key(cid));
                let small = &mut self.totals.small_bytes;
                *small = small.saturating_sub(self.table.footprint(bytes.into()));
            }
            BlockLocation::Segment { number, offset, .. } => {
                self.batch.delete(Map::Segments, record_key(number, offset));
                let freed = self.table.footprint(entry.stored_bytes());
                let live = &mut self.segment(number).live;
                *live = live.saturating_sub(freed);
                self.saved_bytes = self.saved_bytes.saturating_sub(entry.saved_bytes());
                let is_absent = self.table.absent().contains(number);
                self.absent_blocks = self.absent_blocks.saturating_sub(is_absent.into());
            }
            BlockLocation::Corrupt => return,
        }
        self.totals.blocks = self.totals.blocks.saturating_sub(1);
    }

    /// Deletes the index row of a vacated block.
    pub(super) fn delete_block(&mut self, cid: &Cid) {
        self.batch.delete(Map::Blocks, block_key(cid));
    }

    /// Deletes a stale entry from a segment's list of live records.
    pub(super) fn drop_record_key(&mut self, key: Bytes) {
        self.batch.delete(Map::Segments, key);
    }

    /// Adds a reference from `owner` to a block.
    pub(super) fn add_reference(&mut self, cid: &Cid, owner: &OwnerId, root: bool) {
        let roots = root.then(|| index::root_keys(cid, owner));
        for key in index::reference_keys(cid, owner).into_iter().chain(roots.into_iter().flatten())
        {
            self.batch.put(Map::References, key, Bytes::new());
        }
    }

    pub(super) fn drop_references(&mut self, keys: impl IntoIterator<Item = Bytes>) {
        for key in keys {
            self.batch.delete(Map::References, key);
        }
    }

    /// Records that a segment is indexed up to `indexed`.
    pub(super) fn indexed(&mut self, number: u32, indexed: u64) {
        self.segment(number).indexed = indexed;
    }

    /// Adds the updated segment rows and totals to the batch, and returns the changes.
    pub(super) fn finish(mut self) -> Changes {
        for (number, segment) in &self.segments {
            self.batch.put(Map::Segments, segment_key(*number), segment.encode());
        }
        self.batch.put(Map::Segments, Bytes::from_static(TOTALS_KEY), self.totals.encode());
        if self.saved_bytes != self.table.saved_bytes {
            self.batch.put(Map::Segments, SAVED_BYTES_KEY, index::encode_number(self.saved_bytes));
        }
        let Self { batch, totals, saved_bytes, absent_blocks, segments, .. } = self;
        Changes { batch, totals, saved_bytes, absent_blocks, segments }
    }

    fn segment(&mut self, number: u32) -> &mut Segment {
        let table = self.table;
        self.segments.entry(number).or_insert_with(|| table.segment(number))
    }
}

impl SegmentTable {
    /// Applies changes whose batch has been written.
    pub(super) fn apply(&mut self, changes: Changes) {
        self.totals = changes.totals;
        self.saved_bytes = changes.saved_bytes;
        self.absent_blocks = changes.absent_blocks;
        for (number, segment) in changes.segments {
            self.set(number, segment);
        }
    }
}
