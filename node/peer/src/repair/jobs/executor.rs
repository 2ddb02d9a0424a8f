//! Runs the jobs that the queue starts. The queue sets their order and concurrency.
//!
//! Background jobs wait for one shared I/O budget, because clients notice disk and network load
//! whatever its cause. Among the waiting jobs, the most urgent runs first.

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesUnordered};
use node_runtime::env::Env;
use node_services::work::Task;
use protocol_base::erasure::Coding;
use protocol_base::wire::Class;
use protocol_base::{Fault, Instant, Kind};
use protocol_blocks::repair::{Budget, BudgetSettings, Restore};
use protocol_blocks::transfer::ForwardJob;
use protocol_blocks::work::{JobAction, JobSpec, LeaseId, Outcome, Priority, Subject};
use tokio::sync::mpsc;
use tracing::debug;

use super::batch::restore_batch;
use super::pull::{Puller, is_pulled};
use super::restore::restore;
use super::{BACKGROUND_SLOTS, BLOCK_JOB_TIMEOUT, IDLE_BACKGROUND_SLOTS};
use crate::objects::{ReplicaWrite, Root, block};
use crate::repair::{HealMetrics, RepairContext, gc};

/// How often client load is sampled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Bytes per poll interval above which an idle peer runs more jobs. On a slower link, more
/// concurrent transfers would only time out.
const FAST_BYTES_PER_POLL: u64 = 2 << 20;

/// While a peer serves clients, a job that computes a fragment is charged this many times its bytes.
/// It also hashes and codes its block, and a conversion is followed by compaction.
const FRAGMENT_WEIGHT: u64 = 3;

/// Bytes per step of a pull while this peer serves clients, whose writes wait for that of the step.
const BUSY_STEP_BYTES: u64 = 4 << 20;

/// Jobs left over from a batch that are retried concurrently.
const RETRIES_MAX: usize = 16;

/// Runs jobs until the peer stops.
pub(crate) async fn run_executor<E: Env>(
    context: RepairContext<E>,
    settings: BudgetSettings,
    metrics: HealMetrics,
    mut tasks: mpsc::Receiver<Vec<Task>>,
) {
    let env = context.env.clone();
    let now = env.now();
    let budget = Budget::new(now, settings);
    let running = FuturesUnordered::new();
    let mut background = BackgroundJobs {
        context,
        metrics,
        budget,
        waiting: Vec::new(),
        pulls: VecDeque::new(),
        puller: Some(Puller::default()),
        running,
        moved: 0,
        slots: BACKGROUND_SLOTS,
    };
    let mut next_poll = now;
    loop {
        let now = env.now();
        if now >= next_poll {
            background.sample_load(now);
            next_poll = now.after(POLL_INTERVAL);
        }
        let wake = background.begin(now).map_or(next_poll, |at| at.min(next_poll));
        tokio::select! {
            biased; // settle finished jobs, then accept new ones, then the timer
            Some(finished) = background.running.next(), if !background.running.is_empty() => {
                background.finish(env.now(), finished);
            }
            batch = tasks.recv() => match batch {
                Some(batch) if batch.iter().all(|task| task.job.spec.kind.is_background()) => background.accept(batch),
                Some(batch) => {
                    for task in batch {
                        let context = background.context.clone();
                        env.spawn("work.job", async move {
                            let timeout = context.rpc.timeouts().scale(BLOCK_JOB_TIMEOUT);
                            let outcome = context.env.in_time(timeout, run_relay(&context, &task.job.spec)).await;
                            report(&context, &task, outcome).await;
                        });
                    }
                }
                None => return,
            },
            () = env.sleep_until(wake) => {}
        }
    }
}

/// The background jobs that the queue has started.
struct BackgroundJobs<E: Env> {
    context: RepairContext<E>,
    metrics: HealMetrics,
    budget: Budget,
    /// Batches waiting for budget, bounded by the queue's slots. A large block is a batch of one.
    waiting: Vec<Vec<Task>>,
    /// The jobs that join `waiting` after their pull. A pull in progress is for the first.
    pulls: VecDeque<Task>,
    /// `None` while a step of a pull runs.
    puller: Option<Puller>,
    running: FuturesUnordered<BoxFuture<'static, Finished>>,
    /// Bytes moved since the last poll.
    moved: u64,
    /// The number of background slots that the queue was last given.
    slots: usize,
}

/// The end of a batch or of a step of a pull.
struct Finished {
    /// The estimated bytes.
    charged: u64,
    moved: u64,
    puller: Option<Puller>,
}

impl<E: Env> BackgroundJobs<E> {
    fn accept(&mut self, batch: Vec<Task>) {
        let own = self.context.peers.view().own();
        match &batch[..] {
            [task] if is_pulled(&self.context.store, own, &task.job.spec) => {
                self.pulls.extend(batch)
            }
            _ => self.waiting.push(batch),
        }
    }

