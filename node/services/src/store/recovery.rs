//! Crash recovery, which reconciles the index with the segment files before the writer starts.
//!
//! After a crash, the index holds a prefix of its writes and the segments hold at least every
//! acknowledged record. Recovery replays each segment from its indexed length, verifies each record
//! against its CID and indexes it. A torn tail after the last intact record is truncated.
//!
//! A segment that is absent from the index means that the index was lost. Its blocks then get a
//! placeholder owner until repair has restored the real references.
//!
//! While a volume is out of use, a segment without a file is assumed to be on it, and its rows are
//! left alone. Otherwise its blocks are marked corrupt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_runtime::env::{Disk, DiskError, DiskFile, Durability, Env, Map};
use protocol_base::fault_injection::Bug;
use protocol_base::index::{
    self, BlockEntry, BlockLocation, COMPLETE_KEY, SAVED_BYTES_KEY, Segment, TOTALS_KEY, Totals,
    block_in, block_key, segment_in,
};
use protocol_base::limits::{STORE_FALSE_RECORDS_MAX, STORE_STEP_RECORDS};
use protocol_base::record::{RECORD_HEADER_BYTES, RECORD_MAGIC, SEALED_HEADER_BYTES, StoredHeader};
use protocol_base::{Cid, Instant, OwnerId};

use super::error::StoreError;
use super::handle::Shared;
use super::segment::{self, SegmentTable};
use super::settings::StoreSettings;
use super::task::{ActiveSegment, Writer, segments_range};
use super::update::IndexUpdate;

/// The placeholder owner, which protects blocks whose references were lost.
const PLACEHOLDER_OWNER: OwnerId = OwnerId::from_bytes([0; 16]);

/// Bytes read at a time when searching for the next record header.
const SEARCH_BYTES: usize = 1 << 20;

/// An intact record found during replay.
#[derive(Clone, Copy, Debug)]
struct ReplayedRecord {
    offset: u64,
    header: StoredHeader,
}

/// A segment file found at startup.
#[derive(Clone, Copy, Debug)]
struct SegmentFile {
    volume: usize,
    length: u64,
}

/// The range of a segment file to replay.
struct Tail<F> {
    number: u32,
    volume: usize,
    file: F,
    from: u64,
    until: u64,
    /// Whether references to its blocks may have been lost with the index.
    index_lost: bool,
}

impl<E: Env> Writer<E> {
    /// Recovers the store and returns its writer.
    pub(super) async fn recover(
        shared: Arc<Shared<E>>,
        settings: StoreSettings,
    ) -> Result<Self, StoreError> {
        let mut devices = Vec::new();
        for volume in shared.volumes.working() {
            devices.extend(shared.space_of(volume).await?);
        }
        let Some(smallest) = devices.into_iter().min_by_key(|device| device.total_bytes) else {
            return Err(DiskError::Failed { detail: "no disk is available".into() }.into());
        };
        let mut writer = Self {
            bugs: settings.bugs(),
            settings: settings.fitted_to(smallest),
            table: SegmentTable::new(Arc::clone(&shared.volumes), shared.header_bytes()),
            target: None,
            avoid_until: vec![Instant::ZERO; shared.volumes.list.len()],
            shared,
            active: None,
            next_number: 1,
            victim: None,
            blocked: false,
            is_idle: false,
            is_draining: false,
            freed_small_bytes: 0,
            room: None,
        };
        let files = writer.segment_files().await?;
        let doomed = writer.load_table().await?;
        let is_complete = writer.index_value(COMPLETE_KEY).await?.is_some();
        writer.check_rebuild(is_complete)?;
        let last_known = writer.table.segments().keys().chain(&doomed).chain(files.keys()).max();
        writer.next_number = last_known.map_or(1, |last| last + 1);
        for number in &doomed {
            let deleted = writer.delete_segment_file(*number).await;
            writer.unless_absent(*number, deleted)?;
        }
        // An interrupted rebuild leaves a segment that the index knows only in part.
        let is_rebuilding = writer.shared.has_placeholder().await?;
        let mut whole = BTreeSet::new();
        for (number, found) in files.iter().filter(|(number, _)| !doomed.contains(number)) {
            let recovered = writer.recover_segment(*number, *found, is_rebuilding).await;
            if writer.unless_absent(*number, recovered)? == Some(true) {
                whole.insert(*number);
            }
        }
        writer.check_rebuild(is_complete)?;
        writer.note_lost_files(&files).await?;
        writer.reopen_last(&whole).await?;
        writer.note_absent().await?;
        let mut changes = IndexUpdate::new(&writer.table).finish();
        if !is_complete {
            changes.batch.put(Map::Segments, COMPLETE_KEY, Bytes::new());
        }
        match writer.commit(changes, Durability::Synced).await {
            // A full disk must not prevent reads. The next start repeats the same recovery.
            Ok(()) | Err(StoreError::Full { .. }) => {}
            Err(error) => return Err(error),
        }
        writer.publish_usage();
        Ok(writer)
    }

