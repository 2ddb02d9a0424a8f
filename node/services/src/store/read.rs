//! Reads blocks directly from the disk, without the writer, and verifies their checksums.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, DiskFile, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{BlockEntry, BlockLocation, block_key, small_checksum};
use protocol_base::record::StoredHeader;

use super::command::Command;
use super::disk_errors::ReadFailure;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::recent::RecentBlocks;
use super::segment;
use super::suspects::{Evidence, Located};

/// Read attempts before a block that keeps moving is reported as corrupt.
const MOVES_MAX: usize = 8;

/// Smaller records are mostly written through the page cache, so they may still be in it.
const DIRECT_BYTES_MIN: u64 = 512 << 10;

/// How a segment is read.
#[derive(Clone, Copy, Debug)]
pub(super) enum PageCache {
    /// Use the page cache only for a record that is small or was read recently. Filling the page cache costs more
    /// CPU than the read itself, and a restore or a repair reads each block once.
    IfRepeated,
    Bypass,
}

/// The result of reading a block's location.
#[derive(Debug)]
pub(super) enum ReadResult<T> {
    Intact(T),
    /// The read failed, or returned data that fails its checksum.
    Corrupt,
    /// The volume is out of use. The data may well be intact.
    Absent,
}

/// A block as it is stored, with its record header unless it is a small block.
pub(super) type StoredBlock = (Option<StoredHeader>, Bytes);

/// A block whose checksum is intact.
pub(super) struct LoadedBlock {
    pub(super) location: BlockLocation,
    /// The checksum that identifies a record's block. `None` for a small block.
    pub(super) checksum: Option<u64>,
    pub(super) bytes: Bytes,
}

impl<E: Env> Store<E> {
    /// Returns a block, or `None` if it is not stored. A checksum detects disk corruption with high
    /// probability, but verifying the CID is left to the caller.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] until the block is readable or rewritten, [`StoreError::Disk`] or
    /// [`StoreError::Stopped`].
    pub async fn get(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        Ok(self.load(cid, PageCache::IfRepeated).await?.map(|block| block.bytes))
    }

    /// Like [`Self::get`], but reads a segment from the device instead of the page cache.
    pub async fn get_uncached(&self, cid: Cid) -> Result<Option<Bytes>, StoreError> {
        Ok(self.load(cid, PageCache::Bypass).await?.map(|block| block.bytes))
    }

    /// Returns a block whose checksum is intact.
    pub(super) async fn load(
        &self,
        cid: Cid,
        mut cache: PageCache,
    ) -> Result<Option<LoadedBlock>, StoreError> {
        self.shared.check()?;
        let mut seen = None;
        for _ in 0..MOVES_MAX {
            let Some(Located { entry, is_suspect }) = self.shared.locate(cid).await? else {
                return Ok(None);
            };
            let location = entry.location();
            if is_suspect && let Some(block) = self.load_suspect(cid, entry).await? {
                return Ok(Some(block));
            }
            if is_suspect || !location.is_held() {
                return Err(StoreError::Corrupt { cid });
            }
            match self.shared.read(&cid, entry, cache).await? {
                ReadResult::Intact(block) => {
                    self.shared.metrics.read_bytes.inc_by(block.bytes.len() as u64);
                    return Ok(Some(block));
                }
                ReadResult::Absent => return Ok(None),
                // The page cache would repeat a wrong read.
                ReadResult::Corrupt => cache = PageCache::Bypass,
            }
            // The block may have been moved or freed since the lookup, or the read error may be
            // transient. Treat it as suspect only after two failures at the same location.
            if seen.replace(location) == Some(location) {
                break;
            }
        }
        let evidence = seen.map_or(Evidence::Mismatch, Evidence::Unreadable);
        let marked = self.call_writer(|reply| Command::MarkCorrupt { cid, evidence, reply }).await;
        if let Err(error) = marked {
            tracing::debug!(%cid, err = %error, "cannot mark a block as corrupt");
        }
        Err(StoreError::Corrupt { cid })
    }
}

