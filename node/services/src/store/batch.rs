//! Reads and writes batches of blocks for repair.
//!
//! A small block that cannot be handled yields `None` and does not affect the others. The caller retries
//! it with [`Store::get`] or [`Store::put`], which report the reason and mark corruption.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use node_runtime::env::{Disk, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{BlockLocation, block_key, small_checksum};
use protocol_base::limits::{BLOCK_BYTES_MAX, REPAIR_BATCH_BYTES_MAX, STORE_QUEUE_BYTES_MAX};
use protocol_base::wire::{BlockOutcome, OwnedBlock};
use tokio::sync::oneshot;

use super::command::{Command, Put};
use super::error::StoreError;
use super::handle::Store;

impl<E: Env> Store<E> {
    /// Returns the intact small blocks among `cids`, in order, up to [`REPAIR_BATCH_BYTES_MAX`].
    pub async fn get_batch(&self, cids: &[Cid]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.shared.check()?;
        let disk = self.shared.env.disk();
        let locations = disk.get_many(Map::Blocks, cids.iter().map(block_key).collect()).await;
        let locations = locations.map_err(|error| self.shared.disk_error(error))?;
        let mut keys = Vec::new();
        let mut expected = Vec::new();
        let mut room = REPAIR_BATCH_BYTES_MAX;
        for (position, (cid, location)) in cids.iter().zip(locations).enumerate() {
            if let Some(BlockLocation::Small { bytes, checksum: sum }) =
                location.and_then(|location| BlockLocation::decode(&location))
                && let Some(rest) = room.checked_sub(bytes.into())
            {
                room = rest;
                keys.push(block_key(cid));
                expected.push((position, bytes as usize, sum));
            }
        }
        let values = disk.get_many(Map::Small, keys).await;
        let values = values.map_err(|error| self.shared.disk_error(error))?;
        let mut blocks = vec![None; cids.len()];
        let checksum = |block: &[u8]| small_checksum(block, self.shared.env.is_encrypted());
        for ((position, length, sum), value) in expected.into_iter().zip(values) {
            if let Some(value) = value.filter(|it| it.len() == length && checksum(it) == sum) {
                self.shared.metrics.read_bytes.inc_by(length as u64);
                blocks[position] = Some(value);
            }
        }
        Ok(blocks)
    }

    /// Verifies each block against its CID and stores those that match. Returns once they are
    /// durable. They reach the writer together, so they share a sync.
    pub async fn put_batch(&self, blocks: Vec<OwnedBlock>) -> Vec<Option<BlockOutcome>> {
        let verify = move || -> Vec<Option<OwnedBlock>> {
            // Fragments need the further checks of a single put.
            let verified = |block: OwnedBlock| {
                (!block.cid.is_fragment() && block.cid.matches(&block.bytes)).then_some(block)
            };
            blocks.into_iter().map(verified).collect()
        };
        let mut puts = Vec::new();
        for block in self.shared.env.compute(verify).await {
            puts.push(async move {
                let OwnedBlock { cid, owner, bytes } = block?;
                self.put_verified(cid, bytes, owner, false).await.ok()
            });
        }
        join_all(puts).await
    }

    /// Like [`Self::put_verified`] for each of a few dozen blocks. They reach the writer together, so they are stored
    /// in this order and share a sync.
    ///
    /// # Errors
    /// [`StoreError::TooLarge`] if a block or their sum is too large, or [`StoreError::Stopped`].
    pub async fn put_in_order(
        &self,
        blocks: Vec<OwnedBlock>,
    ) -> Result<Vec<Result<BlockOutcome, StoreError>>, StoreError> {
        self.shared.check()?;
        let total: usize = blocks.iter().map(|block| block.bytes.len()).sum();
        let fits = blocks.iter().all(|block| block.bytes.len() <= BLOCK_BYTES_MAX as usize);
        let size = u32::try_from(total).ok().filter(|it| fits && *it <= STORE_QUEUE_BYTES_MAX);
        let size = size.ok_or(StoreError::TooLarge { bytes: total as u64 })?;
        let room = Arc::clone(&self.room).acquire_many_owned(size).await;
        let mut rest = room.map_err(|_| StoreError::Stopped)?;
        let (mut puts, mut responses) = (Vec::new(), Vec::new());
        let count = blocks.len();
        for OwnedBlock { cid, owner, bytes } in blocks {
            let room = rest.split(bytes.len()).ok_or(StoreError::Stopped)?;
            let payload = self.pack(cid, bytes.clone()).await;
            let (reply, response) = oneshot::channel();
            puts.push(Put {
                cid,
                bytes,
                payload,
                owner,
                root: false,
                is_verified: true,
                has_follower: puts.len() + 1 < count,
                reply,
                room,
            });
            responses.push(response);
        }
        let slots = self.commands.reserve_many(puts.len()).await;
        for (slot, put) in slots.map_err(|_| StoreError::Stopped)?.zip(puts) {
            slot.send(Command::Put(put));
        }
        let responses = join_all(responses).await.into_iter();
        Ok(responses.map(|response| response.unwrap_or(Err(StoreError::Stopped))).collect())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol_base::limits::REPAIR_BATCH_BYTES_MAX;
    use protocol_base::wire::{BlockOutcome, OwnedBlock};
    use protocol_base::{Cid, Codec, OwnerId};

    use crate::store::testing::{MemoryDisk, TestEnv};
    use crate::store::{Store, StoreSettings, start};

    async fn store(disk: &MemoryDisk) -> Store<TestEnv<MemoryDisk>> {
        let mut settings = StoreSettings::with_capacity(8 << 20);
        settings.reserve_bytes = Some(0);
        start(TestEnv::new(disk.clone()), settings).await.unwrap()
    }

    fn block(fill: u8, length: usize) -> OwnedBlock {
        let bytes = Bytes::from(vec![fill; length]);
        OwnedBlock { cid: Cid::of(Codec::Raw, &bytes), owner: OwnerId::from_bytes([1; 16]), bytes }
    }

    #[tokio::test]
    async fn a_corrupt_block_is_rejected_and_the_rest_of_its_batch_is_stored() {
        let store = store(&MemoryDisk::new(64 << 20)).await;
        let good = block(1, 100);
        let large = block(2, 100_000);
        let corrupt = OwnedBlock { bytes: "wrong".into(), ..block(3, 5) };
        let cids = [good.cid, corrupt.cid, large.cid];

        let outcomes = store.put_batch(vec![good.clone(), corrupt, large, good.clone()]).await;

        let stored = Some(BlockOutcome::Stored);
        let held = Some(BlockOutcome::AlreadyHeld);
        assert_eq!(outcomes, [stored, None, stored, held]);
        assert_eq!(store.has(cids.to_vec()).await.unwrap(), [true, false, true]);
        assert_eq!(store.get_batch(&cids).await.unwrap(), [Some(good.bytes), None, None]);
    }

    #[tokio::test]
    async fn a_batch_read_stops_at_the_byte_limit() {
        let store = store(&MemoryDisk::new(64 << 20)).await;
        let blocks: Vec<_> = (0..20).map(|fill| block(fill, 32 << 10)).collect();
        let cids: Vec<_> = blocks.iter().map(|block| block.cid).collect();
        store.put_batch(blocks).await;
        let read = store.get_batch(&cids).await.unwrap();
        let bytes: usize = read.iter().flatten().map(Bytes::len).sum();
        assert_eq!(bytes as u64, REPAIR_BATCH_BYTES_MAX);
    }
}
