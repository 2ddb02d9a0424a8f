//! The writer task, which makes all changes to the blocks and references of a store.
//!
//! It runs commands in order, batches queued puts and claims into groups, and compacts in small
//! steps between them. It owns the segment table and the active segment. After a fatal error it
//! does not touch the disk again.

use std::sync::atomic::Ordering;

use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, Map, Opaque};
use protocol_base::Instant;
use protocol_base::fault_injection::Bugs;
use protocol_base::index::{self, SEGMENT_KEYS, Segment, segment_key};
use protocol_base::limits::{STORE_GROUP_BYTES_MAX, STORE_QUEUE_COMMANDS_MAX};
use tokio::sync::{mpsc, oneshot};

use super::changes::BatchChanges;
use super::command::Command;
use super::error::StoreError;
use super::group::GroupWrite;
use super::handle::Shared;
use super::segment::{self, SegmentTable};
use super::settings::StoreSettings;
use super::space::{FreeSpace, ReportedSpace};
use super::update::{Changes, IndexUpdate};

/// The segment that is being appended to.
pub(super) struct ActiveSegment<F> {
    pub(super) number: u32,
    pub(super) volume: usize,
    pub(super) file: F,
}

/// State of the writer.
pub(super) struct Writer<E: Env> {
    pub(super) shared: Opaque<Shared<E>>,
    pub(super) bugs: Bugs,
    pub(super) settings: StoreSettings,
    pub(super) table: SegmentTable,
    pub(super) active: Option<ActiveSegment<<E::Disk as Disk>::File>>,
    /// Greater than every number used so far, so that no number names two files.
    pub(super) next_number: u32,
    /// The segment being compacted, and the offset at which its next step starts.
    pub(super) victim: Option<(u32, u64)>,
    /// The compaction steps that have moved blocks since the last command.
    pub(super) steps_since_command: u32,
    /// When the store started, or a gap last read differently.
    pub(super) gaps_changed_at: Instant,
    /// Compaction could not proceed. It is retried after the next command.
    pub(super) blocked: bool,
    /// No command has arrived for a while.
    pub(super) is_idle: bool,
    /// New blocks and references are refused.
    pub(super) is_draining: bool,
    /// Bytes of freed small blocks that may still take space in the index.
    pub(super) freed_small_bytes: u64,
    /// References that releases have removed since the last of them that was synced.
    pub(super) unsynced_releases: usize,
    pub(super) room: Option<FreeSpace>,
    /// For each volume, what its file system last reported.
    pub(super) reported: Vec<ReportedSpace>,
    /// The volume for the next records. `None` if no volume takes any.
    pub(super) target: Option<usize>,
    /// For each volume, the time until which the writer prefers other volumes because this one was full.
    pub(super) avoid_until: Vec<Instant>,
}

impl<E: Env> Writer<E> {
    /// Runs until it is stopped, the last handle is dropped or the disk fails.
    pub(super) async fn run(mut self, mut queue: mpsc::Receiver<Command>) {
        let mut next = None;
        while let Some(command) = self.next_command(&mut next, &mut queue).await {
            self.shared.progress.begin();
            (self.blocked, self.is_idle, self.steps_since_command) = (false, false, 0);
            match command {
                Command::Put(put) => {
                    next = self.perform_group(GroupWrite::Put(put), &mut queue).await;
                }
                Command::Claim(claim) => {
                    next = self.perform_group(GroupWrite::Claim(claim), &mut queue).await;
                }
                Command::Release { owners, durability, reply } => {
                    // The release happens even if its caller was cancelled.
                    reply.send(self.release_step(owners, durability).await).ok();
                }
                Command::DeleteRanges { wanted, guard, reply } => {
                    reply.send(self.delete_step(&wanted, &guard).await).ok();
                }
                Command::SetAccepting { is_open, reply } => {
                    self.is_draining = !is_open;
                    reply.send(Ok(())).ok();
                }
                Command::MarkCorrupt { cid, evidence, reply } => {
                    reply.send(self.mark_corrupt(cid, evidence).await).ok();
                }
                Command::Reinstate { cid, verified, reply } => {
                    reply.send(self.reinstate(cid, verified).await).ok();
                }
                Command::RetryGap { after, reply } => {
                    reply.send(Box::pin(self.retry_gap(after)).await).ok();
                }
                Command::Reattach { volume, read_only, reply } => {
                    reply.send(Box::pin(self.reattach(volume, read_only)).await).ok();
                }
                Command::NoteVerified { cid, location, checksum } => {
                    // After an error, the next read hashes the block again.
                    self.note_verified(&cid, location, checksum).await.ok();
                }
                Command::NoteAbsent { reply } => {
                    reply.send(self.note_absent().await).ok();
                }
                Command::Stop { reply } => {
                    self.stop(Some(reply)).await;
                    return;
                }
            }
            // Compact after every command, so that a stream of puts cannot starve compaction.
            self.compact().await;
            if self.shared.check().is_err() {
                return;
            }
        }
        self.stop(None).await;
    }

