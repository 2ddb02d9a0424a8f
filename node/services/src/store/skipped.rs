//! The ranges that a move to another disk could not read, and left as zeros in its copies.
//!
//! The move lists them in a file beside the segments. Recovery makes the blocks in them suspect before anything reads
//! them. Repair then starts at once, and the old disk's errors do not count against the new one.

use std::collections::BTreeMap;
use std::ops::Range;

use node_parsers::skipped_ranges;
use node_runtime::env::{Disk, DiskError, DiskFile, Durability, Env};

use super::error::StoreError;
use super::segment;
use super::task::Writer;
use super::update::IndexUpdate;

/// The name of the list, whose format is in [`skipped_ranges`].
pub const SKIPPED_RANGES: &str = "skipped-ranges";

impl<E: Env> Writer<E> {
    /// Makes the blocks in a volume's list suspect, and then deletes the list.
    pub(super) async fn apply_skipped_ranges(&mut self, volume: usize) -> Result<(), StoreError> {
        let disk = self.shared.env.disk().volume(volume);
        let file = disk.open(SKIPPED_RANGES, false).await?;
        let length = usize::try_from(file.len().await?).map_err(|_| DiskError::Full)?;
        let list = file.read_at(0, length).await?;
        let mut skipped: BTreeMap<u32, Vec<Range<u64>>> = BTreeMap::new();
        for (name, range) in skipped_ranges::parse(&String::from_utf8_lossy(&list)) {
            if let Some(number) = segment::number_of(name) {
                skipped.entry(number).or_default().push(range);
            }
        }
        for (number, ranges) in skipped {
            self.suspect_records_in(number, &ranges).await?;
        }
        if self.shared.volumes.is_healthy(volume) {
            disk.remove(SKIPPED_RANGES).await?;
        }
        Ok(())
    }

    async fn suspect_records_in(
        &mut self,
        number: u32,
        ranges: &[Range<u64>],
    ) -> Result<(), StoreError> {
        let mut update = IndexUpdate::new(&self.table);
        let mut damaged = Vec::new();
        let mut next = Some(0);
        while let Some(from) = next {
            let page = self.shared.records_in(number, from).await?;
            next = page.last().map(|(offset, _)| offset + 1);
            for (offset, cid) in page {
                let block = self.shared.locate(cid).await?.filter(|it| it.is_at(number, offset));
                let Some(block) = block.filter(|it| !it.is_suspect) else { continue };
                let end = offset + self.table.footprint(block.entry.stored_bytes());
                if ranges.iter().any(|range| range.start < end && offset < range.end) {
                    self.suspect(&mut update, &cid, block.entry);
                    damaged.push(cid);
                }
            }
        }
        let changes = update.finish();
        self.commit(changes, Durability::Synced).await?;
        damaged.into_iter().for_each(|cid| self.shared.found_corrupt(cid));
        Ok(())
    }
}
