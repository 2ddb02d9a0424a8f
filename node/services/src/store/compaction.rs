//! Segment compaction: copies a segment's live blocks to the active segment in their order, then deletes its file.
//!
//! A segment qualifies when over half of it is garbage. The threshold is lower when the store is
//! idle, and lower still when a put needs the space. Each step copies a bounded number of bytes, so
//! puts are delayed only briefly. The file is deleted only after the index durably records that it
//! has no live blocks. The segments of a draining volume are compacted whatever their garbage.
//!
//! A segment that cannot be emptied keeps its file, and `holes` frees its garbage unless the volume is draining.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Batch, Database, Disk, DiskError, Durability, Env, Map};
use protocol_base::Cid;
use protocol_base::index::{self, BlockEntry, Segment, block_in, segment_key};
use protocol_base::invariant::guard;
use protocol_base::limits::{STORE_GROUP_BYTES_MAX, STORE_RECLAIM_STEP_BYTES, STORE_STEP_RECORDS};

use super::error::StoreError;
use super::garbage::{GarbageIndex, Urgency};
use super::read::ReadResult;
use super::segment;
use super::suspects::Located;
use super::task::Writer;
use super::update::IndexUpdate;

/// An idle store also compacts while it has more than one byte of garbage per this many live bytes.
/// It starts with the segments that have the largest share of garbage.
const IDLE_STORE_DIVISOR: u64 = 32;

/// Bytes of freed small blocks that make an index flush worthwhile. A flush writes a few files.
const UNFLUSHED_BYTES_MAX: u64 = 256 << 10;

/// Time without commands after which the store counts as idle.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// Delay before an idle store retries a compaction that lacked space.
const IDLE_RETRY_AFTER: Duration = Duration::from_secs(60);

/// A possibly live record in the segment being compacted.
struct RecordToMove {
    key: Bytes,
    cid: Cid,
    offset: u64,
    /// The block's verified checksum, if the index has it.
    verified: Option<u64>,
}

impl<E: Env> Writer<E> {
    /// Returns whether background compaction has work to do.
    pub(super) fn has_garbage(&self) -> bool {
        !self.blocked && (self.victim.is_some() || self.pick(self.urgency()).is_some())
    }

    /// Returns how long to wait without a command before starting idle compaction, or `None` if it
    /// has nothing to do.
    pub(super) fn idle_timeout(&self) -> Option<Duration> {
        let pause = match (self.is_idle, self.blocked) {
            (false, _) => IDLE_AFTER,
            (true, true) => IDLE_RETRY_AFTER,
            (true, false) => return None,
        };
        let is_worth_it =
            self.victim.is_some() || self.pick(Urgency::Idle).is_some() || self.needs_flush();
        is_worth_it.then_some(pause)
    }

    /// Returns whether enough small blocks were freed to justify flushing the index.
    pub(super) fn needs_flush(&self) -> bool {
        self.freed_small_bytes >= UNFLUSHED_BYTES_MAX
    }

    /// Flushes the index so that RocksDB can reclaim the space of freed small blocks.
    pub(super) async fn flush_index(&mut self) {
        // Reset this even on failure. The flush is retried once more blocks are freed.
        self.freed_small_bytes = 0;
        if let Err(error) = self.shared.env.disk().settle(Database::Blocks).await {
            let error = self.fatal(error);
            tracing::warn!(err = %error, "cannot compact the block index");
        }
    }

    fn urgency(&self) -> Urgency {
        if self.is_idle { Urgency::Idle } else { Urgency::Low }
    }

    /// Runs one background compaction step, if there is work.
    pub(super) async fn compact(&mut self) {
        if !self.has_garbage() {
            return;
        }
        match self.compaction_step(self.urgency()).await {
            Ok(true) => {}
            Ok(false) => self.blocked = true,
            // The next step continues without the volume that failed.
            Err(_) if self.table.absent().0.len() < self.shared.volumes.absent().0.len() => {
                self.blocked = self.note_absent().await.is_err();
            }
            Err(error) => {
                self.blocked = true;
                tracing::warn!(err = %error, "cannot reclaim space");
            }
        }
    }

    /// Chooses a volume for `bytes` more, and compacts until they fit or no more space can be
    /// reclaimed.
    pub(super) async fn make_room(&mut self, bytes: u64) -> Result<(), StoreError> {
        self.choose_volume(bytes).await?;
        // A client that keeps retrying would keep the store from ever becoming idle.
        if !self.fits(bytes) && self.needs_flush() {
            self.flush_index().await;
        }
        while !self.fits(bytes) {
            let has_advanced = match self.compaction_step(Urgency::Urgent).await {
                Err(StoreError::Full { .. }) => false,
                stepped => stepped?,
            };
            self.choose_volume(bytes).await?;
            if !has_advanced {
                break;
            }
        }
        Ok(())
    }

