//! The Raft state machine, which applies committed entries to the metadata on disk in batches.
//!
//! Each batch runs through `protocol_metadata::metadata::apply` and becomes one write of its changes and the
//! applied position. The write is not synced, because the synced log can replay it after a crash.
//! An entry that cannot be applied stops the peer. Skipping it would diverge from peers that
//! applied it.
//!
//! This module owns [`Map::Metadata`] and the applied position.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use node_runtime::env::{Batch, Database, Disk, DiskError, Durability, Env, Map, MapReader};
use openraft::OptionalSend;
use openraft::storage::{
    ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine, SnapshotMeta,
};
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::accounts::LoginOp;
use protocol_metadata::metadata::accounts::oidc::OidcOp;
use protocol_metadata::metadata::{
    Draft, Effect, Op, Source, StampedCommand, encode_answer, feed, query,
};
use protocol_metadata::raft::{Content, Progress, Record, StoredConfiguration, encode};

use super::change_feed::ChangeFeed;
use super::changed_rows::RowCollectors;
use super::convert;
use super::effects::EffectPublisher;
use super::flusher::{Failure, wait_for_room, write_retrying_if_full};
use super::log::{PROGRESS, io_error};
use super::metrics::MetaMetrics;
use super::retention::LogRetention;
use super::row_cache::RowCache;
use super::settings::Observer;
use super::snapshot::{Contents, copy_view};
use super::source::{Generation, end_of, key_in, read_progress};
use super::stall::StallTimer;
use super::types::{
    Applied, Entry, LeaderId, LogId, Membership, Payload, Snapshot, StoredMembership, Types,
};
use super::watch::{FairReceiver, FairSender, channel};

/// Limits on the entries and command bytes in one batch. They bound a reader's wait and the memory
/// used.
const BATCH_ENTRIES_MAX: usize = 512;
const BATCH_BYTES_MAX: usize = 2 << 20;

type Meta = SnapshotMeta<LeaderId, Membership>;
/// Shared access to the state machine's progress and effects while openraft owns it.
#[derive(Clone, Debug)]
pub(super) struct MachineView {
    applied: FairReceiver<u64>,
    idle_from: Arc<AtomicU64>,
    generations: Arc<AtomicU32>,
    publisher: EffectPublisher,
    feed: ChangeFeed,
    collectors: RowCollectors,
    rows: Arc<RowCache>,
    stall_timer: StallTimer,
    retention: LogRetention,
}