    /// Refuses to rebuild the index without a volume, whose segment numbers could then be reused.
    fn check_rebuild(&self, is_complete: bool) -> Result<(), StoreError> {
        let Some(volume) = self.shared.volumes.first_failed().filter(|_| !is_complete) else {
            return Ok(());
        };
        let detail = format!(
            "rebuilding the block index needs every disk, but {0} is unavailable; mount it, or \
             give it up with `shoald remove-disk {0} --lost`",
            volume.path
        );
        Err(DiskError::Failed { detail }.into())
    }

    /// Ignores the error of a segment whose volume has been taken out of use.
    fn unless_absent<T>(
        &self,
        number: u32,
        result: Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        match result {
            Err(_) if self.shared.volumes.absent().contains(number) => {
                self.shared.check().map(|()| None)
            }
            result => result.map(Some),
        }
    }

    /// Like [`Self::file_error`], for a read. Only a failure takes the volume out of use.
    fn read_error(&self, volume: usize, error: DiskError) -> StoreError {
        match error {
            DiskError::Failed { .. } => self.file_error(volume, error),
            DiskError::Full
            | DiskError::Missing { .. }
            | DiskError::Corrupt { .. }
            | DiskError::Closed => error.into(),
        }
    }

    /// Finds the segment files on the working volumes.
    async fn segment_files(&self) -> Result<BTreeMap<u32, SegmentFile>, StoreError> {
        let disk = self.shared.env.disk();
        let volumes = &self.shared.volumes;
        let mut files: BTreeMap<u32, SegmentFile> = BTreeMap::new();
        for volume in volumes.working() {
            let listed = match disk.volume(volume).list().await {
                Ok(listed) => listed,
                Err(error @ DiskError::Failed { .. }) if self.shared.isolate(volume, &error) => {
                    continue;
                }
                Err(error) => return Err(self.shared.disk_error(error)),
            };
            for (name, length) in listed {
                let Some(number) = segment::number_of(&name) else { continue };
                let found = SegmentFile { volume, length };
                let kept = files.entry(number).or_insert(found);
                if kept.volume == volume {
                    continue;
                }
                // A crash can leave an empty file without a row. Its number is then reused if its
                // volume is absent at the next start.
                let spare = if kept.length == 0 { std::mem::replace(kept, found) } else { found };
                if spare.length > 0 {
                    let [first, second] = [kept.volume, volume].map(|it| &volumes.list[it].path);
                    let detail = format!(
                        "{first} and {second} both have the segment {name}; move the copy away"
                    );
                    return Err(DiskError::Failed { detail }.into());
                }
                if volumes.list[spare.volume].read_only.is_none()
                    && let Err(error) = disk.volume(spare.volume).remove(&name).await
                {
                    tracing::warn!(name, err = %error, "cannot delete an empty segment file");
                }
            }
        }
        files.iter().for_each(|(number, file)| volumes.set_home(*number, file.volume));
        Ok(files)
    }

    async fn index_value(&self, key: &'static [u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.shared.env.disk().get(Map::Segments, key.into()).await;
        value.map_err(|error| self.shared.disk_error(error))
    }

