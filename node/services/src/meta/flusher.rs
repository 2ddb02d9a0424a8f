//! The task that writes Raft log changes to disk in order, grouping many into one sync.
//!
//! Writes are never reordered or dropped. On a full disk the task waits and retries, because the
//! failed write had no effect. Any other error, including a failed sync, is fatal: the waiters get
//! the error, nothing more is written and the peer stops.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_runtime::env::{Batch, Change, Disk, DiskError, Durability, Env};
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use protocol_base::{Fault, Kind};
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::pace::Pace;
use super::stall::StallTimer;
use super::types::Types;

/// Capacity of the write queue. Raft has at most a few thousand commands in flight, and batches
/// them.
const JOBS_MAX: usize = 1024;
/// Limits on the writes and bytes that share one sync.
const GROUP_JOBS_MAX: usize = 256;
const GROUP_BYTES_MAX: usize = 4 << 20;
/// Delay before retrying a write to a full disk.
const FULL_PAUSE: Duration = Duration::from_millis(500);
/// Retries between two warnings about a full disk.
const RETRIES_PER_WARNING: u32 = 120;

/// How to report that a write has finished.
pub(super) enum Completion {
    Ignore,
    /// Send the result on this channel.
    Signal(oneshot::Sender<io::Result<()>>),
    /// Run `flushed` if the write succeeded, then notify openraft.
    Raft {
        callback: IOFlushed<Types>,
        flushed: Box<dyn FnOnce() + Send>,
    },
}

/// A queued write.
pub(super) struct Job {
    pub(super) changes: Vec<Change>,
    /// Whether the write must be synced before it is reported as finished.
    pub(super) synced: bool,
    pub(super) completion: Completion,
}

impl Job {
    fn bytes(&self) -> usize {
        let of = |change: &Change| match change {
            Change::Put { key, value, .. } => key.len() + value.len(),
            Change::Delete { .. } | Change::DeleteRange { .. } => 0,
        };
        self.changes.iter().map(of).sum()
    }
}

/// Holds the first fatal error of the metadata service. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Failure {
    reason: Arc<OnceLock<Fault>>,
    waiting: Arc<tokio::sync::Notify>,
}

impl Failure {
    /// Records a fatal error, unless one is already recorded.
    pub(super) fn set(&self, reason: String) {
        self.record(Fault::new(Kind::Internal, reason));
    }

    /// Records that this peer's directory is an older copy, which is fatal.
    pub(super) fn set_outdated(&self, reason: String) {
        self.record(Fault::new(Kind::Conflict, reason));
    }

    fn record(&self, reason: Fault) {
        if self.reason.set(reason).is_ok() {
            self.waiting.notify_waiters();
        }
    }

    pub(super) fn get(&self) -> Option<&str> {
        self.reason.get().map(|reason| reason.detail.as_str())
    }

    /// Waits for a fatal error. Cancel-safe.
    pub(super) async fn wait(&self) -> Fault {
        loop {
            let notified = self.waiting.notified();
            if let Some(reason) = self.reason.get() {
                return reason.clone();
            }
            notified.await;
        }
    }
}

/// A handle to the write queue. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Flusher {
    jobs: mpsc::Sender<Job>,
    hint: Arc<Mutex<Option<Change>>>,
    failure: Failure,
    stall_timer: StallTimer,
    pace: Pace,
}

impl Flusher {
    /// Starts the task, which ends when the last handle is dropped.
    pub(super) fn start<E: Env>(env: &E, failure: Failure) -> Self {
        let (jobs, queue) = mpsc::channel(JOBS_MAX);
        let stall_timer = StallTimer::default();
        let hint = Arc::default();
        let pace = Pace::default();
        let task = run(
            env.clone(),
            queue,
            Arc::clone(&hint),
            failure.clone(),
            stall_timer.clone(),
            pace.clone(),
        );
        env.spawn("meta.log", task);
        Self { jobs, hint, failure, stall_timer, pace }
    }

    pub(super) fn pace(&self) -> &Pace {
        &self.pace
    }

    pub(super) fn stall_timer(&self) -> &StallTimer {
        &self.stall_timer
    }

    /// Queues a write. Writes reach the disk in the order of these calls.
    ///
    /// # Errors
    /// If an earlier write failed or the peer is stopping.
    pub(super) async fn queue(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).await.map_err(|_| {
            io::Error::other(self.failure.get().unwrap_or("the peer is stopping").to_owned())
        })
    }

    /// Adds `change` to the next write, replacing any earlier hint. It may never be written.
    pub(super) fn hint(&self, change: Change) {
        *self.hint.lock() = Some(change);
    }
}

async fn run<E: Env>(
    env: E,
    mut queue: mpsc::Receiver<Job>,
    hint: Arc<Mutex<Option<Change>>>,
    failure: Failure,
    stall_timer: StallTimer,
    pace: Pace,
) {
    while let Some(first) = queue.recv().await {
        let mut bytes = first.bytes();
        let mut group = vec![first];
        while group.len() < GROUP_JOBS_MAX && bytes < GROUP_BYTES_MAX {
            let Ok(job) = queue.try_recv() else { break };
            bytes += job.bytes();
            group.push(job);
        }
        let synced = group.iter().any(|job| job.synced);
        let mut batch = Batch::default();
        for job in &mut group {
            batch.changes.append(&mut job.changes);
        }
        batch.changes.extend(hint.lock().take());
        let durability = if synced { Durability::Synced } else { Durability::Buffered };
        let started = env.now();
        let outcome = stall_timer.time(&env, write_retrying_if_full(&env, batch, durability)).await;
        if synced {
            pace.record_sync(env.now().since(started));
        }
        if let Err(error) = &outcome
            && !matches!(error, DiskError::Closed)
        {
            failure.set(format!("cannot write the Raft log: {error}"));
        }
        for job in group {
            let result = match &outcome {
                Ok(()) => Ok(()),
                Err(error) => Err(io::Error::other(error.to_string())),
            };
            match job.completion {
                Completion::Ignore => {}
                // The caller may have been cancelled.
                Completion::Signal(done) => drop(done.send(result)),
                Completion::Raft { callback, flushed } => {
                    if result.is_ok() {
                        flushed();
                    }
                    callback.io_completed(result);
                }
            }
        }
        if outcome.is_err() {
            return;
        }
    }
}

/// Writes a batch, retrying for as long as the disk is full.
///
/// # Errors
/// Any [`DiskError`] but [`DiskError::Full`].
pub(super) async fn write_retrying_if_full<E: Env>(
    env: &E,
    batch: Batch,
    durability: Durability,
) -> Result<(), DiskError> {
    let mut tries = 0;
    loop {
        match env.disk().write(batch.clone(), durability).await {
            Err(DiskError::Full) => wait_for_room(env, &mut tries).await,
            outcome => return outcome,
        }
    }
}

/// Sleeps before retrying a write to a full disk. Warns only once a minute, because the log output
/// may be on that disk.
pub(super) async fn wait_for_room<E: Env>(env: &E, tries: &mut u32) {
    if tries.is_multiple_of(RETRIES_PER_WARNING) {
        warn!("disk is full: metadata writes are paused until space is freed");
    }
    *tries = tries.wrapping_add(1);
    env.sleep_until(env.now().after(FULL_PAUSE)).await;
}
