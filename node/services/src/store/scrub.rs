//! Store operations for the scrubber: loading blocks, saving its position, and recording
//! which fragments it has checked against their block.

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{self, BlockLocation};

use super::command::Command;
use super::disk_errors::ReadFailure;
use super::error::StoreError;
use super::handle::Store;
use super::read::{LoadedBlock, PageCache};
use super::scrub_order::{ScrubBlock, ScrubRun};

/// Identifies a stored fragment that has not been checked against its block.
#[derive(Clone, Copy, Debug)]
pub struct UncheckedFragment {
    key: Cid,
    location: BlockLocation,
    /// What the record's row holds once the fragment is checked: the complement of its verified
    /// checksum, which no read of a fragment uses. Compaction keeps the mark, and a rewrite or an
    /// index rebuild drops it. `None` for a small block, which has no such row.
    mark: Option<u64>,
}

impl<E: Env> Store<E> {
    /// Like [`Self::get_uncached`] for a block of `run`, and also reports a fragment that still needs its check.
    pub async fn get_for_scrub(
        &self,
        run: &ScrubRun,
        block: &ScrubBlock,
    ) -> Result<Option<(Bytes, Option<UncheckedFragment>)>, StoreError> {
        let key = block.cid;
        let loaded = match self.take_from_run(run, block).await {
            // The general path also follows a block that has moved, and marks one that is unreadable.
            None => self.load(key, PageCache::Bypass).await?,
            loaded => loaded,
        };
        let Some(LoadedBlock { location, checksum, bytes }) = loaded else { return Ok(None) };
        let fragment = UncheckedFragment { key, location, mark: checksum.map(|sum| !sum) };
        let needs_check = key.is_fragment() && !self.has_mark(fragment).await?;
        Ok(Some((bytes, needs_check.then_some(fragment))))
    }

    async fn take_from_run(&self, run: &ScrubRun, block: &ScrubBlock) -> Option<LoadedBlock> {
        let record = run.record(block)?;
        let unpacked = match self.shared.parse_record(&block.cid, block.entry, &record) {
            Some((header, payload)) => self.shared.unpack(header, payload).await,
            None => None,
        };
        let Some((bytes, checksum)) = unpacked else {
            self.shared.count_failed_read(&block.cid, block.entry, ReadFailure::Corrupt).await;
            return None;
        };
        self.shared.metrics.read_bytes.inc_by(bytes.len() as u64);
        Some(LoadedBlock { location: block.entry.location(), checksum: Some(checksum), bytes })
    }

    async fn has_mark(&self, fragment: UncheckedFragment) -> Result<bool, StoreError> {
        let BlockLocation::Segment { number, offset, .. } = fragment.location else {
            return Ok(false);
        };
        let row = self.shared.env.disk().get(Map::Segments, index::record_key(number, offset));
        let row = row.await.map_err(|error| self.shared.disk_error(error))?;
        let saved = row.and_then(|row| index::verified_checksum(&row, &fragment.key));
        Ok(saved.is_some() && saved == fragment.mark)
    }

    /// Records that a fragment fits its block, unless it has moved since it was read. A crash or a
    /// full write queue can lose the mark, which only repeats the check.
    pub fn note_checked(&self, fragment: UncheckedFragment) {
        if let UncheckedFragment { key, location, mark: Some(checksum) } = fragment {
            self.commands.try_send(Command::NoteVerified { cid: key, location, checksum }).ok();
        }
    }

    /// Reports a block to repair again, if it is still marked corrupt or its disk is absent.
    pub async fn report_corrupt(&self, cid: Cid) -> Result<(), StoreError> {
        let entry = self.shared.lookup(&cid).await?;
        if entry.is_some_and(|entry| !self.shared.volumes.absent().is_held(entry.location())) {
            self.shared.report_corrupt(cid);
        }
        Ok(())
    }

    /// Returns the saved scrub position.
    pub async fn scrub_position(&self) -> Result<Option<Bytes>, StoreError> {
        self.shared.check()?;
        let saved = self.shared.env.disk().get(Map::Segments, scrub_key()).await;
        saved.map_err(|error| self.shared.disk_error(error))
    }

    /// Saves the scrub position without a sync. Losing it in a crash only repeats some work.
    pub async fn save_scrub_position(&self, position: Bytes) -> Result<(), StoreError> {
        self.shared.check()?;
        let mut batch = Batch::default();
        batch.put(Map::Segments, scrub_key(), position);
        // The writer never uses this key, so this bypasses it.
        let written = self.shared.env.disk().write(batch, Durability::Buffered).await;
        written.map_err(|error| self.shared.disk_error(error))
    }
}

fn scrub_key() -> Bytes {
    Bytes::from_static(index::SCRUB_KEY)
}
