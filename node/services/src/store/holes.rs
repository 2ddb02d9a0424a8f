//! Frees a segment's garbage in place, by punching holes in its file.
//!
//! Compaction falls back on this when it cannot empty a segment: because the disk has no room for the live records,
//! or because the segment has suspect records or gaps.

use std::ops::Range;

use node_runtime::env::{DiskError, DiskFile, Durability, Env};
use protocol_base::index;
use protocol_base::invariant::guard;

use super::error::StoreError;
use super::task::Writer;
use super::update::IndexUpdate;

impl<E: Env> Writer<E> {
    /// Returns the ranges of a segment that must stay, ordered by their start. They can overlap.
    pub(super) async fn needed_ranges(&self, number: u32) -> Result<Vec<Range<u64>>, StoreError> {
        let mut ranges = Vec::new();
        let mut next = Some(0);
        while let Some(from) = next {
            let page = self.shared.records_in(number, from).await?;
            next = page.last().map(|(offset, _)| offset + 1);
            for (offset, cid) in page {
                let block = self.shared.locate(cid).await?.filter(|it| it.is_at(number, offset));
                let bytes = block.map(|block| self.table.footprint(block.entry.stored_bytes()));
                ranges.extend(bytes.map(|bytes| offset..offset + bytes));
            }
            self.shared.progress.advance();
        }
        // The segment's row counts its live bytes independently of its list of records.
        let segment = self.table.segment(number);
        let kept_bytes: u64 = ranges.iter().map(|range| range.end - range.start).sum();
        if let Err(broken) = guard(kept_bytes >= segment.live, "compaction keeps every live block")
        {
            tracing::error!(err = %broken, number, "cannot free the space of a segment");
            ranges.push(0..segment.indexed);
        }
        let mut last = None;
        while let Some(gap) = self.shared.next_gap(index::gaps_of(number), last).await? {
            ranges.push(gap.from..gap.until);
            last = Some(gap);
        }
        ranges.sort_unstable_by_key(|range| range.start);
        Ok(ranges)
    }

    /// Frees everything in a segment but its [`Self::needed_ranges`]. Returns `false` if that is not possible.
    pub(super) async fn punch_holes(
        &mut self,
        number: u32,
        needed: &[Range<u64>],
    ) -> Result<bool, StoreError> {
        let home = self.shared.volumes.home(number);
        let Some(volume) = home.filter(|it| self.shared.volumes.is_healthy(*it)) else {
            return Ok(false);
        };
        // The new locations of moved blocks must be durable before their old records go.
        self.commit(IndexUpdate::new(&self.table).finish(), Durability::Synced).await?;
        let freed = match self.punch_between(number, needed).await {
            Ok(Some(freed)) => freed,
            Ok(None) | Err(DiskError::Missing { .. }) => return Ok(false),
            Err(error @ DiskError::Corrupt { .. }) => {
                self.warn_unfreed(volume, &error);
                return Ok(false);
            }
            Err(error) => return Err(self.file_error(volume, error)),
        };
        let earlier = self.table.set_holes(number, freed);
        self.shared.metrics.reclaimed_bytes.inc_by(freed.saturating_sub(earlier));
        self.room = None;
        self.publish_usage();
        Ok(true)
    }

    /// Reports garbage that stays because its file is damaged. The rest of the volume remains in use.
    pub(super) fn warn_unfreed(&self, volume: usize, error: &DiskError) {
        tracing::warn!(
            path = &self.shared.volumes.list[volume].path,
            err = %error,
            "cannot free the space of deleted blocks; if this repeats, stop the peer and check the disk's file system"
        );
    }

    /// Returns the total size of the holes, or `None` if the file system cannot punch any.
    async fn punch_between(
        &self,
        number: u32,
        needed: &[Range<u64>],
    ) -> Result<Option<u64>, DiskError> {
        let file = self.shared.segment_file(number).await?;
        let end = self.table.segment(number).indexed;
        let mut at = 0;
        let mut freed = 0;
        for range in needed.iter().chain([&(end..end)]) {
            if at < range.start {
                if !file.punch_hole(at..range.start).await? {
                    return Ok(None);
                }
                freed += range.start - at;
                self.shared.progress.advance();
            }
            at = at.max(range.end);
        }
        file.sync().await?;
        Ok(Some(freed))
    }
}
