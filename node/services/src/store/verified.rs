//! Reads blocks that are known to match their CID, without hashing large ones again.
//!
//! The index holds the checksum of each record's block as it was when it matched the CID. A
//! block that still has that checksum needs no SHA-256. The checksum in the record's own header
//! would not do, because a record can be rewritten together with it. Any other block is hashed.
//!
//! For an encrypted record that is not compressed, the checksum is that of its seal, which admits
//! only one payload.

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, Durability, Env, Map, MapReader};
use protocol_base::Cid;
use protocol_base::index::{BlockEntry, BlockLocation, block_key, record_key, verified_checksum};

use super::command::Command;
use super::error::StoreError;
use super::handle::Store;
use super::read::{LoadedBlock, PageCache, ReadResult};
use super::task::Writer;
use super::update::IndexUpdate;

/// What the index holds for a block.
enum IndexEntry {
    Absent,
    /// The bytes of a small block, not checked yet.
    Small(Bytes),
    /// A record and its verified checksum.
    Verified(BlockEntry, u64),
    /// Anything else, including a row that cannot be read.
    Unverified,
}

impl IndexEntry {
    fn read(index: &dyn MapReader, cid: &Cid) -> Result<Self, DiskError> {
        let key = block_key(cid);
        // A small block's bytes are written and deleted together with its location, and hashing them
        // costs less than a second lookup.
        if let Some(bytes) = index.get(Map::Small, &key)? {
            return Ok(Self::Small(bytes));
        }
        let entry = index.get(Map::Blocks, &key)?;
        let Some(entry) = entry.and_then(|value| BlockEntry::decode(&value)) else {
            return Ok(Self::Absent);
        };
        let BlockLocation::Segment { number, offset, .. } = entry.location() else {
            return Ok(Self::Unverified);
        };
        let value = index.get(Map::Segments, &record_key(number, offset))?;
        let checksum = value.and_then(|value| verified_checksum(&value, cid));
        Ok(checksum.map_or(Self::Unverified, |checksum| Self::Verified(entry, checksum)))
    }
}

impl<E: Env> Store<E> {
    /// Like [`Self::get`], but the bytes are known to match `cid`. A block that does not match is
    /// marked corrupt.
    pub async fn get_verified(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        self.shared.check()?;
        let query = move |index: &dyn MapReader| IndexEntry::read(index, &cid);
        let entry = match self.shared.env.disk().query(Database::Blocks, query).await {
            Err(DiskError::Corrupt { .. }) => IndexEntry::Unverified,
            entry => entry.map_err(|error| self.shared.disk_error(error))?,
        };
        let verified = match entry {
            IndexEntry::Absent => return Ok(None),
            IndexEntry::Small(bytes) => self.matches(cid, bytes.clone()).await.then_some(bytes),
            IndexEntry::Verified(entry, checksum) => {
                match self.shared.read(&cid, entry, PageCache::IfRepeated).await? {
                    ReadResult::Intact(block) => {
                        (block.checksum == Some(checksum)).then_some(block.bytes)
                    }
                    ReadResult::Corrupt | ReadResult::Absent => None,
                }
            }
            IndexEntry::Unverified => None,
        };
        let Some(bytes) = verified else { return self.load_and_hash(cid).await };
        self.shared.metrics.read_bytes.inc_by(bytes.len() as u64);
        Ok(Some(bytes))
    }

    /// The general path, which also follows a block that is moving and marks a corrupt one.
    async fn load_and_hash(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        let Some(LoadedBlock { location, checksum, bytes }) =
            self.load(cid, PageCache::IfRepeated).await?
        else {
            return Ok(None);
        };
        if !self.matches(cid, bytes.clone()).await {
            self.mark_corrupt(cid).await;
            return Err(StoreError::Corrupt { cid });
        }
        if let Some(checksum) = checksum {
            // A read does not wait for the writer. If its queue is full, the next read hashes again.
            self.commands.try_send(Command::NoteVerified { cid, location, checksum }).ok();
        }
        Ok(Some(bytes))
    }

    async fn matches(&self, cid: Cid, bytes: Bytes) -> bool {
        self.shared.env.hash(bytes.len(), move || cid.matches(&bytes)).await
    }
}

impl<E: Env> Writer<E> {
    /// Saves the checksum that a read verified, unless the block has moved or been freed since.
    pub(super) async fn note_verified(
        &mut self,
        cid: &Cid,
        location: BlockLocation,
        checksum: u64,
    ) -> Result<(), StoreError> {
        if self.shared.lookup(cid).await?.map(BlockEntry::location) != Some(location) {
            return Ok(());
        }
        let mut update = IndexUpdate::new(&self.table);
        update.set_verified(cid, location, checksum);
        let changes = update.finish();
        self.commit(changes, Durability::Buffered).await
    }
}
