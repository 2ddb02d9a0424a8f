//! [`Work`], the handle for submitting jobs to the queue and inspecting it.

use std::time::Duration;

use bytes::Bytes;
use protocol_base::limits::{REPAIRS_IN_FLIGHT_MAX, WORK_SLOTS_MAX};
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::work::{DeadLetter, Job, JobId, JobSpec, LeaseId, Outcome, Summary};
use tokio::sync::{mpsc, oneshot};

use super::WorkMetrics;

/// Commands that wait for the task. Repair submits all its jobs at once and reports whole batches.
/// That must leave room for other peers' messages, because a dropped grant stalls its jobs for a lease.
const COMMANDS_MAX: usize = 2 * REPAIRS_IN_FLIGHT_MAX + 1_024;

/// A command for the queue task.
#[derive(Debug)]
pub(super) enum Command {
    /// Adds a job. `accepted` receives its id, and `ended` its outcome.
    Enqueue { spec: JobSpec, accepted: oneshot::Sender<Result<JobId, Fault>>, ended: Ended },
    /// A waiter was cancelled. The job is removed unless it has other waiters.
    Cancel(JobId),
    /// A job that ran on this peer has finished.
    Finished(LeaseId, Outcome),
    /// A job queue message from another peer.
    Message(PeerId, Bytes),
    /// Sets the other members that are online.
    Peers(Vec<PeerId>),
    /// A peer went offline or restarted.
    Gone(PeerId),
    /// Retries or discards a dead letter, which is a job that failed permanently.
    DeadLetter { number: u64, action: FailedJobAction, reply: oneshot::Sender<Result<(), Fault>> },
    /// Change the number of background slots.
    BackgroundSlots(usize),
    /// Requests a summary of the queue and its dead letters.
    Inspect(oneshot::Sender<(Summary, Vec<DeadLetter>)>),
}

/// What to do with a dead letter, which is a job that failed permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedJobAction {
    /// Run it again with a reset attempt count.
    Retry,
    /// Discard it.
    Forget,
}

/// Receives a job's outcome: success, or the reason it failed permanently.
pub(super) type Ended = oneshot::Sender<Result<(), String>>;

/// A leased job for this peer's executor.
#[derive(Clone, Debug)]
pub struct Task {
    pub job: Job,
    pub token: u64,
}

/// A handle to this peer's job queue. Clones share it.
#[derive(Clone, Debug)]
pub struct Work {
    commands: mpsc::Sender<Command>,
    metrics: WorkMetrics,
}

/// The queue task's ends of the channels: commands in, and started jobs out.
#[derive(Debug)]
pub struct Inbox {
    pub(super) commands: mpsc::Receiver<Command>,
    /// Each message holds the jobs of one slot.
    pub(super) tasks: mpsc::Sender<Vec<Task>>,
    pub(super) metrics: WorkMetrics,
}

/// A job that a caller is waiting for. Dropping this early cancels the job.
struct CancelOnDrop<'a> {
    work: &'a Work,
    job: Option<JobId>,
    end: oneshot::Receiver<Result<(), String>>,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(job) = self.job {
            // Closing the channel tells the task which waiter has left.
            self.end.close();
            // If the command queue is full, the job runs anyway, which is harmless.
            self.work.commands.try_send(Command::Cancel(job)).ok();
        }
    }
}

impl Work {
    /// Returns a handle, the inbox for the queue task, and the receiver for the executor. Commands
    /// are queued until the task starts.
    pub fn new() -> (Self, Inbox, mpsc::Receiver<Vec<Task>>) {
        let (commands, inbox) = mpsc::channel(COMMANDS_MAX);
        let (tasks, to_do) = mpsc::channel(WORK_SLOTS_MAX);
        let metrics = WorkMetrics::default();
        let inbox = Inbox { commands: inbox, tasks, metrics: metrics.clone() };
        (Self { commands, metrics }, inbox, to_do)
    }

    /// Submits a job and waits until some peer has completed it. Dropping the future cancels the
    /// job, unless another caller is waiting for it.
    ///
    /// # Errors
    /// [`Kind::Busy`] if the queue is full, or [`Kind::Unavailable`] if the job failed permanently.
    pub async fn submit_and_wait(&self, spec: JobSpec) -> Result<(), Fault> {
        self.wait_for(spec, true).await
    }

