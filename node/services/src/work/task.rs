//! The task that drives the queue's state machine: it persists changes, sends messages and starts
//! jobs.
//!
//! Commands that arrive together are handled as a batch and share one sync. The task never waits
//! for another peer.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, Net};
use protocol_base::wire::{Class, Message as Wire};
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::work::{
    Affinity, Change, Input, JobId, JobKind, JobSpec, LeaseId, Message, Outcome, Output, Policy,
    Queue,
};
use tokio::sync::{Semaphore, oneshot};
use tracing::{debug, warn};

use super::handle::{Command, Ended, FailedJobAction, Inbox, Task};
use super::rows;

/// Most commands in one batch.
const COMMAND_BATCH_MAX: usize = 256;
/// Sends in flight. More are dropped: the network is then stalled, and the protocol tolerates loss.
const SENDS_MAX: usize = 256;

/// Rates how well a job suits a peer, based on the placement.
pub type SuitabilityFn = Arc<dyn Fn(PeerId, &JobSpec) -> Affinity + Send + Sync>;

/// The channels on which a submitter learns that its job was accepted, and how it ended.
type Waiting = (oneshot::Sender<Result<JobId, Fault>>, Ended);

struct QueueTask<E: Env> {
    env: E,
    inbox: Inbox,
    queue: Queue,
    suitability: SuitabilityFn,
    is_durable: bool,
    /// Starts the body of every message that this queue sends.
    prefix: &'static [u8],
    /// Submissions that await acceptance, by tag.
    submissions: BTreeMap<u64, Waiting>,
    /// The waiters of each job. Callers limit how many wait for one job.
    awaited: BTreeMap<JobId, Vec<Ended>>,
    /// Jobs that have started and are not yet with the executor, by slot.
    started: BTreeMap<Option<u64>, Vec<Task>>,
    tag: u64,
    /// A reservation of job numbers that a full disk rejected. It is retried with the next write.
    unsaved_reservation: Option<Change>,
    sends: Arc<Semaphore>,
}

/// Runs the queue until the peer stops or its disk fails.
pub async fn run<E: Env>(
    env: E,
    policy: Policy,
    inbox: Inbox,
    suitability: SuitabilityFn,
) -> Result<(), DiskError> {
    let rows::Stored { rows, numbers } = rows::read(env.disk()).await?;
    let own = env.net().local_peer();
    let mut queue = Queue::new(own, policy, env.prng(), numbers, rows);
    queue.enable_batches();
    QueueTask::new(env, inbox, queue, suitability).run().await;
    Ok(())
}

/// Runs a further queue, which stores nothing. Its messages start with `prefix`, by which the
/// receiver routes them. The receiver removes the prefix.
pub async fn run_in_memory<E: Env>(
    env: E,
    policy: Policy,
    inbox: Inbox,
    suitability: SuitabilityFn,
    prefix: &'static [u8],
) {
    let mut prng = env.prng();
    // Start at a random number, so that a report to an earlier queue matches no lease.
    let numbers = prng.next_u64() / 2;
    let queue = Queue::new(env.net().local_peer(), policy, prng, numbers, Vec::new());
    let mut task = QueueTask::new(env, inbox, queue, suitability);
    task.is_durable = false;
    task.prefix = prefix;
    task.run().await;
}

impl<E: Env> QueueTask<E> {
    fn new(env: E, inbox: Inbox, queue: Queue, suitability: SuitabilityFn) -> Self {
        Self {
            env,
            inbox,
            queue,
            suitability,
            is_durable: true,
            prefix: &[],
            submissions: BTreeMap::new(),
            awaited: BTreeMap::new(),
            started: BTreeMap::new(),
            tag: 0,
            unsaved_reservation: None,
            sends: Arc::new(Semaphore::new(SENDS_MAX)),
        }
    }

