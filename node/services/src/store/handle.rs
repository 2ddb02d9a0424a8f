//! [`Store`], the handle to the block store, and the state that it shares with the writer task.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use lru::LruCache;
use node_runtime::env::{Disk, DiskError, Durability, Env, Map, Opaque};
use parking_lot::Mutex;
use protocol_base::index;
use protocol_base::limits::{
    BLOCK_BYTES_MAX, HAS_CIDS_MAX, STORE_FILES_OPEN_MAX, STORE_OWNERS_MAX, STORE_QUEUE_BYTES_MAX,
    STORE_QUEUE_COMMANDS_MAX,
};
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, Instant, OwnerId};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::changes::ChangeTracker;
use super::command::{Claim, Command, Put};
use super::disk_errors::ErrorLedger;
use super::error::StoreError;
use super::metrics::StoreMetrics;
use super::progress::Progress;
use super::recent::RecentBlocks;
use super::segment::Figures;
use super::settings::{StoreSettings, Usage};
use super::suspects::Evidence;
use super::task::Writer;
use super::volumes::Volumes;

/// State shared by the writer and all handles.
pub(super) struct Shared<E: Env> {
    pub(super) env: E,
    /// The settings as configured. The writer has a copy that is fitted to the devices.
    pub(super) settings: StoreSettings,
    pub(super) volumes: Arc<Volumes>,
    /// Whether new records are compressed.
    pub(super) compresses: AtomicBool,
    pub(super) figures: Mutex<Figures>,
    pub(super) used_bytes: AtomicU64,
    pub(super) blocks: AtomicU64,
    /// Number of segment files that were missing at startup.
    pub(super) lost_files: AtomicU64,
    /// When the budget covers the failed reads of [`Store::retry_wanted`] so far.
    pub(super) retries_paid_at: Mutex<Instant>,
    /// See [`Store::returns`].
    pub(super) returns: AtomicU64,
    /// Whether blocks may lack references because the index was rebuilt.
    pub(super) has_unknown_references: AtomicBool,
    /// See [`Store::begin_reference_walk`].
    pub(super) has_late_placeholder: AtomicBool,
    /// See [`Store::hold_for`].
    pub(super) held_volumes: Mutex<BTreeSet<usize>>,
    /// Segments open for reading, by number.
    pub(super) files: Mutex<LruCache<u32, <E::Disk as Disk>::File>>,
    pub(super) metrics: StoreMetrics,
    pub(super) progress: Progress,
    pub(super) recent: Mutex<RecentBlocks>,
    pub(super) changes: ChangeTracker,
    pub(super) errors: Mutex<ErrorLedger>,
    /// Reports corrupt blocks to repair.
    found: mpsc::Sender<Cid>,
    /// The receiver of corrupt block reports, until [`Store::take_corrupt`] takes it.
    corrupt: Mutex<Option<mpsc::Receiver<Cid>>>,
    /// The first fatal error.
    failure: OnceLock<String>,
    failed: CancellationToken,
    stopped: AtomicBool,
}

impl<E: Env> Shared<E> {
    /// Marks the store as permanently failed.
    pub(super) fn fail(&self, detail: String) {
        if self.failure.set(detail).is_ok() {
            tracing::error!(err = self.failure.get(), "disk failed, store stopped");
        }
        self.failed.cancel();
    }

    /// Fails if the store has failed or stopped.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        if let Some(detail) = self.failure.get() {
            return Err(StoreError::Disk(DiskError::Failed { detail: detail.clone() }));
        }
        if self.stopped.load(Ordering::Acquire) { Err(StoreError::Stopped) } else { Ok(()) }
    }

    /// Counts, logs and reports a corrupt block.
    pub(super) fn found_corrupt(&self, cid: Cid) {
        self.metrics.corrupt_blocks.inc();
        tracing::warn!(%cid, "corrupt block detected");
        self.report_corrupt(cid);
    }

    /// Reports a corrupt block to repair.
    pub(super) fn report_corrupt(&self, cid: Cid) {
        // A dropped report is harmless: the index keeps the mark, and the next scrub reports it
        // again.
        self.found.try_send(cid).ok();
    }

    /// Records that the writer has ended.
    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    /// Converts a disk error, and fails the store if the error is fatal.
    pub(super) fn disk_error(&self, error: DiskError) -> StoreError {
        if let DiskError::Failed { detail } = &error {
            self.fail(detail.clone());
        }
        error.into()
    }
}

/// A handle to the block store. Clones share it.
pub struct Store<E: Env> {
    pub(super) shared: Opaque<Shared<E>>,
    pub(super) commands: mpsc::Sender<Command>,
    /// Limits the block bytes in the writer's queue.
    pub(super) room: Arc<Semaphore>,
}