    /// Moves some blocks out of the segment being compacted, or deletes it if none are left.
    /// Returns whether that made progress.
    async fn compaction_step(&mut self, urgency: Urgency) -> Result<bool, StoreError> {
        self.note_absent().await?;
        let picked = self.victim.or_else(|| Some((self.pick(urgency)?, 0)));
        let Some((victim, from)) = picked else { return Ok(false) };
        let live = self.table.segment(victim).live;
        self.choose_volume(live).await?;
        let is_active = self.active.as_ref().is_some_and(|active| active.number == victim);
        let needs_room = live > 0 || is_active;
        // After an error, the next step picks a segment again.
        if self.victim.take().is_none() && needs_room && !self.fits_moved(victim, live) {
            // A compaction that cannot finish would use space without freeing any.
            return self.compact_in_place(victim).await;
        }
        if is_active {
            self.rotate().await?;
        }
        let candidates = self.candidates(victim, from).await?;
        if !candidates.is_empty() {
            self.victim = self.move_blocks(victim, candidates).await?.map(|next| (victim, next));
            return Ok(self.victim.is_some());
        }
        let needed = self.needed_ranges(victim).await?;
        if needed.is_empty() {
            self.remove_segment(victim).await?;
        } else if self.table.draining.contains(&victim) {
            // The file leaves with its disk, so it stays whole. The moves must be durable before the disk may go.
            self.commit(IndexUpdate::new(&self.table).finish(), Durability::Synced).await?;
            self.table.set_exhausted(victim, true);
            self.publish_usage();
        } else {
            self.punch_holes(victim, &needed).await?;
            self.table.set_exhausted(victim, true);
        }
        Ok(true)
    }

    /// Frees a segment's garbage without moving a block. Returns whether that made progress.
    async fn compact_in_place(&mut self, number: u32) -> Result<bool, StoreError> {
        if self.table.draining.contains(&number) {
            return Ok(false);
        }
        let needed = self.needed_ranges(number).await?;
        let is_done = self.punch_holes(number, &needed).await?;
        if is_done {
            self.table.set_exhausted(number, true);
        }
        Ok(is_done)
    }

    /// Lets compaction examine a segment from its start, because a part that was unreadable no longer is.
    pub(super) fn reconsider(&mut self, number: u32) {
        self.table.set_exhausted(number, false);
        self.publish_usage();
        self.victim.take_if(|(victim, _)| *victim == number);
    }

    /// Returns the next segment to compact. This runs after every command, so it must not visit all segments.
    fn pick(&self, urgency: Urgency) -> Option<u32> {
        let (live, garbage) = self.table.live_and_garbage();
        let draining = self.table.draining.iter().copied().find(|it| !self.table.is_exhausted(*it));
        let draining = draining.filter(|_| urgency != Urgency::Urgent);
        self.pick_sparse(urgency).or(draining).or_else(|| {
            if urgency != Urgency::Idle || garbage <= live / IDLE_STORE_DIVISOR {
                return None;
            }
            let dirtiest = self.table.reclaimable().filter_map(GarbageIndex::dirtiest);
            dirtiest.min().map(|(_, number)| number)
        })
    }

    /// Returns the segment with the fewest live bytes among those above the garbage threshold.
    fn pick_sparse(&self, urgency: Urgency) -> Option<u32> {
        // Compacting the active segment closes it, so a busy store first lets it grow.
        let spared = self.active.as_ref().map(|active| active.number).filter(|number| {
            urgency == Urgency::Low
                && self.table.segment(*number).indexed < self.settings.segment_bytes / 8
        });
        let sparsest = self.table.reclaimable().filter_map(|it| it.sparsest(urgency, spared));
        sparsest.min().map(|(_, number)| number)
    }

    /// Returns the bytes that the next step may move. Each step costs a hard disk several seeks, so steps grow to the
    /// size of a write group for as long as no command arrives.
    fn step_bytes(&self) -> u64 {
        let grown = STORE_RECLAIM_STEP_BYTES.saturating_mul(self.steps_since_command.max(1));
        grown.min(STORE_GROUP_BYTES_MAX).into()
    }

    async fn candidates(&self, victim: u32, from: u64) -> Result<Vec<RecordToMove>, StoreError> {
        let (_, until) = index::range_of(&index::records_of(victim));
        let from = index::record_key(victim, from);
        let found =
            self.shared.env.disk().scan(Map::Segments, from, until, STORE_STEP_RECORDS).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        let candidates = found.into_iter().filter_map(|(key, value)| {
            let cid = block_in(&value)?;
            let offset = index::offset_in(&key)?;
            Some(RecordToMove {
                key,
                cid,
                offset,
                verified: index::verified_checksum(&value, &cid),
            })
        });
        Ok(candidates.collect())
    }