    /// Waits for the next command and compacts meanwhile. Returns `None` once all handles are
    /// dropped.
    async fn next_command(
        &mut self,
        next: &mut Option<Command>,
        queue: &mut mpsc::Receiver<Command>,
    ) -> Option<Command> {
        if let Some(command) = next.take() {
            return Some(command);
        }
        loop {
            // An index flush can take arbitrarily long, so it must not count as a stall.
            self.shared.progress.pause();
            match queue.try_recv() {
                Ok(command) => return Some(command),
                Err(mpsc::error::TryRecvError::Disconnected) => return None,
                Err(mpsc::error::TryRecvError::Empty) if self.has_garbage() => {
                    self.shared.progress.begin();
                    self.compact().await;
                    continue;
                }
                Err(mpsc::error::TryRecvError::Empty) if self.is_idle && self.needs_flush() => {
                    self.flush_index().await;
                    continue;
                }
                Err(mpsc::error::TryRecvError::Empty) => {}
            }
            let Some(pause) = self.idle_timeout() else { return queue.recv().await };
            let until = self.shared.env.now().after(pause);
            tokio::select! {
                biased; // commands before idle work
                command = queue.recv() => return command,
                () = self.shared.env.sleep_until(until) => {
                    (self.blocked, self.is_idle) = (false, true);
                }
            }
        }
    }

    /// Commits `first` and the puts and claims queued behind it as one group. Returns the command
    /// of another kind that ended the group, if any.
    async fn perform_group(
        &mut self,
        first: GroupWrite,
        queue: &mut mpsc::Receiver<Command>,
    ) -> Option<Command> {
        let has_room = |group: &[GroupWrite], bytes: u64| {
            let continues = matches!(group.last(), Some(GroupWrite::Put(put)) if put.has_follower);
            group.len() < STORE_QUEUE_COMMANDS_MAX
                && bytes < self.settings.segment_bytes
                && (continues || bytes < STORE_GROUP_BYTES_MAX.into())
        };
        let mut bytes = first.block_bytes();
        let mut group = vec![first];
        let mut next = None;
        while has_room(&group, bytes) {
            let member = match queue.try_recv() {
                Ok(Command::Put(put)) => GroupWrite::Put(put),
                Ok(Command::Claim(claim)) => GroupWrite::Claim(claim),
                Ok(other) => {
                    next = Some(other);
                    break;
                }
                Err(_) => break,
            };
            bytes += member.block_bytes();
            group.push(member);
        }
        self.perform(group).await;
        next
    }

    /// Writes the changes and applies them to the segment table.
    pub(super) async fn commit(
        &mut self,
        mut changes: Changes,
        durability: Durability,
    ) -> Result<(), StoreError> {
        self.shared.check()?;
        let batch = std::mem::take(&mut changes.batch);
        self.write(batch, durability).await?;
        self.shared.progress.advance();
        self.table.apply(changes);
        self.publish_usage();
        Ok(())
    }