    /// Like [`Self::submit_and_wait`], but a failed job leaves no dead letter. The caller reports
    /// the failure and decides whether to try again.
    pub async fn attempt(&self, spec: JobSpec) -> Result<(), Fault> {
        self.wait_for(spec, false).await
    }

    async fn wait_for(&self, spec: JobSpec, keeps_dead_letter: bool) -> Result<(), Fault> {
        let (accepted, job) = oneshot::channel();
        let (ended, end) = oneshot::channel();
        self.send_command(Command::Enqueue { spec, accepted, ended }).await?;
        let job = job.await.map_err(|_| stopping())??;
        let mut awaited = CancelOnDrop { work: self, job: Some(job), end };
        let ended = (&mut awaited.end).await.map_err(|_| stopping())?;
        // Cancelling a failed job removes its dead letter.
        awaited.job.take_if(|_| ended.is_ok() || keeps_dead_letter);
        let prefix =
            if keeps_dead_letter { "the job failed permanently; last error: " } else { "" };
        ended.map_err(|reason| Fault::new(Kind::Unavailable, format!("{prefix}{reason}")))
    }

    /// Submits a job and waits until it is durably queued.
    ///
    /// # Errors
    /// [`Kind::Busy`] if the queue is full, or [`Kind::Unavailable`] during shutdown.
    pub async fn submit(&self, spec: JobSpec) -> Result<(), Fault> {
        let ((accepted, job), (ended, _)) = (oneshot::channel(), oneshot::channel());
        self.send_command(Command::Enqueue { spec, accepted, ended }).await?;
        job.await.map_err(|_| stopping())?.map(drop)
    }

    /// Submits a job without waiting, and drops it if the queue is full. Use this only for work
    /// that will be rediscovered.
    pub fn try_submit(&self, spec: JobSpec) {
        let ((accepted, _), (ended, _)) = (oneshot::channel(), oneshot::channel());
        self.commands.try_send(Command::Enqueue { spec, accepted, ended }).ok();
    }

    /// Delivers a message from another peer. It is dropped if the queue is busy, which the protocol
    /// tolerates.
    pub fn deliver(&self, from: PeerId, body: Bytes) {
        if self.commands.try_send(Command::Message(from, body)).is_err() {
            self.metrics.messages_lost.inc();
        }
    }

    /// Sets the other online members, from which jobs may be stolen.
    pub async fn set_peers(&self, peers: Vec<PeerId>) {
        self.send_command(Command::Peers(peers)).await.ok();
    }

    /// Reports that a peer went offline or restarted, which ends its leases.
    pub async fn peer_gone(&self, peer: PeerId) {
        self.send_command(Command::Gone(peer)).await.ok();
    }

    /// Changes the number of background slots. Returns false if the command channel is full or
    /// closed.
    pub fn try_set_background_slots(&self, slots: usize) -> bool {
        self.commands.try_send(Command::BackgroundSlots(slots)).is_ok()
    }

    /// Reports the outcome of a job that ran on this peer.
    pub async fn finished(&self, lease: LeaseId, outcome: Outcome) {
        self.send_command(Command::Finished(lease, outcome)).await.ok();
    }

    /// Returns a summary of the queue, and the jobs that failed permanently. Cost: O(jobs).
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn inspect(&self) -> Result<(Summary, Vec<DeadLetter>), Fault> {
        let (reply, seen) = oneshot::channel();
        self.send_command(Command::Inspect(reply)).await?;
        seen.await.map_err(|_| stopping())
    }

    /// Retries or discards a job that failed permanently.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if this peer has no such failed job, or [`Kind::Unavailable`] during
    /// shutdown.
    pub async fn resolve_failed_job(
        &self,
        number: u64,
        action: FailedJobAction,
    ) -> Result<(), Fault> {
        let (reply, result) = oneshot::channel();
        self.send_command(Command::DeadLetter { number, action, reply }).await?;
        result.await.map_err(|_| stopping())?
    }

    #[must_use]
    pub fn metrics(&self) -> &WorkMetrics {
        &self.metrics
    }

    async fn send_command(&self, command: Command) -> Result<(), Fault> {
        self.commands.send(command).await.map_err(|_| stopping())
    }
}

fn stopping() -> Fault {
    let mut fault = Fault::new(Kind::Unavailable, "this peer is shutting down");
    fault.retry_after = Some(Duration::from_secs(1));
    fault
}