    /// Copies live blocks to the active segment and updates the index. Returns the offset at which to continue, or
    /// `None` if there was no room.
    async fn move_blocks(
        &mut self,
        victim: u32,
        candidates: Vec<RecordToMove>,
    ) -> Result<Option<u64>, StoreError> {
        self.ensure_active().await?;
        let Some(number) = self.active.as_ref().map(|active| active.number) else {
            return Ok(None);
        };
        let start = self.table.segment(number).indexed;
        let mut update = IndexUpdate::new(&self.table);
        let mut parts = Vec::new();
        let mut moved_bytes = 0;
        let mut corrupt = None;
        let mut next = None;
        for RecordToMove { key, cid, offset, verified } in candidates {
            let block = self.shared.locate(cid).await?.filter(|it| it.is_at(victim, offset));
            let Some(Located { entry, is_suspect: false }) = block else {
                if block.is_none() {
                    update.drop_record_key(key);
                }
                next = Some(offset + 1);
                continue;
            };
            let taken = self.table.footprint(entry.stored_bytes());
            let beyond_step = moved_bytes + taken > self.step_bytes();
            if moved_bytes > 0 && beyond_step {
                break;
            }
            if !self.fits_moved(victim, moved_bytes + taken) {
                break;
            }
            next = Some(offset + 1);
            match self.shared.read_twice(&cid, entry).await? {
                ReadResult::Intact((Some(mut header), payload)) => {
                    update.vacate(&cid, entry.into());
                    header.record.moved = true;
                    parts.push(Bytes::from(header.encode()));
                    parts.push(payload);
                    let moved = BlockEntry::of_record(number, start + moved_bytes, &header);
                    update.set_location(&cid, moved);
                    if let Some(checksum) = verified {
                        update.set_verified(&cid, moved.location(), checksum);
                    }
                    moved_bytes += taken;
                }
                ReadResult::Intact((None, _)) | ReadResult::Corrupt => {
                    corrupt = Some(cid);
                    self.suspect(&mut update, &cid, entry);
                    // Reading a bad sector takes seconds, so let the puts in.
                    break;
                }
                ReadResult::Absent => return Err(DiskError::Closed.into()),
            }
        }
        if update.is_empty() {
            return Ok(next);
        }
        update.indexed(number, start + moved_bytes);
        let changes = update.finish();
        self.append(parts, true).await?;
        if let Err(error) = self.commit(changes, Durability::Buffered).await {
            self.truncate_active().await?;
            return Err(error);
        }
        corrupt.into_iter().for_each(|cid| self.shared.found_corrupt(cid));
        self.steps_since_command = self.steps_since_command.saturating_add(1);
        self.count_written(moved_bytes);
        self.shared.metrics.moved_bytes.inc_by(moved_bytes);
        Ok(next)
    }

    /// Deletes a segment that has no live blocks.
    async fn remove_segment(&mut self, number: u32) -> Result<(), StoreError> {
        let segment = self.table.segment(number);
        let is_active = self.active.as_ref().is_some_and(|active| active.number == number);
        guard(
            segment.live == 0 && !is_active,
            "a removed segment is closed and has no live block",
        )?;
        let mut batch = Batch::default();
        let doomed = Segment { doomed: true, ..segment };
        batch.put(Map::Segments, segment_key(number), doomed.encode());
        // This sync also covers the moves, so the new locations are durable before the old file is
        // deleted.
        self.write(batch, Durability::Synced).await?;
        let hole_bytes = self.table.remove(number);
        // The last reference to a file frees its space, which is slow. Leave that to the disk thread.
        self.shared.open_files().pop(&number);
        let forgotten = self.delete_segment_file(number).await;
        // A reader may have opened it again meanwhile.
        self.shared.open_files().pop(&number);
        forgotten?;
        self.room = None;
        self.publish_usage();
        self.shared.metrics.reclaimed_bytes.inc_by(segment.indexed - hole_bytes);
        tracing::debug!(number, bytes = segment.indexed, "segment removed");
        Ok(())
    }

    /// Deletes a segment's file, then its index row.
    pub(super) async fn delete_segment_file(&self, number: u32) -> Result<(), StoreError> {
        if self.shared.volumes.is_read_only(number) {
            // The row remains, so a start that can write to the volume repeats the deletion.
            return Ok(());
        }
        if let Some(volume) = self.shared.volumes.home(number) {
            match self.shared.env.disk().volume(volume).remove(&segment::name_of(number)).await {
                Ok(()) | Err(DiskError::Missing { .. }) => self.shared.volumes.forget(number),
                Err(error @ DiskError::Corrupt { .. }) => {
                    // The row remains, so the next start or return of the volume repeats the deletion.
                    self.warn_unfreed(volume, &error);
                    return Ok(());
                }
                Err(error) => return Err(self.file_error(volume, error)),
            }
        } else if self.shared.volumes.first_failed().is_some() {
            // The file may be on a volume that is out of use. Without its row, recovery would conclude that the
            // index was lost.
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.delete(Map::Segments, segment_key(number));
        self.write(batch, Durability::Buffered).await
    }
}
