//! Reads blocks directly from the disk, without the writer, and verifies their checksums.

use bytes::Bytes;
use protocol::Cid;
use protocol::index::{BlockLocation, block_key};
use protocol::record::{RECORD_HEADER_BYTES, RecordHeader, checksum};

use super::command::Command;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::recent::RecentBlocks;
use super::segment;
use crate::env::{Disk, DiskError, DiskFile, Env, Map};

/// Read attempts before a block that keeps moving is reported as corrupt.
const MOVES_MAX: usize = 8;

/// Smaller records are mostly written through the page cache, so they may still be in it.
const DIRECT_BYTES_MIN: u32 = 512 << 10;

/// How a segment is read.
#[derive(Clone, Copy, Debug)]
pub(super) enum PageCache {
    /// Only for a record that is small or was read recently. Filling the page cache costs more CPU
    /// than the read itself, and a restore or a repair reads each block once.
    IfRepeated,
    Bypass,
}

/// The result of reading a block's location.
#[derive(Debug)]
pub(super) enum ReadResult {
    /// The block, with its record header unless it is a small block.
    Intact(Option<RecordHeader>, Bytes),
    /// The data is missing or fails its checksum.
    Corrupt,
}

/// A block whose checksum is intact.
pub(super) struct LoadedBlock {
    pub(super) location: BlockLocation,
    /// `None` for a small block.
    pub(super) header: Option<RecordHeader>,
    pub(super) bytes: Bytes,
}

impl<E: Env> Store<E> {
    /// Returns a block, or `None` if it is not stored. A checksum detects disk corruption with high
    /// probability, but verifying the CID is left to the caller.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] until the block is rewritten, [`StoreError::Disk`] or
    /// [`StoreError::Stopped`].
    pub async fn get(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        Ok(self.load(cid, PageCache::IfRepeated).await?.map(|block| block.bytes))
    }

    /// Like [`Self::get`], but reads a segment from the device instead of the page cache.
    pub(crate) async fn get_uncached(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        Ok(self.load(cid, PageCache::Bypass).await?.map(|block| block.bytes))
    }

    /// Like [`Self::get`], but returns a block that was just written from memory.
    pub(crate) async fn get_recent(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        let written = self.shared.recent().written(&cid);
        if written.is_some() && self.has(vec![cid]).await? == [true] {
            return Ok(written);
        }
        self.get(cid).await
    }

    /// Returns a block whose checksum is intact.
    pub(super) async fn load(
        &self,
        cid: Cid,
        cache: PageCache,
    ) -> Result<Option<LoadedBlock>, StoreError> {
        self.shared.check()?;
        let mut seen = None;
        for _ in 0..MOVES_MAX {
            let Some(location) = self.shared.lookup(&cid).await? else { return Ok(None) };
            if !location.is_held() {
                return Err(StoreError::Corrupt { cid });
            }
            if let ReadResult::Intact(header, bytes) =
                self.shared.read(&cid, location, cache).await?
            {
                self.shared.metrics.read_bytes.inc_by(bytes.len() as u64);
                return Ok(Some(LoadedBlock { location, header, bytes }));
            }
            // The block may have been moved or freed since the lookup, or the read error may be
            // transient. Treat it as corrupt only after two failures at the same location.
            if seen.replace(location) == Some(location) {
                break;
            }
        }
        let marked = self.call_writer(|reply| Command::MarkCorrupt { cid, seen, reply }).await;
        if let Err(error) = marked {
            tracing::debug!(%cid, err = %error, "cannot mark a block as corrupt");
        }
        Err(StoreError::Corrupt { cid })
    }
}

impl<E: Env> Shared<E> {
    /// Returns a block's location in the index.
    pub(super) async fn lookup(&self, cid: &Cid) -> Result<Option<BlockLocation>, StoreError> {
        let value = self.env.disk().get(Map::Blocks, block_key(cid)).await;
        let value = value.map_err(|error| self.disk_error(error))?;
        Ok(value.and_then(|value| BlockLocation::decode(&value)))
    }

    pub(super) async fn read(
        &self,
        cid: &Cid,
        location: BlockLocation,
        cache: PageCache,
    ) -> Result<ReadResult, StoreError> {
        let read = match location {
            BlockLocation::Small { bytes, checksum } => self.read_small(cid, bytes, checksum).await,
            BlockLocation::Segment { number, offset, bytes } => {
                self.read_record(cid, number, offset, bytes, cache).await
            }
            BlockLocation::Corrupt => Ok(ReadResult::Corrupt),
        };
        match read {
            Ok(found) => Ok(found),
            Err(DiskError::Missing { .. } | DiskError::Corrupt { .. }) => Ok(ReadResult::Corrupt),
            Err(error @ (DiskError::Full | DiskError::Failed { .. } | DiskError::Closed)) => {
                Err(self.disk_error(error))
            }
        }
    }

    /// Reads a block and retries once, so that a transient error does not condemn a good replica.
    pub(super) async fn read_twice(
        &self,
        cid: &Cid,
        location: BlockLocation,
    ) -> Result<ReadResult, StoreError> {
        match self.read(cid, location, PageCache::IfRepeated).await? {
            ReadResult::Corrupt => self.read(cid, location, PageCache::IfRepeated).await,
            whole @ ReadResult::Intact(..) => Ok(whole),
        }
    }

    async fn read_small(&self, cid: &Cid, bytes: u32, sum: u64) -> Result<ReadResult, DiskError> {
        let value = self.env.disk().get(Map::Small, block_key(cid)).await?;
        Ok(value
            .filter(|value| value.len() as u64 == u64::from(bytes) && checksum(value) == sum)
            .map_or(ReadResult::Corrupt, |value| ReadResult::Intact(None, value)))
    }

    async fn read_record(
        &self,
        cid: &Cid,
        number: u32,
        offset: u64,
        bytes: u32,
        cache: PageCache,
    ) -> Result<ReadResult, DiskError> {
        let file = self.segment_file(number).await?;
        let len = RECORD_HEADER_BYTES + bytes as usize;
        let is_buffered = match cache {
            PageCache::IfRepeated => bytes < DIRECT_BYTES_MIN || self.recent().note_read(*cid),
            PageCache::Bypass => false,
        };
        let record = if is_buffered {
            file.read_at(offset, len).await?
        } else {
            file.read_uncached_at(offset, len).await?
        };
        let Ok(header) = RecordHeader::decode(&record) else { return Ok(ReadResult::Corrupt) };
        let payload = record.slice(RECORD_HEADER_BYTES..);
        if header.cid != *cid || header.payload_bytes != bytes || !header.fits(&payload) {
            return Ok(ReadResult::Corrupt);
        }
        Ok(ReadResult::Intact(Some(header), payload))
    }

    /// Returns a segment's file, open for reading.
    pub(super) async fn segment_file(
        &self,
        number: u32,
    ) -> Result<<E::Disk as Disk>::File, DiskError> {
        if let Some(file) = self.open_files().get(&number) {
            return Ok(file.clone());
        }
        let file = self.env.disk().open(&segment::name_of(number), false).await?;
        self.open_files().put(number, file.clone());
        Ok(file)
    }

    pub(super) fn recent(&self) -> std::sync::MutexGuard<'_, RecentBlocks> {
        self.recent.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Locks the cache of open segment files. Hold the guard only briefly.
    pub(super) fn open_files(
        &self,
    ) -> std::sync::MutexGuard<'_, lru::LruCache<u32, <E::Disk as Disk>::File>> {
        // The cache holds only handles, so it stays valid even if the lock is poisoned.
        self.files.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}
