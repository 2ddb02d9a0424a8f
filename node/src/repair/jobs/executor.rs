//! Runs the jobs that the queue starts. The queue sets their order and concurrency.
//!
//! Background jobs wait for one shared I/O budget, because clients notice disk and network load
//! whatever its cause. Among the waiting jobs, the most urgent runs first.

use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use protocol::repair::{Budget, BudgetSettings, Restore};
use protocol::transfer::Bring;
use protocol::wire::Class;
use protocol::work::{Collect, JobSpec, LeaseName, Outcome, Priority};
use protocol::{Fault, Instant, Kind};
use tokio::sync::mpsc;
use tracing::debug;

use super::restore::restore;
use crate::env::Env;
use crate::objects::{ReplicaWrite, Root, block};
use crate::repair::{HealMetrics, RepairContext, gc};
use crate::work::Task;

/// Timeout for a single-block job, longer than the timeouts of all its sources. Without it, a hung
/// disk would hold the job forever, because the lease is renewed while this peer runs.
const BLOCK_JOB_TIMEOUT: Duration = Duration::from_secs(120);

/// How often client load is sampled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs jobs until the peer stops.
pub(crate) async fn run_executor<E: Env>(
    context: RepairContext<E>,
    settings: BudgetSettings,
    metrics: HealMetrics,
    mut tasks: mpsc::Receiver<Task>,
) {
    let env = context.env.clone();
    let now = env.now();
    let budget = Budget::new(now, settings);
    let running = FuturesUnordered::new();
    let mut background = BackgroundJobs { context, metrics, budget, waiting: Vec::new(), running };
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
            Some((charged, moved)) = background.running.next(), if !background.running.is_empty() => {
                background.budget.settle(env.now(), charged, moved);
            }
            task = tasks.recv() => match task {
                Some(task) if task.job.spec.kind.is_background() => background.waiting.push(task),
                Some(task) => {
                    let context = background.context.clone();
                    env.spawn("work.job", async move {
                        let outcome = context.env.in_time(BLOCK_JOB_TIMEOUT, run_relay(&context, &task.job.spec)).await;
                        report(&context, &task, outcome).await;
                    });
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
    /// Jobs waiting for budget, bounded by the queue's concurrency limit.
    waiting: Vec<Task>,
    /// Running jobs. Each yields its estimated and actual bytes.
    running: FuturesUnordered<BoxFuture<'static, (u64, u64)>>,
}

impl<E: Env> BackgroundJobs<E> {
    fn sample_load(&mut self, now: Instant) {
        self.budget.foreground(now, &self.context.foreground());
    }

    /// Starts jobs by priority while the budget allows. Returns when the next waiting job may
    /// start.
    fn begin(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let rank = |(at, task): &(usize, &Task)| (task.job.spec.priority, *at);
            let (at, task) = self.waiting.iter().enumerate().min_by_key(rank)?;
            let (bytes, is_urgent) = (task.job.spec.bytes, is_urgent(&task.job.spec));
            if let Err(later) = self.budget.start(now, bytes, is_urgent) {
                return Some(later);
            }
            let task = self.waiting.remove(at);
            let (context, metrics) = (self.context.clone(), self.metrics.clone());
            self.running.push(Box::pin(async move {
                let (outcome, moved) =
                    match run_background(&context, &metrics, &task.job.spec).await {
                        Ok(moved) => (Ok(()), moved),
                        Err(fault) => {
                            metrics.failures.inc();
                            // The actual cost is unknown, so charge the estimate.
                            (Err(fault), bytes)
                        }
                    };
                report(&context, &task, outcome).await;
                (bytes, moved)
            }));
        }
    }
}

fn is_urgent(spec: &JobSpec) -> bool {
    spec.priority == Priority::Urgent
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
    context.work.finished(LeaseName { job: job.id, token: *token }, outcome).await;
}

/// Runs a background job and returns the bytes moved.
async fn run_background<E: Env>(
    context: &RepairContext<E>,
    metrics: &HealMetrics,
    spec: &JobSpec,
) -> Result<u64, Fault> {
    if Collect::of(spec).is_some() {
        return gc::round(context).await.map(|_| 0);
    }
    let (cid, job) = Restore::of(spec).ok_or_else(|| unknown(spec))?;
    let (restored, bytes) =
        context.env.in_time(BLOCK_JOB_TIMEOUT, restore(context, cid, &job)).await?;
    metrics.note(restored, bytes);
    Ok(bytes)
}

/// Runs a relay job, which an upload is waiting for.
async fn run_relay<E: Env>(context: &RepairContext<E>, spec: &JobSpec) -> Result<(), Fault> {
    let (cid, Bring { owner, target }) = Bring::of(spec).ok_or_else(|| unknown(spec))?;
    let bytes = match context.store.get(cid).await? {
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
