//! Store operations for the scrubber: listing blocks in CID order, and saving its position.

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{self, BlockEntry};

use super::error::StoreError;
use super::handle::Store;

/// A block listed in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedBlock {
    pub cid: Cid,
    /// Its size on disk, or `None` if it is marked corrupt or its disk is absent.
    pub bytes: Option<u64>,
}

impl<E: Env> Store<E> {
    /// Returns a page of up to `limit` blocks after `after`, in CID order. It includes corrupt
    /// blocks.
    ///
    /// # Errors
    /// [`StoreError::Disk`], [`StoreError::Stopped`]
    pub async fn blocks_after(
        &self,
        after: Option<Cid>,
        limit: usize,
    ) -> Result<Vec<IndexedBlock>, StoreError> {
        self.shared.check()?;
        let from =
            after.map_or_else(Bytes::new, |after| index::key_after(&index::block_key(&after)));
        let found = self.shared.env.disk().scan(Map::Blocks, from, None, limit).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        let absent = self.shared.volumes.absent();
        let header_bytes = self.shared.header_bytes() as u64;
        let indexed = found.into_iter().filter_map(|(key, value)| {
            let entry = BlockEntry::decode(&value)?;
            let bytes =
                absent.is_held(entry.location()).then(|| header_bytes + entry.stored_bytes());
            Some(IndexedBlock { cid: index::block_in(&key)?, bytes })
        });
        Ok(indexed.collect())
    }

    /// Reports a block to repair again, if it is still marked corrupt or its disk is absent.
    ///
    /// # Errors
    /// [`StoreError::Disk`], [`StoreError::Stopped`]
    pub async fn report_corrupt(&self, cid: Cid) -> Result<(), StoreError> {
        let entry = self.shared.lookup(&cid).await?;
        if entry.is_some_and(|entry| !self.shared.volumes.absent().is_held(entry.location())) {
            self.shared.report_corrupt(cid);
        }
        Ok(())
    }

    /// Returns the saved scrub position.
    ///
    /// # Errors
    /// [`StoreError::Disk`], [`StoreError::Stopped`]
    pub async fn scrub_position(&self) -> Result<Option<Bytes>, StoreError> {
        self.shared.check()?;
        let saved = self.shared.env.disk().get(Map::Segments, scrub_key()).await;
        saved.map_err(|error| self.shared.disk_error(error))
    }

    /// Saves the scrub position without a sync. Losing it in a crash only repeats some work.
    ///
    /// # Errors
    /// [`StoreError::Disk`], [`StoreError::Stopped`]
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