    /// Writes a batch. Errors are classified by [`Self::fatal`].
    ///
    /// Every change to blocks or references must pass through here, or repair will not notice it.
    pub(super) async fn write(
        &self,
        batch: Batch,
        durability: Durability,
    ) -> Result<(), StoreError> {
        let changes = BatchChanges::of(&batch);
        let written = self.shared.env.disk().write(batch, durability).await;
        // Record after an error too, because part of a failed write may be visible.
        self.shared.changes.record(changes);
        written.map_err(|error| self.fatal(error))
    }

    /// Converts a write error. Any error but a full or closed disk fails the store, because the
    /// state on disk is then unknown.
    pub(super) fn fatal(&self, error: DiskError) -> StoreError {
        match error {
            DiskError::Full => self.full(),
            DiskError::Closed => StoreError::Disk(DiskError::Closed),
            DiskError::Failed { .. } | DiskError::Missing { .. } | DiskError::Corrupt { .. } => {
                let detail = error.to_string();
                self.shared.fail(detail.clone());
                DiskError::Failed { detail }.into()
            }
        }
    }

    /// Ensures that there is an active segment with room on the chosen volume.
    pub(super) async fn ensure_active(&mut self) -> Result<(), StoreError> {
        let is_usable = self.active.as_ref().is_some_and(|active| {
            Some(active.volume) == self.target
                && self.table.segment(active.number).indexed < self.segment_limit()
        });
        if is_usable { Ok(()) } else { self.rotate().await }
    }

    /// Closes the active segment and starts a new one on the chosen volume.
    pub(super) async fn rotate(&mut self) -> Result<(), StoreError> {
        let Some(volume) = self.target else { return Err(self.full()) };
        let number = self.next_number;
        // A failed attempt may leave the file behind, so it uses up the number too.
        self.next_number += 1;
        let disk = self.shared.env.disk().volume(volume);
        let file = match disk.open(&segment::name_of(number), true).await {
            Ok(file) => file,
            Err(DiskError::Full) => return Err(self.note_full(volume)),
            Err(error) => return Err(self.file_error(volume, error)),
        };
        let mut batch = Batch::default();
        batch.put(Map::Segments, segment_key(number), Segment::default().encode());
        // Sync the row before the first record is written. Recovery can then conclude that the
        // index was lost if a segment has records but no row.
        self.write(batch, Durability::Synced).await?;
        self.shared.volumes.set_home(number, volume);
        self.table.set(number, Segment::default());
        self.active = Some(ActiveSegment { number, volume, file });
        tracing::debug!(number, volume, "segment created");
        Ok(())
    }

    /// Syncs the index and makes later calls fail.
    async fn stop(&mut self, reply: Option<oneshot::Sender<()>>) {
        if self.shared.check().is_ok() {
            let changes = IndexUpdate::new(&self.table).finish();
            if let Err(error) = self.commit(changes, Durability::Synced).await {
                tracing::warn!(err = %error, "cannot sync the block index at shutdown");
            }
        }
        self.shared.stop();
        if let Some(reply) = reply {
            // The caller may have been cancelled.
            reply.send(()).ok();
        }
    }

    /// Publishes the usage to the handles and the metrics.
    pub(super) fn publish_usage(&self) {
        let used = self.table.used_bytes();
        let blocks = self.table.totals.blocks.saturating_sub(self.table.absent_blocks);
        *self.shared.figures.lock() = self.table.figures();
        self.shared.used_bytes.store(used, Ordering::Relaxed);
        self.shared.blocks.store(blocks, Ordering::Relaxed);
        self.shared.metrics.used_bytes.set(i64::try_from(used).unwrap_or(i64::MAX));
        self.shared.metrics.blocks.set(i64::try_from(blocks).unwrap_or(i64::MAX));
    }
}

/// Returns the key range of the segment rows in `Map::Segments`.
pub(super) fn segments_range() -> (bytes::Bytes, Option<bytes::Bytes>) {
    index::range_of(SEGMENT_KEYS)
}