    async fn run(mut self) {
        loop {
            let deadline = self.queue.next_deadline();
            let done = tokio::select! {
                biased; // deadlines before commands
                () = self.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    let mut out = Vec::new();
                    self.handle(Input::Tick, &mut out);
                    self.perform(out).await
                }
                command = self.inbox.commands.recv() => match command {
                    Some(command) => self.handle_batch(command).await,
                    None => return,
                },
            };
            if let Err(error) = done {
                // The store hits the same error and stops the peer.
                warn!(err = %error, "cannot persist the job queue");
                return;
            }
        }
    }

    /// Handles `first` and the commands queued behind it, and stores their changes together.
    async fn handle_batch(&mut self, first: Command) -> Result<(), DiskError> {
        let mut out = Vec::new();
        self.on_command(first, &mut out);
        for _ in 1..COMMAND_BATCH_MAX {
            let Ok(command) = self.inbox.commands.try_recv() else { break };
            // Waiters are registered when `Accepted` is performed. Do that before a cancel of the
            // same job, which would otherwise miss the new waiter and remove its job.
            let is_accepted = |job: JobId| {
                let accepts = |output: &Output| matches!(output, Output::Accepted { job: other, .. } if *other == job);
                out.iter().any(accepts)
            };
            if matches!(command, Command::Cancel(job) if is_accepted(job)) {
                self.perform(std::mem::take(&mut out)).await?;
            }
            self.on_command(command, &mut out);
        }
        self.perform(out).await
    }

    fn on_command(&mut self, command: Command, out: &mut Vec<Output>) {
        let input = match command {
            Command::Enqueue { spec, accepted, ended } => {
                self.tag += 1;
                let created = self.env.wall();
                self.submissions.insert(self.tag, (accepted, ended));
                Input::Enqueue { tag: self.tag, spec, created }
            }
            Command::Cancel(job) => {
                if let Some(waiting) = self.awaited.get_mut(&job) {
                    waiting.retain(|ended| !ended.is_closed());
                    if !waiting.is_empty() {
                        return;
                    }
                }
                self.awaited.remove(&job);
                Input::Cancel { job }
            }
            Command::Finished(lease, outcome) => Input::Finished { lease, outcome },
            Command::Message(from, body) => match Message::decode(&body) {
                Ok(message) => Input::Message { from, message },
                Err(error) => {
                    self.inbox.metrics.messages_lost.inc();
                    debug!(peer = %from, err = %error, "cannot decode job queue message");
                    return;
                }
            },
            Command::Peers(peers) => Input::Peers { peers },
            Command::Gone(peer) => Input::Gone { peer },
            Command::BackgroundSlots(slots) => {
                self.queue.set_background_slots(slots);
                Input::Tick
            }
            Command::DeadLetter { number, action, reply } => {
                let job = JobId { origin: self.env.net().local_peer(), number };
                if !self.queue.is_dead_letter(job) {
                    let detail =
                        format!("no job {number} among the permanently failed jobs of this peer");
                    reply.send(Err(Fault::new(Kind::NotFound, detail))).ok();
                    return;
                }
                reply.send(Ok(())).ok();
                match action {
                    FailedJobAction::Retry => Input::Revive { job },
                    FailedJobAction::Forget => Input::Cancel { job },
                }
            }
            Command::Inspect(reply) => {
                let failed_jobs = self.queue.dead_letters().collect();
                // The caller may have been cancelled.
                reply.send((self.queue.summary(), failed_jobs)).ok();
                return;
            }
        };
        self.handle(input, out);
    }

    fn handle(&mut self, input: Input, out: &mut Vec<Output>) {
        let suitability = Arc::clone(&self.suitability);
        self.queue.handle(self.env.now(), input, &|peer, spec| suitability(peer, spec), out);
    }

    /// Persists the changes in `out`, then performs the other outputs in order, including any that
    /// they cause.
    async fn perform(&mut self, mut out: Vec<Output>) -> Result<(), DiskError> {
        while !out.is_empty() {
            out = self.perform_some(out).await?;
        }
        let depth = i64::try_from(self.queue.depth()).unwrap_or(i64::MAX);
        self.inbox.metrics.depth.set(depth);
        Ok(())
    }

    async fn perform_some(&mut self, out: Vec<Output>) -> Result<Vec<Output>, DiskError> {
        let mut more = Vec::new();
        let is_change = |output: &Output| matches!(output, Output::Store(_));
        let (changes, rest): (Vec<_>, Vec<_>) = out.into_iter().partition(is_change);
        let owed = self.unsaved_reservation.take().into_iter();
        let changes: Vec<Change> = owed.chain(changes.into_iter().filter_map(change_of)).collect();
        let is_stored = !self.is_durable || changes.is_empty() || self.store(&changes).await?;
        if !is_stored {
            // Job numbers must never be reused after a crash, so retry the reservation later.
            let is_numbers = |change: &&Change| matches!(change, Change::Numbers(_));
            self.unsaved_reservation = changes.iter().rfind(is_numbers).cloned();
        }
        // Refuse new jobs that a full disk could not store, because a crash would lose them. Accept
        // those that would be rediscovered anyway, because this peer may be coordinating repair for
        // others.
        let is_new = |job: JobId| {
            let adds = |change: &Change| matches!(change, Change::Add(row) if row.job.id == job && !row.job.spec.kind.is_found_again());
            changes.iter().any(adds)
        };
        for output in rest {
            if let Output::Accepted { tag, job } = output
                && !is_stored
                && is_new(job)
            {
                self.handle(Input::Cancel { job }, &mut more);
                let fault = Fault::new(
                    Kind::Full,
                    "no space is left for the job queue; free disk space on this peer",
                );
                self.output(Output::Refused { tag, fault });
            } else {
                self.output(output);
            }
        }
        self.dispatch();
        Ok(more)
    }

    /// Passes the started jobs to the executor.
    fn dispatch(&mut self) {
        for batch in std::mem::take(&mut self.started).into_values() {
            // The channel has room for every slot, so this fails only if the executor has stopped.
            let Err(unsent) = self.inbox.tasks.try_send(batch) else { continue };
            for Task { job, token } in unsent.into_inner() {
                let lease = LeaseId { job: job.id, token };
                // Ignore the outputs: without an executor, no replacement job can run either.
                let mut ignored = Vec::new();
                self.handle(Input::Finished { lease, outcome: Outcome::Returned }, &mut ignored);
                debug!(?lease, "the job executor has stopped");
            }
        }
    }

    /// Stores changes. Returns `false` if the disk is full.
    async fn store(&self, changes: &[Change]) -> Result<bool, DiskError> {
        let mut batch = Batch::default();
        rows::put(changes, &mut batch);
        let is_synced = changes.iter().any(|change| change.needs_sync() && !adds_relay(change));
        let durability = if is_synced { Durability::Synced } else { Durability::Buffered };
        match self.env.disk().write(batch, durability).await {
            Err(DiskError::Full) => {
                warn!("disk is full; accepting only jobs that can be rediscovered after a restart");
                Ok(false)
            }
            outcome => outcome.map(|()| true),
        }
    }

    fn output(&mut self, output: Output) {
        let metrics = &self.inbox.metrics;
        match output {
            Output::Store(_) => {}
            Output::Accepted { tag, job } => {
                metrics.enqueued.inc();
                let Some((accepted, ended)) = self.submissions.remove(&tag) else { return };
                // If the submitter has gone, the job still runs, which is harmless.
                if accepted.send(Ok(job)).is_ok() {
                    self.awaited.entry(job).or_default().push(ended);
                }
            }
            Output::Refused { tag, fault } => {
                if let Some((accepted, _)) = self.submissions.remove(&tag) {
                    accepted.send(Err(fault)).ok();
                }
            }
            Output::Run { job, token } => {
                metrics.begun.inc();
                if job.id.origin != self.env.net().local_peer() {
                    metrics.stolen.inc();
                }
                let slot = self.queue.slot_of(job.id);
                self.started.entry(slot).or_default().push(Task { job, token });
            }
            // The job is left to finish, which wastes effort but is harmless.
            Output::Abandon { .. } => {}
            Output::Done { job } => {
                metrics.done.inc();
                for ended in self.awaited.remove(&job).unwrap_or_default() {
                    ended.send(Ok(())).ok();
                }
            }
            Output::Died { job, reason } => {
                metrics.died.inc();
                for ended in self.awaited.remove(&job).unwrap_or_default() {
                    ended.send(Err(reason.clone())).ok();
                }
            }
            Output::Send { to, message } => self.send(to, &message),
        }
    }

    fn send(&self, to: PeerId, message: &Message) {
        let lost = self.inbox.metrics.messages_lost.clone();
        let body = message.encode().map(|body| [self.prefix, &body[..]].concat());
        let frame = body.map(|body| Wire::Work { body: body.into() }.encode());
        let Ok(Ok(frame)) = frame else {
            lost.inc();
            return warn!(peer = %to, "cannot encode job queue message");
        };
        let Ok(permit) = Arc::clone(&self.sends).try_acquire_owned() else {
            lost.inc();
            return;
        };
        self.inbox.metrics.messages.inc();
        let env = self.env.clone();
        self.env.spawn("work.send", async move {
            if let Err(error) = env.net().send(to, Class::Control, frame).await {
                lost.inc();
                debug!(peer = %to, err = %error, "cannot send job queue message");
            }
            drop(permit);
        });
    }
}

/// Returns whether a change adds a job that relays a block of an upload. Such a job need not survive
/// a crash, because its upload does not.
fn adds_relay(change: &Change) -> bool {
    matches!(change, Change::Add(row) if row.job.spec.kind == JobKind::Replicate)
}

fn change_of(output: Output) -> Option<Change> {
    if let Output::Store(change) = output { Some(change) } else { None }
}