impl MachineView {
    /// Waits until entry `index` is applied. Returns `false` if the state machine stops first.
    /// Cancel-safe.
    pub(super) async fn wait_applied(&self, index: u64) -> bool {
        let mut applied = self.applied.clone();
        while *applied.value() <= index {
            if applied.next().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Returns the number of applied entries.
    pub(super) fn applied(&self) -> u64 {
        *self.applied.value()
    }

    pub(super) fn idle_from(&self) -> u64 {
        self.idle_from.load(Ordering::Relaxed)
    }

    /// Returns a generation number that has not been used since this peer started.
    pub(super) fn next_generation(&self) -> u32 {
        self.generations.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn rows(&self) -> &Arc<RowCache> {
        &self.rows
    }

    pub(super) fn stall_timer(&self) -> &StallTimer {
        &self.stall_timer
    }

    pub(super) fn retention(&self) -> &LogRetention {
        &self.retention
    }

    pub(super) fn feed(&self) -> &ChangeFeed {
        &self.feed
    }

    pub(super) fn collectors(&self) -> &RowCollectors {
        &self.collectors
    }

    pub(super) fn publisher(&self) -> &EffectPublisher {
        &self.publisher
    }
}

/// This peer's Raft state machine.
pub(super) struct Machine<E: Env> {
    env: E,
    progress: Mutex<Progress>,
    applied: FairSender<u64>,
    view: MachineView,
    failure: Failure,
    metrics: MetaMetrics,
    observer: Observer,
}

impl<E: Env> fmt::Debug for Machine<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine").field("progress", &self.progress).finish_non_exhaustive()
    }
}

/// Keys with their new values; `None` removes one.
pub(super) type Changes = Vec<(Bytes, Option<Bytes>)>;

/// The result of applying a batch of entries.
struct AppliedBatch {
    changes: Changes,
    /// The result of each entry in the batch.
    results: Vec<Applied>,
    effects: Vec<Effect>,
    records: Vec<feed::Record>,
    /// Whether the batch only renewed leases and recorded the time.
    is_idle: bool,
}

impl<E: Env> Machine<E> {
    /// Opens the state on disk and deletes the remains of unfinished snapshots.
    ///
    /// # Errors
    /// If the disk fails or the state is corrupt.
    pub(super) async fn open(
        env: &E,
        failure: Failure,
        metrics: MetaMetrics,
        observer: Observer,
        retention: LogRetention,
    ) -> Result<Self, DiskError> {
        let progress = env.disk().query(Database::Metadata, read_progress).await?;
        check_level(env, progress.generation).await?;
        let mut batch = Batch::default();
        batch.delete_range(Map::Metadata, Bytes::new(), key_in(progress.generation, &[]));
        batch.delete_range(Map::Metadata, end_of(progress.generation), end_of(u32::MAX));
        write_retrying_if_full(env, batch, Durability::Buffered).await?;
        let count = progress.applied.map_or(0, |id| id.index + 1);
        let (sender, applied) = channel(count);
        let view = MachineView {
            applied,
            idle_from: Arc::new(AtomicU64::new(count)),
            generations: Arc::new(AtomicU32::new(progress.generation.saturating_add(1))),
            publisher: EffectPublisher::default(),
            feed: ChangeFeed::new(count),
            collectors: RowCollectors::default(),
            rows: Arc::new(RowCache::new()),
            stall_timer: StallTimer::default(),
            retention,
        };
        view.rows.set_current_generation(Some(progress.generation));
        Ok(Self {
            env: env.clone(),
            progress: Mutex::new(progress),
            applied: sender,
            view,
            failure,
            metrics,
            observer,
        })
    }

    pub(super) fn view(&self) -> MachineView {
        self.view.clone()
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }

    /// Applies consecutive entries and sends the results to their responders.
    async fn step(
        &self,
        entries: Vec<Entry>,
        responders: Vec<Option<ApplyResponder<Types>>>,
    ) -> Result<(), String> {
        let mut progress = self.progress().clone();
        let generation = progress.generation;
        for entry in &entries {
            progress.applied = Some(convert::stored_log_id(entry.log_id));
            if let Payload::Membership(membership) = &entry.payload {
                let at = Some(convert::stored_log_id(entry.log_id));
                progress.configured =
                    StoredConfiguration { at, configuration: convert::configuration(membership) };
            }
        }
        // Notify the observer before the write, so that neither a crash nor a reader gets ahead of it.
        for entry in entries.iter().filter(|_| self.observer.wants()) {
            self.observer.applied(entry.log_id.index, &convert::record(entry));
        }
        let entries: Arc<[Entry]> = entries.into();
        let encoded = encode("progress", &progress).map_err(|error| error.to_string())?;
        let mut tries = 0;
        let step = loop {
            let entries = Arc::clone(&entries);
            let encoded = encoded.clone();
            let rows = Arc::clone(&self.view.rows);
            // A long batch makes progress with each entry, but a retry on a full disk makes none.
            let timer = (tries == 0).then(|| self.view.stall_timer.clone());
            let change = move |reader: &dyn MapReader| {
                let disk = Generation::new(reader, generation);
                Ok(match apply_all(&rows.for_batch(&disk), &entries, timer.as_ref()) {
                    Ok(step) => {
                        rows.begin_write(&step.changes);
                        (batch_of(generation, &step.changes, encoded.clone()), Ok(step))
                    }
                    Err(reason) => (Batch::default(), Err(reason)),
                })
            };
            match self.env.disk().transact(Database::Metadata, change).await {
                // Nothing was written, so a retry produces the same result.
                Err(DiskError::Full) => wait_for_room(&self.env, &mut tries).await,
                Err(error) => return Err(error.to_string()),
                Ok(step) => break step?,
            }
        };
        self.view.collectors.add(&step.changes, progress.applied.map_or(0, |id| id.index));
        self.view.rows.end_write(step.changes);
        let applied = progress.applied.map_or(0, |id| id.index + 1);
        *self.progress() = progress;
        self.metrics.entries_applied.inc_by(entries.len() as u64);
        if !step.is_idle {
            self.view.idle_from.store(applied, Ordering::Relaxed);
        }
        // Publish the effects first, so that a reader of the applied index finds all effects up to
        // it queued.
        self.view.publisher.publish(&step.effects);
        self.view.feed.lock().append(step.records, applied);
        self.applied.modify(|slot| {
            *slot = applied;
            true
        });
        for (responder, result) in responders.into_iter().zip(step.results) {
            if let Some(responder) = responder {
                responder.send(result);
            }
        }
        Ok(())
    }