    fn finish(&mut self, now: Instant, Finished { charged, moved, puller }: Finished) {
        self.budget.settle(now, charged, moved);
        self.moved += moved;
        let Some(puller) = puller else { return };
        if puller.is_done() {
            self.waiting.extend(self.pulls.pop_front().map(|task| vec![task]));
        }
        self.puller = Some(puller);
    }

    fn sample_load(&mut self, now: Instant) {
        self.budget.foreground(now, &self.context.foreground());
        let is_fast = std::mem::take(&mut self.moved) >= FAST_BYTES_PER_POLL;
        let is_idle = self.budget.is_peer_idle(now);
        let slots = if is_fast && is_idle { IDLE_BACKGROUND_SLOTS } else { BACKGROUND_SLOTS };
        if slots != self.slots && self.context.work.try_set_background_slots(slots) {
            self.slots = slots;
        }
    }

    /// Starts jobs by priority while the budget allows. Returns when the next waiting job may
    /// start.
    fn begin(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let priorities = self.waiting.iter().map(|batch| priority(batch));
            let batch = priorities.zip(0usize..).min();
            // A pull in progress inherits the priority of the jobs that wait for it.
            let priorities = self.pulls.iter().map(|task| task.job.spec.priority);
            let pull = priorities.zip(0usize..).min().filter(|_| self.puller.is_some());
            let started = match (batch, pull) {
                (Some((priority, at)), _) if pull.is_none_or(|(other, _)| priority <= other) => {
                    self.begin_batch(now, at, priority == Priority::Urgent)
                }
                (_, Some((priority, at))) => self.begin_pull(now, at, priority == Priority::Urgent),
                (_, None) => return None,
            };
            if let Err(later) = started {
                return Some(later);
            }
        }
    }

    /// Returns how many times the bytes of a job are charged.
    fn weight(&self, now: Instant, is_urgent: bool, codes: bool) -> u64 {
        let yields = !is_urgent && !self.budget.is_peer_idle(now);
        if yields && codes { FRAGMENT_WEIGHT } else { 1 }
    }

    /// Starts a waiting batch, or returns when the budget allows that.
    fn begin_batch(&mut self, now: Instant, at: usize, is_urgent: bool) -> Result<(), Instant> {
        let batch = &self.waiting[at];
        let codes = batch.iter().any(|task| coding(&task.job.spec).is_some());
        let weight = self.weight(now, is_urgent, codes);
        let costs = batch.iter().map(|task| cost(&task.job.spec, task.job.spec.bytes));
        let charged = weight * costs.sum::<u64>();
        self.budget.start_batch(now, batch.len() as u64, charged, is_urgent)?;
        let batch = self.waiting.remove(at);
        let (context, metrics) = (self.context.clone(), self.metrics.clone());
        self.running.push(Box::pin(async move {
            let moved = weight * run_batch(&context, &metrics, batch).await;
            Finished { charged, moved, puller: None }
        }));
        Ok(())
    }

    /// Like [`Self::begin_batch`] for the next step of the pull in progress, or else for a new pull.
    fn begin_pull(&mut self, now: Instant, at: usize, is_urgent: bool) -> Result<(), Instant> {
        let mut bytes_max = self.budget.bytes_per_second();
        if !self.budget.is_peer_idle(now) {
            bytes_max = bytes_max.min(BUSY_STEP_BYTES);
        }
        let (count, bytes) = self.puller.as_ref().map_or((0, 0), |it| it.next_step(bytes_max));
        let weight = self.weight(now, is_urgent, coding(&self.pulls[0].job.spec).is_some());
        let charged = weight * bytes;
        self.budget.start_batch(now, count as u64, charged, is_urgent)?;
        let mut puller = self.puller.take().unwrap_or_default();
        let new = puller.is_done().then(|| {
            self.pulls.swap(0, at);
            self.pulls[0].job.spec.clone()
        });
        let (context, metrics) = (self.context.clone(), self.metrics.clone());
        self.running.push(Box::pin(async move {
            let mut moved = 0;
            match new {
                Some(spec) => puller.start(&context, &spec).await,
                None => moved = weight * puller.step(&context, &metrics, bytes_max).await,
            }
            Finished { charged, moved, puller: Some(puller) }
        }));
        Ok(())
    }
}

/// Returns what writing `bytes` costs the budget. A fragment takes reading its whole block.
fn cost(spec: &JobSpec, bytes: u64) -> u64 {
    bytes * coding(spec).map_or(1, |coding| coding.needed() as u64)
}

/// Returns the coding of the fragment that a job stores, if it stores one.
fn coding(spec: &JobSpec) -> Option<Coding> {
    let Subject::Block(key) = spec.subject else { return None };
    key.class().coding()
}

fn priority(batch: &[Task]) -> Priority {
    batch.first().map_or(Priority::Idle, |task| task.job.spec.priority)
}