    /// Loads the segment table. Returns the segments whose deletion was interrupted.
    async fn load_table(&mut self) -> Result<BTreeSet<u32>, StoreError> {
        let totals = self.index_value(TOTALS_KEY).await?;
        self.table.totals = totals.and_then(|value| Totals::decode(&value)).unwrap_or_default();
        let saved = self.index_value(SAVED_BYTES_KEY).await?;
        self.table.saved_bytes = saved.and_then(|value| index::decode_number(&value)).unwrap_or(0);
        let disk = self.shared.env.disk();
        let mut doomed = BTreeSet::new();
        let (mut from, until) = segments_range();
        loop {
            let page = disk.scan(Map::Segments, from, until.clone(), STORE_STEP_RECORDS).await;
            let page = page.map_err(|error| self.shared.disk_error(error))?;
            for (key, value) in &page {
                let (Some(number), Some(segment)) = (segment_in(key), Segment::decode(value))
                else {
                    continue;
                };
                if segment.doomed {
                    doomed.insert(number);
                } else {
                    self.table.set(number, segment);
                }
            }
            match page.last() {
                Some((last, _)) if page.len() == STORE_STEP_RECORDS => {
                    from = index::key_after(last)
                }
                Some(_) | None => return Ok(doomed),
            }
        }
    }

    /// Reconciles the index with one segment file. Returns `false` if the file is shorter than its
    /// indexed length.
    async fn recover_segment(
        &mut self,
        number: u32,
        SegmentFile { volume, length }: SegmentFile,
        is_rebuilding: bool,
    ) -> Result<bool, StoreError> {
        let known = self.table.segments().get(&number).copied();
        let from = known.map_or(0, |segment| segment.indexed);
        if length < from {
            tracing::error!(number, length, indexed = from, "segment file is truncated");
            self.mark_lost_after(number, length).await?;
            let mut update = IndexUpdate::new(&self.table);
            update.indexed(number, length);
            let changes = update.finish();
            self.commit(changes, Durability::Buffered).await?;
            return Ok(false);
        }
        if length > from {
            let file = self.shared.segment_file(number).await;
            let file = file.map_err(|error| self.read_error(volume, error))?;
            // After a process kill the tail may exist only in the page cache. Once it is indexed, a
            // retried put is acknowledged without another write, so it must be durable first.
            file.sync().await.map_err(|error| self.file_error(volume, error))?;
            // Some file systems serve even direct reads from the page cache.
            file.evict().await.map_err(|error| self.read_error(volume, error))?;
            let index_lost = known.is_none() || is_rebuilding;
            let tail = Tail { number, volume, file, from, until: length, index_lost };
            self.recover_tail(&tail).await?;
        }
        if !self.table.segments().contains_key(&number) {
            // The file was created just before a crash, or has no intact record.
            self.shared.open_files().pop(&number);
            self.delete_segment_file(number).await?;
        }
        Ok(true)
    }

    /// Indexes every intact record in a segment's tail, and truncates anything after the last one.
    async fn recover_tail<F: DiskFile>(&mut self, tail: &Tail<F>) -> Result<(), StoreError> {
        let mut at = tail.from;
        let mut end = tail.from;
        let mut records = 0;
        let mut false_records = 0;
        loop {
            let mut step = Vec::new();
            let mut ended = false;
            while step.len() < STORE_STEP_RECORDS {
                if let Some(header) = self.record_at(tail, at).await? {
                    step.push(ReplayedRecord { offset: at, header });
                    at += header.record_bytes();
                    end = at;
                    continue;
                }
                // Skip to the next header, so that corruption does not lose the acknowledged
                // records after it.
                false_records += 1;
                match self.next_header(tail, at + 1).await? {
                    Some(next) if false_records < STORE_FALSE_RECORDS_MAX => at = next,
                    Some(_) | None => {
                        ended = true;
                        break;
                    }
                }
            }
            records += step.len();
            self.index_replayed(tail, &step, end).await?;
            if ended {
                break;
            }
        }
        let torn = tail.until - end;
        if torn > 0 && !self.shared.volumes.is_read_only(tail.number) {
            tail.file.truncate(end).await.map_err(|error| self.file_error(tail.volume, error))?;
            self.shared.metrics.torn_bytes.inc_by(torn);
        }
        tracing::info!(number = tail.number, records, torn, "segment recovered");
        Ok(())
    }