    fn meta(&self) -> Result<Meta, io::Error> {
        let progress = self.progress();
        Ok(Meta {
            last_log_id: progress.applied.map(convert::log_id),
            last_membership: convert::stored_membership(progress.configured.clone())
                .map_err(convert::invalid_data)?,
        })
    }

    /// Makes `generation` the current state and deletes all earlier ones, in one write.
    async fn install_generation(&self, meta: &Meta, generation: u32) -> Result<(), DiskError> {
        check_level(&self.env, generation).await?;
        let progress = Progress {
            generation,
            applied: meta.last_log_id.map(convert::stored_log_id),
            configured: convert::configured(&meta.last_membership),
        };
        let bytes = encode("progress", &progress)
            .map_err(|error| DiskError::Failed { detail: error.to_string() })?;
        let mut batch = Batch::default();
        batch.put(Map::RaftState, PROGRESS, bytes);
        batch.delete_range(Map::Metadata, Bytes::new(), key_in(generation, &[]));
        self.view.rows.set_current_generation(None);
        // Sync the state, because the log up to this point is purged next.
        write_retrying_if_full(&self.env, batch, Durability::Synced).await?;
        self.view.rows.set_current_generation(Some(generation));
        let applied = progress.applied.map_or(0, |id| id.index + 1);
        self.observer.installed(applied);
        *self.progress() = progress;
        self.metrics.snapshots_installed.inc();
        self.view.idle_from.store(applied, Ordering::Relaxed);
        self.view.collectors.miss();
        self.view.publisher.publish_missed();
        self.view.feed.lock().skip_to(applied);
        self.applied.modify(|slot| {
            *slot = applied;
            true
        });
        Ok(())
    }
}

/// Refuses a state that a newer build has written, because this one would apply commands differently.
async fn check_level<E: Env>(env: &E, generation: u32) -> Result<(), DiskError> {
    let read = move |reader: &dyn MapReader| Ok(query::level(&Generation::new(reader, generation)));
    let level = env.disk().query(Database::Metadata, read).await?;
    let level = level.map_err(|error| DiskError::Failed { detail: error.detail })?;
    level.check_supported().map_err(|error| DiskError::Failed { detail: error.to_string() })
}

/// Returns the batch that writes `changes` to a generation, together with the applied position.
pub(super) fn batch_of(generation: u32, changes: &Changes, progress: Bytes) -> Batch {
    let mut batch = Batch { changes: Vec::with_capacity(changes.len() + 1) };
    for (key, value) in changes {
        let key = key_in(generation, key);
        match value {
            Some(value) => batch.put(Map::Metadata, key, value.clone()),
            None => batch.delete(Map::Metadata, key),
        }
    }
    batch.put(Map::RaftState, PROGRESS, progress);
    batch
}

/// Applies entries to an in-memory draft on top of `source`.
fn apply_all(
    source: &dyn Source,
    entries: &[Entry],
    timer: Option<&StallTimer>,
) -> Result<AppliedBatch, String> {
    let mut draft = Draft::new(source);
    let mut results = Vec::with_capacity(entries.len());
    let mut effects = Vec::new();
    let mut records = Vec::new();
    let mut is_idle = true;
    for entry in entries {
        let Record { at, content } = convert::record(entry);
        let result = match content {
            Content::Blank | Content::Configuration(_) => Bytes::new(),
            Content::Command(bytes) => {
                let stop = |error: String| format!("cannot apply log entry {}: {error}", at.index);
                let command =
                    StampedCommand::decode(&bytes).map_err(|error| stop(error.to_string()))?;
                is_idle &= is_periodic(&command.command.op);
                let outcome = feed::apply_recording(&mut draft, at.index, &command, &mut records);
                let result = outcome.map_err(|error| stop(error.to_string()))?;
                effects.append(&mut draft.take_effects());
                encode_answer(&result).map_err(|error| stop(error.to_string()))?
            }
        };
        results.push(Applied(result));
        if let Some(timer) = timer {
            timer.note_progress();
        }
    }
    // A renewal that disables a user or changes their groups is audited.
    is_idle &= !draft.has_audit_entry();
    Ok(AppliedBatch { changes: draft.into_changes(), results, effects, records, is_idle })
}

/// Returns whether a cluster goes on committing `op` while no user changes anything.
fn is_periodic(op: &Op) -> bool {
    matches!(op, Op::Purge { entries } if entries.is_empty())
        || matches!(
            op,
            Op::RenewSession { .. }
                | Op::RenewUpload { .. }
                | Op::LockRenew { .. }
                | Op::Login(LoginOp::Oidc(OidcOp::StartRenewal { .. } | OidcOp::FinishRenewal(_)))
        )
}

impl<E: Env> RaftStateMachine<Types> for Machine<E> {
    type SnapshotData = Contents<E>;
    type SnapshotBuilder = SnapshotBuilder<E>;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let meta = self.meta()?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        loop {
            let mut batch = Vec::new();
            let mut responders = Vec::new();
            let mut bytes = 0;
            while batch.len() < BATCH_ENTRIES_MAX && bytes < BATCH_BYTES_MAX {
                let Some(item) = entries.next().await else { break };
                let (entry, responder) = item?;
                bytes += convert::entry_bytes(&entry);
                batch.push(entry);
                responders.push(responder);
            }
            if batch.is_empty() {
                return Ok(());
            }
            let step = self.step(batch, responders);
            if let Err(reason) = self.view.stall_timer.time(&self.env, step).await {
                self.failure.set(reason.clone());
                return Err(io::Error::other(reason));
            }
        }
    }