impl<E: Env> Clone for Store<E> {
    fn clone(&self) -> Self {
        Self {
            shared: self.shared.clone(),
            commands: self.commands.clone(),
            room: Arc::clone(&self.room),
        }
    }
}

impl<E: Env> fmt::Debug for Store<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").field("usage", &self.usage()).finish_non_exhaustive()
    }
}

/// Recovers the store on the disk of `env` and starts its writer.
///
/// Cost: reads the segment data written since the index was last synced, or all of it if the index
/// is lost.
///
/// # Errors
/// [`StoreError::Disk`]
pub async fn start<E: Env>(env: E, settings: StoreSettings) -> Result<Store<E>, StoreError> {
    let metrics = StoreMetrics::default();
    metrics.capacity_bytes.set(i64::try_from(settings.capacity_bytes).unwrap_or(i64::MAX));
    let (found, corrupt) = mpsc::channel(CORRUPT_MAX);
    let shared = Opaque::new(Shared {
        env: env.clone(),
        settings: settings.clone(),
        volumes: Arc::new(Volumes::new(env.disk().volumes())),
        compresses: AtomicBool::new(false),
        figures: Mutex::default(),
        used_bytes: AtomicU64::new(0),
        blocks: AtomicU64::new(0),
        lost_files: AtomicU64::new(0),
        retries_paid_at: Mutex::new(Instant::ZERO),
        returns: AtomicU64::new(0),
        has_unknown_references: AtomicBool::new(false),
        has_late_placeholder: AtomicBool::new(false),
        held_volumes: Mutex::default(),
        files: Mutex::new(LruCache::new(FILES_OPEN_MAX)),
        metrics,
        progress: Progress::default(),
        recent: Mutex::default(),
        changes: ChangeTracker::new(),
        errors: Mutex::default(),
        found,
        corrupt: Mutex::new(Some(corrupt)),
        failure: OnceLock::new(),
        failed: CancellationToken::new(),
        stopped: AtomicBool::new(false),
    });
    let writer = Box::pin(Writer::recover(shared.clone(), settings)).await?;
    shared.has_unknown_references.store(shared.has_placeholder().await?, Ordering::Release);
    shared.has_late_placeholder.store(false, Ordering::Release);
    let (commands, queue) = mpsc::channel(STORE_QUEUE_COMMANDS_MAX);
    env.spawn("store", writer.run(queue));
    let room = Arc::new(Semaphore::new(STORE_QUEUE_BYTES_MAX as usize));
    Ok(Store { shared, commands, room })
}

/// Queued reports of corrupt blocks, at 36 bytes each. This covers a few seconds of scrubbing a
/// completely corrupt disk.
const CORRUPT_MAX: usize = 4096;

/// Keys read per seek when listing owners.
const OWNER_KEYS_MAX: usize = 64;

const FILES_OPEN_MAX: std::num::NonZeroUsize =
    match std::num::NonZeroUsize::new(STORE_FILES_OPEN_MAX) {
        Some(max) => max,
        None => std::num::NonZeroUsize::MIN,
    };

impl<E: Env> Store<E> {
    /// Stores a block with a reference from `owner`, and returns once both are durable.
    ///
    /// The caller must have verified `bytes` against `cid`. With [`OwnerId::REPAIR`], this replaces
    /// a corrupt replica and adds no reference. Waits while the writer's queue is full.
    /// Cancel-safe, but a cancelled put may still take effect.
    ///
    /// # Errors
    /// [`StoreError::Full`]; [`StoreError::TooLarge`]; [`StoreError::Disk`]; [`StoreError::Stopped`].
    pub async fn put(
        &self,
        cid: Cid,
        bytes: Bytes,
        owner: OwnerId,
        root: bool,
    ) -> Result<BlockOutcome, StoreError> {
        self.submit_put(cid, bytes, owner, root, false).await
    }

    /// Like [`Self::put`], for a buffer that this peer found to match `cid`. Downloads then compare
    /// its checksum instead of hashing it, so a wrong block passed here would be served.
    pub async fn put_verified(
        &self,
        cid: Cid,
        bytes: Bytes,
        owner: OwnerId,
        root: bool,
    ) -> Result<BlockOutcome, StoreError> {
        self.submit_put(cid, bytes, owner, root, true).await
    }