/// Runs the jobs of one slot, reports each, and returns the bytes moved. Jobs that the batch did
/// not complete run individually, so that a bad block fails only its own job.
async fn run_batch<E: Env>(
    context: &RepairContext<E>,
    metrics: &HealMetrics,
    batch: Vec<Task>,
) -> u64 {
    let jobs: Option<Vec<_>> = batch.iter().map(|task| Restore::of(&task.job.spec)).collect();
    let results = match jobs.filter(|jobs| jobs.len() > 1) {
        Some(jobs) => {
            context
                .env
                .in_time(
                    context.rpc.timeouts().scale(BLOCK_JOB_TIMEOUT),
                    restore_batch(context, &jobs),
                )
                .await
        }
        None => Ok(vec![None; batch.len()]),
    };
    let mut moved = 0;
    let results = match results {
        Ok(results) => results,
        Err(fault) => {
            for task in batch {
                moved += fail(context, metrics, &task, fault.clone()).await;
            }
            return moved;
        }
    };
    let mut remaining: Vec<BoxFuture<'_, u64>> = Vec::new();
    for (task, result) in batch.into_iter().zip(results) {
        if let Some((restored, bytes)) = result {
            metrics.note(restored, bytes);
            moved += bytes;
            report(context, &task, Ok(())).await;
        } else {
            remaining.push(Box::pin(run_single(context, metrics, task)));
        }
    }
    let remaining: BoxStream<'_, u64> =
        Box::pin(stream::iter(remaining).buffer_unordered(RETRIES_MAX));
    moved + remaining.collect::<Vec<u64>>().await.iter().sum::<u64>()
}

/// Runs and reports one background job. Returns the bytes to charge.
async fn run_single<E: Env>(context: &RepairContext<E>, metrics: &HealMetrics, task: Task) -> u64 {
    match run_background(context, metrics, &task.job.spec).await {
        Ok(moved) => {
            report(context, &task, Ok(())).await;
            moved
        }
        Err(fault) => fail(context, metrics, &task, fault).await,
    }
}

/// Reports a failed background job. Returns its estimated bytes, because the actual cost is unknown.
async fn fail<E: Env>(
    context: &RepairContext<E>,
    metrics: &HealMetrics,
    task: &Task,
    fault: Fault,
) -> u64 {
    metrics.failures.inc();
    report(context, task, Err(fault)).await;
    cost(&task.job.spec, task.job.spec.bytes)
}

/// Reports a job's result to the queue.
async fn report<E: Env>(context: &RepairContext<E>, task: &Task, outcome: Result<(), Fault>) {
    let Task { job, token } = task;
    let outcome = match outcome {
        Ok(()) => Outcome::Done,
        Err(fault) => {
            debug!(job = ?job.id, kind = job.spec.kind.name(), err = %fault, "job failed");
            let reason = fault.to_string();
            // A quick retry will not help a full disk.
            if fault.kind == Kind::Full {
                Outcome::Refused { reason }
            } else {
                Outcome::Failed { reason }
            }
        }
    };
    context.work.finished(LeaseId { job: job.id, token: *token }, outcome).await;
}

/// Runs a background job and returns the bytes to charge.
async fn run_background<E: Env>(
    context: &RepairContext<E>,
    metrics: &HealMetrics,
    spec: &JobSpec,
) -> Result<u64, Fault> {
    let (cid, job) = match JobAction::of(spec) {
        Some(JobAction::Collect(_)) => return gc::full_sweep(context).await.map(|()| 0),
        Some(JobAction::Restore(cid, job)) => (cid, job),
        _ => return Err(unknown(spec)),
    };
    let (restored, bytes) = context
        .env
        .in_time(context.rpc.timeouts().scale(BLOCK_JOB_TIMEOUT), restore(context, cid, &job))
        .await?;
    metrics.note(restored, bytes);
    Ok(cost(spec, bytes))
}

/// Runs a relay job, which an upload is waiting for.
async fn run_relay<E: Env>(context: &RepairContext<E>, spec: &JobSpec) -> Result<(), Fault> {
    let Some(JobAction::Forward(cid, ForwardJob { owner, target })) = JobAction::of(spec) else {
        return Err(unknown(spec));
    };
    // A remote target verifies the bytes, but the local store takes them as verified.
    let is_remote = target != context.objects.peers.view().own();
    let stored = match context.objects.kept_block(cid) {
        Some(bytes) if context.store.has(vec![cid]).await? == [true] => Some(bytes),
        Some(_) | None => context.store.get(cid).await?,
    };
    let bytes = match stored.filter(|_| is_remote) {
        Some(bytes) => bytes,
        // The upload was abandoned and its blocks freed while this peer was offline.
        None if !gc::dead_owners(context, vec![owner]).await?.is_empty() => return Ok(()),
        None => block(&context.objects, Root::Bare(cid)).await?,
    };
    let context = context.objects.as_ref().clone();
    let copy = ReplicaWrite { context, cid, bytes: Some(bytes), owner, class: Class::Bulk };
    copy.place(target).await.map(drop)
}

fn unknown(spec: &JobSpec) -> Fault {
    let kind = spec.kind.name();
    Fault::new(Kind::Invalid, format!("this version does not support this form of {kind} job"))
}