    /// openraft purges the log after each build, so declining one retains the log.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder<E>> {
        let applied = self.view.applied().saturating_sub(1);
        if !force && !self.view.retention.try_compact(&self.env, applied).await {
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<E> {
        SnapshotBuilder { meta: self.meta(), _env: std::marker::PhantomData }
    }

    async fn install_snapshot(
        &mut self,
        meta: &Meta,
        contents: Contents<E>,
    ) -> Result<(), io::Error> {
        let installed = async {
            let generation = match contents {
                Contents::Received { generation } => generation,
                Contents::Frozen { view, generation: theirs } => {
                    let generation = self.view.next_generation();
                    copy_view(&self.env, &view, theirs, generation).await?;
                    generation
                }
                Contents::Placeholder => {
                    let detail = "cannot install an empty snapshot".to_owned();
                    return Err(DiskError::Failed { detail });
                }
            };
            self.view.stall_timer.time(&self.env, self.install_generation(meta, generation)).await
        };
        installed.await.map_err(|error| {
            self.failure.set(format!("cannot install snapshot: {error}"));
            io_error(error)
        })
    }

    /// Takes a disk snapshot of the current state, which is at least as new as the last built
    /// snapshot. Nothing is therefore pinned on disk between building and sending.
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<E>>, io::Error> {
        let meta = self.meta()?;
        if meta.last_log_id.is_none() {
            return Ok(None);
        }
        let view = self.env.disk().freeze(Database::Metadata).await.map_err(io_error)?;
        let generation = self.progress().generation;
        Ok(Some(Snapshot { meta, snapshot: Contents::Frozen { view, generation } }))
    }
}

/// A snapshot builder that only records the position, because the state on disk is the snapshot.
pub(super) struct SnapshotBuilder<E> {
    meta: Result<Meta, io::Error>,
    _env: std::marker::PhantomData<fn() -> E>,
}

impl<E: Env> RaftSnapshotBuilder<Types> for SnapshotBuilder<E> {
    type SnapshotData = Contents<E>;

    async fn build_snapshot(&mut self) -> Result<Snapshot<E>, io::Error> {
        let taken = Err(io::Error::other("the snapshot has already been built"));
        let meta = std::mem::replace(&mut self.meta, taken)?;
        Ok(Snapshot { meta, snapshot: Contents::Placeholder })
    }
}