    async fn submit_put(
        &self,
        cid: Cid,
        bytes: Bytes,
        owner: OwnerId,
        root: bool,
        is_verified: bool,
    ) -> Result<BlockOutcome, StoreError> {
        self.shared.check()?;
        let too_large = StoreError::TooLarge { bytes: bytes.len() as u64 };
        let size = u32::try_from(bytes.len()).ok().filter(|size| *size <= BLOCK_BYTES_MAX);
        let size = size.ok_or(too_large)?;
        let room = Arc::clone(&self.room).acquire_many_owned(size.max(1)).await;
        let room = room.map_err(|_| StoreError::Stopped)?;
        let payload = self.pack(cid, bytes.clone()).await;
        self.call_writer(|reply| {
            let has_follower = false;
            let put =
                Put { cid, bytes, payload, owner, root, is_verified, has_follower, reply, room };
            Command::Put(put)
        })
        .await
    }

    /// Durably adds a reference from `owner` to each of `cids` that is stored. Returns their
    /// lengths in order, with `None` for missing blocks.
    pub async fn claim(
        &self,
        cids: Vec<Cid>,
        owner: OwnerId,
        root: bool,
    ) -> Result<Vec<Option<u32>>, StoreError> {
        let mut held = Vec::with_capacity(cids.len());
        for part in cids.chunks(HAS_CIDS_MAX) {
            let cids = part.to_vec();
            // New content usually matches no block, and a lookup shows that without queueing behind
            // a sync. If a block arrives in between, the put that follows finds it.
            let seen = self.has(cids.clone()).await?;
            held.extend(if seen.contains(&true) {
                self.call_writer(|reply| {
                    Command::Claim(Claim { cids, owner, root, is_restore: false, reply })
                })
                .await?
            } else {
                vec![None; seen.len()]
            });
        }
        Ok(held)
    }

    /// Returns whether each of `cids` is stored and not marked corrupt. Cost: one index lookup
    /// each.
    pub async fn has(&self, cids: Vec<Cid>) -> Result<Vec<bool>, StoreError> {
        Ok(self.lengths(cids).await?.iter().map(Option::is_some).collect())
    }

    /// Returns the length of each of `cids`, or `None` if it is missing or marked corrupt. Cost:
    /// one index lookup each.
    pub async fn lengths(&self, cids: Vec<Cid>) -> Result<Vec<Option<u32>>, StoreError> {
        self.shared.check()?;
        let keys = cids.iter().map(index::block_key).collect();
        let entries = self.shared.env.disk().get_many(Map::Blocks, keys).await;
        let entries = entries.map_err(|error| self.shared.disk_error(error))?;
        let absent = self.shared.volumes.absent();
        let length = |entry: Option<Bytes>| {
            let location = entry.and_then(|value| index::BlockLocation::decode(&value))?;
            absent
                .is_held(location)
                .then(|| u32::try_from(location.block_bytes()).unwrap_or(u32::MAX))
        };
        Ok(entries.into_iter().map(length).collect())
    }

    /// Sets whether the store accepts new blocks and references, until the next call or restart.
    ///
    /// Returns once all earlier writes are durable, so a later scan sees them. Repairs of corrupt
    /// replicas are always accepted.
    pub async fn set_accepting(&self, is_open: bool) -> Result<(), StoreError> {
        self.call_writer(|reply| Command::SetAccepting { is_open, reply }).await
    }

    /// Returns the writer's progress counter, or `None` while it is idle. A value that stops
    /// changing indicates a stalled disk.
    #[must_use]
    pub fn writer_progress(&self) -> Option<u64> {
        self.shared.progress.step()
    }

    /// Permanently fails the store, because this peer can no longer do what other peers rely on.
    pub fn fail(&self, why: String) {
        self.shared.fail(why);
    }

    /// Reports that a block did not match its CID. The store verifies its replica, and treats it as
    /// missing if it is corrupt.
    pub async fn mark_corrupt(&self, cid: Cid) {
        // Ignoring an error is safe, because a stopped store serves no blocks.
        let marked = self
            .call_writer(|reply| Command::MarkCorrupt { cid, evidence: Evidence::Mismatch, reply })
            .await;
        if let Err(error) = marked {
            tracing::debug!(%cid, err = %error, "cannot mark a block as corrupt");
        }
    }

    /// Takes the receiver of corrupt block reports from all readers. Later calls return `None`.
    #[must_use]
    pub fn take_corrupt(&self) -> Option<mpsc::Receiver<Cid>> {
        self.shared.corrupt.lock().take()
    }

    /// Returns the number of corrupt blocks found since startup.
    #[must_use]
    pub fn corrupt_found(&self) -> u64 {
        self.shared.metrics.corrupt_blocks.get()
    }

    /// Removes all references of `owner` and frees the blocks left without any. Returns their count
    /// and total size.
    ///
    /// It works in bounded steps, so an error can leave it partly done. Retrying is safe.
    pub async fn release(&self, owner: OwnerId) -> Result<(u64, u64), StoreError> {
        let mut blocks = 0;
        let mut bytes = 0;
        while !self.is_held() {
            let step = self.release_step(vec![owner], Durability::Synced).await?;
            blocks += step.blocks;
            bytes += step.bytes;
            if step.finished_owners > 0 {
                break;
            }
        }
        Ok((blocks, bytes))
    }

