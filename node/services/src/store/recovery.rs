//! Crash recovery, which reconciles the index with the segment files before the writer starts.
//!
//! After a crash, the index holds a prefix of its writes and the segments hold at least every
//! acknowledged record. Recovery replays each segment from its indexed length, verifies each record
//! against its CID and indexes it. It truncates a record that the end of the file cuts short, and keeps
//! any other invalid range as a gap.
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
use node_runtime::env::{Disk, DiskError, DiskFile, Durability, Env, Map, Opaque};
use protocol_base::Instant;
use protocol_base::fault_injection::Bugs;
use protocol_base::index::{
    self, COMPLETE_KEY, SAVED_BYTES_KEY, Segment, TOTALS_KEY, Totals, segment_in,
};
use protocol_base::limits::STORE_STEP_RECORDS;

use super::error::StoreError;
use super::handle::Shared;
use super::segment::{self, SegmentTable};
use super::settings::StoreSettings;
use super::skipped::SKIPPED_RANGES;
use super::space::ReportedSpace;
use super::task::{ActiveSegment, Writer, segments_range};
use super::update::IndexUpdate;

/// A segment file that was found on a volume.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentFile {
    pub(super) volume: usize,
    pub(super) length: u64,
}

impl<E: Env> Writer<E> {
    /// Recovers the store and returns its writer.
    pub(super) async fn recover(
        shared: Opaque<Shared<E>>,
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
            bugs: Bugs::injected(),
            settings: settings.fitted_to(smallest),
            table: SegmentTable::new(Arc::clone(&shared.volumes), shared.header_bytes()),
            target: None,
            avoid_until: vec![Instant::ZERO; shared.volumes.list.len()],
            reported: vec![ReportedSpace::default(); shared.volumes.list.len()],
            gaps_changed_at: shared.env.now(),
            shared,
            active: None,
            next_number: 1,
            victim: None,
            steps_since_command: 0,
            blocked: false,
            is_idle: false,
            is_draining: false,
            freed_small_bytes: 0,
            unsynced_releases: 0,
            room: None,
        };
        let (files, with_skipped_ranges) = writer.segment_files().await?;
        let doomed = writer.load_table().await?;
        let is_complete = writer.index_value(COMPLETE_KEY).await?.is_some();
        writer.check_rebuild(is_complete)?;
        let last_known = writer.table.segments().keys().chain(&doomed).chain(files.keys()).max();
        writer.next_number = last_known.map_or(1, |last| last + 1);
        for number in &doomed {
            let deleted = writer.delete_segment_file(*number).await;
            writer.unless_absent(*number, deleted)?;
        }
        for volume in with_skipped_ranges {
            // Without the list, the first read of each block finds the damage.
            if let Err(err) = Box::pin(writer.apply_skipped_ranges(volume)).await {
                writer.shared.check()?;
                tracing::warn!(%err, "cannot mark the blocks that a move could not read");
            }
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

    /// Finds the segment files on the working volumes, and the volumes that have [`SKIPPED_RANGES`].
    async fn segment_files(&self) -> Result<(BTreeMap<u32, SegmentFile>, Vec<usize>), StoreError> {
        let disk = self.shared.env.disk();
        let volumes = &self.shared.volumes;
        let mut files: BTreeMap<u32, SegmentFile> = BTreeMap::new();
        let mut with_skipped_ranges = Vec::new();
        for volume in volumes.working() {
            let listed = match disk.volume(volume).list().await {
                Ok(listed) => listed,
                Err(error @ DiskError::Failed { .. }) if self.shared.isolate(volume, &error) => {
                    continue;
                }
                Err(error) => return Err(self.shared.disk_error(error)),
            };
            for (name, length) in listed {
                with_skipped_ranges.extend((name == SKIPPED_RANGES).then_some(volume));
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
        Ok((files, with_skipped_ranges))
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
    pub(super) async fn recover_segment(
        &mut self,
        number: u32,
        SegmentFile { volume, length }: SegmentFile,
        is_rebuilding: bool,
    ) -> Result<bool, StoreError> {
        let known = self.table.segments().get(&number).copied();
        let from = known.map_or(0, |segment| segment.indexed);
        if length < from {
            tracing::error!(number, length, indexed = from, "segment file is truncated");
            self.mark_lost_after(number, Some(length)).await?;
            return Ok(false);
        }
        if length > from {
            let index_lost = known.is_none() || is_rebuilding;
            self.recover_tail(number, SegmentFile { volume, length }, index_lost).await?;
        }
        if !self.table.segments().contains_key(&number) {
            // The file was created just before a crash, and is too short to hold a record.
            self.shared.open_files().pop(&number);
            self.delete_segment_file(number).await?;
        }
        Ok(true)
    }

    /// Indexes the records and gaps after a segment's indexed length, and truncates a torn record.
    async fn recover_tail(
        &mut self,
        number: u32,
        found: SegmentFile,
        index_lost: bool,
    ) -> Result<(), StoreError> {
        let replay = self.start_replay(number, found, index_lost).await;
        let mut replay = replay.map_err(|error| self.file_error(found.volume, error))?;
        let mut end = self.table.segment(number).indexed;
        let mut records = 0;
        let mut gaps = 0;
        while end < found.length {
            let step = self.replay_step(&mut replay, end..found.length).await?;
            if step.end > end {
                let mut update = IndexUpdate::new(&self.table);
                self.index_step(&mut update, &replay, &step).await?;
                update.indexed(number, step.end);
                let changes = update.finish();
                self.commit(changes, Durability::Buffered).await?;
                self.step_committed(&replay, &step);
            }
            end = step.end;
            records += step.records.len();
            gaps += step.gaps.len();
            if step.is_torn {
                break;
            }
        }
        let torn = found.length - end;
        if torn > 0 && !self.shared.volumes.is_read_only(number) {
            replay
                .file
                .truncate(end)
                .await
                .map_err(|error| self.file_error(found.volume, error))?;
            self.shared.metrics.torn_bytes.inc_by(torn);
        }
        tracing::info!(number, records, gaps, torn, "segment recovered");
        Ok(())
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
                self.mark_lost_after(number, None).await?;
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

    /// Takes blocks out of the inventory, so that repair restores them: those that extend past the `length` of a
    /// segment's file, or all of them if it has no file.
    async fn mark_lost_after(
        &mut self,
        number: u32,
        length: Option<u64>,
    ) -> Result<(), StoreError> {
        let mut blocks = 0;
        let mut next = Some(0);
        while let Some(from) = next {
            let page = self.shared.records_in(number, from).await?;
            next = page.last().map(|(offset, _)| offset + 1);
            let mut update = IndexUpdate::new(&self.table);
            for (offset, cid) in page {
                let block = self.shared.locate(cid).await?.filter(|it| it.is_at(number, offset));
                let Some(block) = block else { continue };
                let end = offset + self.table.footprint(block.entry.stored_bytes());
                match length {
                    Some(length) if end <= length || block.is_suspect => continue,
                    Some(_) => self.suspect(&mut update, &cid, block.entry),
                    None => update.forget(&cid, block),
                }
                blocks += 1;
            }
            if !update.is_empty() {
                let changes = update.finish();
                self.commit(changes, Durability::Buffered).await?;
            }
        }
        self.shared.metrics.corrupt_blocks.inc_by(blocks);
        self.shared.count_lost_writes(number, blocks);
        tracing::error!(
            number,
            blocks,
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
                self.unless_absent(number, file.map_err(|it| self.file_error(volume, it)))?;
            self.active = file.map(|file| ActiveSegment { number, volume, file });
        }
        Ok(())
    }
}