impl<E: Env> Shared<E> {
    /// Returns a block's row in the index, even if its volume is absent.
    pub(super) async fn lookup(&self, cid: &Cid) -> Result<Option<BlockEntry>, StoreError> {
        let value = self.env.disk().get(Map::Blocks, block_key(cid)).await;
        let value = value.map_err(|error| self.disk_error(error))?;
        Ok(value.and_then(|value| BlockEntry::decode(&value)))
    }

    /// Returns the rows of those of `cids` that are held.
    pub(super) async fn held_entries(
        &self,
        cids: BTreeSet<Cid>,
    ) -> Result<BTreeMap<Cid, BlockEntry>, StoreError> {
        let values = self.env.disk().get_many(Map::Blocks, cids.iter().map(block_key).collect());
        let values = values.await.map_err(|error| self.disk_error(error))?;
        let absent = self.volumes.absent();
        let entries = cids.into_iter().zip(values).filter_map(|(cid, value)| {
            Some((cid, BlockEntry::decode(&value?).filter(|it| absent.is_held(it.location()))?))
        });
        Ok(entries.collect())
    }

    /// Reads, decrypts and decompresses a block.
    pub(super) async fn read(
        &self,
        cid: &Cid,
        entry: BlockEntry,
        cache: PageCache,
    ) -> Result<ReadResult<LoadedBlock>, StoreError> {
        let location = entry.location();
        Ok(match self.read_stored(cid, entry, cache).await? {
            ReadResult::Intact((None, bytes)) => {
                ReadResult::Intact(LoadedBlock { location, checksum: None, bytes })
            }
            ReadResult::Intact((Some(header), payload)) => match self.unpack(header, payload).await
            {
                Some((bytes, sum)) => {
                    ReadResult::Intact(LoadedBlock { location, checksum: Some(sum), bytes })
                }
                None => self.failed_read(cid, entry, ReadFailure::Corrupt).await,
            },
            ReadResult::Corrupt => ReadResult::Corrupt,
            ReadResult::Absent => ReadResult::Absent,
        })
    }

    /// Reads a block as it is stored. An encrypted payload is not authenticated yet.
    async fn read_stored(
        &self,
        cid: &Cid,
        entry: BlockEntry,
        cache: PageCache,
    ) -> Result<ReadResult<StoredBlock>, StoreError> {
        let location = entry.location();
        let (read, volume) = match location {
            _ if self.volumes.absent().covers(location) => return Ok(ReadResult::Absent),
            BlockLocation::Small { bytes, checksum } => {
                (self.read_small(cid, bytes, checksum).await, None)
            }
            BlockLocation::Segment { number, offset, .. } => {
                let volume = self.volumes.home(number);
                let read = self.read_record(cid, number, offset, entry, cache).await;
                if !matches!(read, Ok(Some(_))) {
                    // The handle stays broken if the disk was mounted again or the file was replaced.
                    self.open_files().pop(&number);
                }
                (read, volume)
            }
            BlockLocation::Corrupt => (Ok(None), None),
        };
        match read {
            Ok(Some(found)) => Ok(ReadResult::Intact(found)),
            Err(error @ DiskError::Failed { .. })
                if volume.is_some_and(|volume| self.isolate(volume, &error)) =>
            {
                Ok(ReadResult::Absent)
            }
            _ if self.volumes.absent().covers(location) => Ok(ReadResult::Absent),
            Ok(None) => Ok(self.failed_read(cid, entry, ReadFailure::Corrupt).await),
            Err(DiskError::Missing { .. } | DiskError::Corrupt { .. }) => {
                Ok(self.failed_read(cid, entry, ReadFailure::Unreadable).await)
            }
            Err(error @ (DiskError::Full | DiskError::Failed { .. } | DiskError::Closed)) => {
                Err(self.disk_error(error))
            }
        }
    }

    async fn failed_read<T>(
        &self,
        cid: &Cid,
        entry: BlockEntry,
        how: ReadFailure,
    ) -> ReadResult<T> {
        // Boxed, so that the rare case does not enlarge the future of every read.
        Box::pin(self.count_failed_read(cid, entry, how)).await;
        ReadResult::Corrupt
    }