    /// Returns the header of the record at `offset`, if the record is intact.
    async fn record_at<F: DiskFile>(
        &self,
        tail: &Tail<F>,
        offset: u64,
    ) -> Result<Option<StoredHeader>, StoreError> {
        let head = self.read_tail(tail, offset, SEALED_HEADER_BYTES).await?;
        let Ok(header) = StoredHeader::decode(&head) else { return Ok(None) };
        // Only the first header is certain not to be part of a block.
        if offset == 0 && header.seal.is_some() != self.shared.env.is_encrypted() {
            let name = segment::name_of(tail.number);
            let state = header.seal.map_or("not ", |_| "");
            let detail = format!(
                "the segment {name} is {state}encrypted, so it does not belong to this data \
                 directory; move it away"
            );
            return Err(DiskError::Failed { detail }.into());
        }
        let record = header.record;
        if offset + header.record_bytes() > tail.until {
            return Ok(None);
        }
        let payload_at = offset + header.header_bytes() as u64;
        let payload = self.read_tail(tail, payload_at, record.payload_bytes as usize).await?;
        let Some((block, _)) = self.shared.unpack(header, payload.clone()).await else {
            return Ok(None);
        };
        // Verify the CID too, because after a gap the data inside a block can look like a record.
        let whole = move || header.fits(&payload) && record.cid.matches(&block);
        Ok(self.shared.env.compute(whole).await.then_some(header))
    }

    /// Returns the offset of the first valid header at or after `from`.
    async fn next_header<F: DiskFile>(
        &self,
        tail: &Tail<F>,
        from: u64,
    ) -> Result<Option<u64>, StoreError> {
        let mut at = from;
        while at + RECORD_HEADER_BYTES as u64 <= tail.until {
            let window = self.read_tail(tail, at, SEARCH_BYTES + SEALED_HEADER_BYTES - 1).await?;
            let starts = window.windows(RECORD_MAGIC.len()).enumerate();
            for (index, _) in starts.filter(|(_, bytes)| **bytes == RECORD_MAGIC) {
                if StoredHeader::decode(&window[index..]).is_ok() {
                    return Ok(Some(at + index as u64));
                }
            }
            at += SEARCH_BYTES as u64;
        }
        Ok(None)
    }

    /// Reads part of the tail. An unreadable range is returned as empty.
    async fn read_tail<F: DiskFile>(
        &self,
        tail: &Tail<F>,
        offset: u64,
        bytes: usize,
    ) -> Result<Bytes, StoreError> {
        // After a failed sync, the page cache can hold records that never reached the device. The
        // kernel considers them clean, so no later sync writes them.
        let read = if self.bugs.has(Bug::TrustPageCache) {
            tail.file.read_at(offset, bytes).await
        } else {
            tail.file.read_uncached_at(offset, bytes).await
        };
        match read {
            Ok(bytes) => Ok(bytes),
            Err(DiskError::Corrupt { .. }) => Ok(Bytes::new()),
            Err(error) => Err(self.read_error(tail.volume, error)),
        }
    }

    /// Adds replayed records to the index, and sets the segment's indexed length to `end`.
    async fn index_replayed<F>(
        &mut self,
        tail: &Tail<F>,
        records: &[ReplayedRecord],
        end: u64,
    ) -> Result<(), StoreError> {
        if records.is_empty() {
            return Ok(());
        }
        let keys = records.iter().map(|record| block_key(&record.header.record.cid)).collect();
        let values = self.shared.env.disk().get_many(Map::Blocks, keys).await;
        let values = values.map_err(|error| self.shared.disk_error(error))?;
        let known = records.iter().zip(values).filter_map(|(record, value)| {
            Some((record.header.record.cid, BlockEntry::decode(&value?)?))
        });
        let mut locations: BTreeMap<Cid, BlockEntry> = known.collect();
        let mut update = IndexUpdate::new(&self.table);
        for ReplayedRecord { offset, header: stored } in records {
            let header = &stored.record;
            let old = locations.get(&header.cid).copied();
            if header.moved && old.is_none() && !tail.index_lost {
                // The block was freed while it was being moved.
                continue;
            }
            if let Some(old) = old {
                update.vacate(&header.cid, old);
            }
            // The later record wins, because it replaced one that was corrupt or being compacted.
            let entry = BlockEntry::of_record(tail.number, *offset, stored);
            update.set_location(&header.cid, entry);
            locations.insert(header.cid, entry);
            if !header.moved || tail.index_lost {
                update.add_reference(&header.cid, &header.owner, header.root);
            }
            if tail.index_lost {
                update.add_reference(&header.cid, &PLACEHOLDER_OWNER, false);
            }
        }
        update.indexed(tail.number, end);
        let changes = update.finish();
        self.commit(changes, Durability::Buffered).await
    }