    /// Returns up to [`STORE_OWNERS_MAX`] owners that reference `cid` as their root.
    pub async fn owners(&self, cid: Cid) -> Result<Vec<OwnerId>, StoreError> {
        self.shared.check()?;
        let (from, until) = index::range_of(&index::roots_of(&cid));
        let found =
            self.shared.env.disk().scan(Map::References, from, until, STORE_OWNERS_MAX).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        Ok(found.iter().filter_map(|(key, _)| index::owner_in(key)).collect())
    }

    /// Returns a page of up to `limit` block owners after `after`, in id order. Cost: at most one
    /// index seek each.
    pub async fn owners_after(
        &self,
        after: Option<OwnerId>,
        limit: usize,
    ) -> Result<Vec<OwnerId>, StoreError> {
        self.shared.check()?;
        let (mut from, until) = index::range_of(index::OWNERS);
        let mut owners = Vec::new();
        let mut last = after;
        while owners.len() < limit {
            if let Some(last) = last {
                let (_, next_key) = index::range_of(&index::owned_by(&last));
                let Some(next_key) = next_key else { break };
                from = next_key;
            }
            let disk = self.shared.env.disk();
            // Most owners have few blocks, so one scan usually finds many of them.
            let keys = (limit - owners.len()).min(OWNER_KEYS_MAX);
            let found = disk.scan(Map::References, from.clone(), until.clone(), keys).await;
            let found = found.map_err(|error| self.shared.disk_error(error))?;
            let mut found: Vec<OwnerId> =
                found.iter().filter_map(|(key, _)| index::owner_before_block(key)).collect();
            found.dedup();
            if found.is_empty() {
                break;
            }
            last = found.last().copied();
            owners.append(&mut found);
        }
        Ok(owners)
    }

    /// Returns a page of up to `limit` blocks that `owner` references, starting after `after`.
    pub async fn owned_after(
        &self,
        owner: OwnerId,
        after: Option<Cid>,
        limit: usize,
    ) -> Result<Vec<Cid>, StoreError> {
        self.shared.check()?;
        let (mut from, until) = index::range_of(&index::owned_by(&owner));
        if let Some(after) = after {
            let [_, key] = index::reference_keys(&after, &owner);
            from = index::key_after(&key);
        }
        let found = self.shared.env.disk().scan(Map::References, from, until, limit).await;
        let found = found.map_err(|error| self.shared.disk_error(error))?;
        Ok(found.iter().filter_map(|(key, _)| index::block_in(key)).collect())
    }

    /// Returns the store's usage, without disk I/O.
    #[must_use]
    pub fn usage(&self) -> Usage {
        Usage {
            capacity_bytes: self.shared.settings.capacity_bytes,
            used_bytes: self.shared.used_bytes.load(Ordering::Relaxed),
            blocks: self.shared.blocks.load(Ordering::Relaxed),
        }
    }

    /// Returns the number of segment files that are missing, for example because a disk is not
    /// mounted.
    #[must_use]
    pub fn lost_files(&self) -> u64 {
        self.shared.lost_files.load(Ordering::Relaxed) + self.absent_segments().len() as u64
    }

    #[must_use]
    pub fn metrics(&self) -> &StoreMetrics {
        &self.shared.metrics
    }

    /// Waits until the store fails, and returns the reason. The peer must then stop. Cancel-safe.
    pub async fn failed(&self) -> String {
        self.shared.failed.cancelled().await;
        self.shared.failure.get().cloned().unwrap_or_default()
    }

    /// Finishes the queued commands, syncs the index and stops the writer. Later calls fail.
    pub async fn stop(&self) {
        let (reply, done) = oneshot::channel();
        if self.commands.send(Command::Stop { reply }).await.is_ok() {
            // An error means that the writer has already stopped.
            done.await.ok();
        }
    }

    /// Sends a command to the writer and waits for its reply.
    pub(super) async fn call_writer<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<Result<T, StoreError>>) -> Command,
    ) -> Result<T, StoreError> {
        self.shared.check()?;
        let (reply, response) = oneshot::channel();
        let sent = self.commands.send(command(reply)).await;
        sent.map_err(|_| self.stop_reason())?;
        response.await.map_err(|_| self.stop_reason())?
    }

    /// Returns the reason why the writer has stopped.
    fn stop_reason(&self) -> StoreError {
        self.shared.check().err().unwrap_or(StoreError::Stopped)
    }
}