    /// Reads a block as it is stored. Retries once, so that a single error does not start a repair.
    pub(super) async fn read_twice(
        &self,
        cid: &Cid,
        entry: BlockEntry,
    ) -> Result<ReadResult<StoredBlock>, StoreError> {
        for cache in [PageCache::IfRepeated, PageCache::Bypass] {
            let read = self.read_stored(cid, entry, cache).await?;
            let is_corrupt = match &read {
                ReadResult::Intact((Some(header), payload)) if header.seal.is_some() => {
                    self.unpack(*header, payload.clone()).await.is_none()
                }
                ReadResult::Intact(_) | ReadResult::Absent => false,
                ReadResult::Corrupt => true,
            };
            if !is_corrupt {
                return Ok(read);
            }
        }
        Ok(self.failed_read(cid, entry, ReadFailure::Corrupt).await)
    }

    async fn read_small(
        &self,
        cid: &Cid,
        bytes: u32,
        sum: u64,
    ) -> Result<Option<StoredBlock>, DiskError> {
        let value = self.env.disk().get(Map::Small, block_key(cid)).await?;
        let checksum = |block: &[u8]| small_checksum(block, self.env.is_encrypted());
        Ok(value
            .filter(|value| value.len() as u64 == u64::from(bytes) && checksum(value) == sum)
            .map(|value| (None, value)))
    }

    async fn read_record(
        &self,
        cid: &Cid,
        number: u32,
        offset: u64,
        entry: BlockEntry,
        cache: PageCache,
    ) -> Result<Option<StoredBlock>, DiskError> {
        let file = self.segment_file(number).await?;
        let bytes = entry.stored_bytes();
        let len = self.header_bytes() + usize::try_from(bytes).unwrap_or(0);
        let is_buffered = match cache {
            PageCache::IfRepeated => bytes < DIRECT_BYTES_MIN || self.recent().note_read(*cid),
            PageCache::Bypass => false,
        };
        let record = if is_buffered {
            file.read_at(offset, len).await?
        } else {
            file.read_uncached_at(offset, len).await?
        };
        Ok(self.parse_record(cid, entry, &record).map(|(header, payload)| (Some(header), payload)))
    }

    /// Returns the header and payload of a record, if they are intact and belong to this row of the index.
    pub(super) fn parse_record(
        &self,
        cid: &Cid,
        entry: BlockEntry,
        record: &Bytes,
    ) -> Option<(StoredHeader, Bytes)> {
        let BlockLocation::Segment { number, offset, .. } = entry.location() else { return None };
        let header = StoredHeader::decode(record).ok()?;
        let payload = record.slice(header.header_bytes()..);
        let is_intact = header.record.cid == *cid
            && header.header_bytes() == self.header_bytes()
            && BlockEntry::of_record(number, offset, &header) == entry
            && header.fits(&payload);
        is_intact.then_some((header, payload))
    }

    /// Returns a segment's file, open for reading.
    pub(super) async fn segment_file(
        &self,
        number: u32,
    ) -> Result<<E::Disk as Disk>::File, DiskError> {
        if let Some(file) = self.open_files().get(&number) {
            return Ok(file.clone());
        }
        let name = segment::name_of(number);
        let Some(volume) = self.volumes.home(number) else {
            return Err(DiskError::Missing { name });
        };
        let file = self.env.disk().volume(volume).open(&name, false).await?;
        self.open_files().put(number, file.clone());
        // An open handle would keep the space of a segment that was deleted meanwhile. It would also keep the
        // operator from unmounting a faulty disk.
        if self.volumes.home(number).is_none() || !self.volumes.is_healthy(volume) {
            self.open_files().pop(&number);
        }
        Ok(file)
    }

    pub(super) fn recent(&self) -> parking_lot::MutexGuard<'_, RecentBlocks> {
        self.recent.lock()
    }

    /// Locks the cache of open segment files. Hold the guard only briefly.
    pub(super) fn open_files(
        &self,
    ) -> parking_lot::MutexGuard<'_, lru::LruCache<u32, <E::Disk as Disk>::File>> {
        self.files.lock()
    }
}