    /// Marks the blocks of missing segment files as corrupt, unless a volume may bring them back.
    async fn note_lost_files(
        &mut self,
        files: &BTreeMap<u32, SegmentFile>,
    ) -> Result<(), StoreError> {
        let is_lost = |number: &u32| !files.contains_key(number);
        let lost: Vec<u32> = self.table.segments().keys().copied().filter(is_lost).collect();
        if self.shared.volumes.first_failed().is_some() {
            self.shared.volumes.add_absent(lost);
            return Ok(());
        }
        self.shared.lost_files.store(lost.len() as u64, Ordering::Relaxed);
        for number in lost {
            let Segment { indexed, live: bytes, .. } = self.table.segment(number);
            if bytes > 0 {
                tracing::error!(
                    number,
                    bytes,
                    "segment file is missing; check that its disk is mounted"
                );
                self.mark_lost_after(number, 0).await?;
            }
            if indexed > 0 {
                // Keep the row so that the number is not reused. If the file returns, it is
                // replayed from the start.
                let mut update = IndexUpdate::new(&self.table);
                update.indexed(number, 0);
                let changes = update.finish();
                self.commit(changes, Durability::Buffered).await?;
            }
        }
        Ok(())
    }

    /// Marks a segment's blocks that extend past offset `end` as corrupt, so that repair restores
    /// them and no peer counts them as replicas.
    async fn mark_lost_after(&mut self, number: u32, end: u64) -> Result<(), StoreError> {
        let (mut from, until) = index::range_of(&index::records_of(number));
        let mut given_up = 0;
        loop {
            let disk = self.shared.env.disk();
            let page = disk.scan(Map::Segments, from, until.clone(), STORE_STEP_RECORDS).await;
            let page = page.map_err(|error| self.shared.disk_error(error))?;
            let mut update = IndexUpdate::new(&self.table);
            for (key, value) in &page {
                let (Some(cid), Some(at)) = (block_in(value), index::offset_in(key)) else {
                    continue;
                };
                if let Some(entry) = self.shared.lookup(&cid).await?
                    && let BlockLocation::Segment { number: its, offset, .. } = entry.location()
                    && (its, offset) == (number, at)
                    && at + self.table.footprint(entry.stored_bytes()) > end
                {
                    update.vacate(&cid, entry);
                    update.set_location(&cid, BlockLocation::Corrupt.into());
                    given_up += 1;
                }
            }
            let changes = update.finish();
            self.commit(changes, Durability::Buffered).await?;
            match page.last() {
                Some((last, _)) if page.len() == STORE_STEP_RECORDS => {
                    from = index::key_after(last)
                }
                Some(_) | None => break,
            }
        }
        self.shared.metrics.corrupt_blocks.inc_by(given_up);
        tracing::error!(
            number,
            blocks = given_up,
            "blocks of a segment were lost and will be repaired from other replicas"
        );
        Ok(())
    }

    /// Makes the last segment the active one, if it has room.
    async fn reopen_last(&mut self, whole: &BTreeSet<u32>) -> Result<(), StoreError> {
        let Some((number, segment)) = self.table.segments().last_key_value() else { return Ok(()) };
        let number = *number;
        // Never append to a truncated file, because stale locations past its end would point at new
        // data.
        if whole.contains(&number)
            && segment.indexed < self.segment_limit()
            && let Some(volume) = self.shared.volumes.home(number)
            && self.shared.volumes.is_writable(volume)
        {
            let file = self.shared.segment_file(number).await;
            let file =
                self.unless_absent(number, file.map_err(|it| self.read_error(volume, it)))?;
            self.active = file.map(|file| ActiveSegment { number, volume, file });
        }
        Ok(())
    }
}
