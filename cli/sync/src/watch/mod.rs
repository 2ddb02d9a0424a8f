//! `sync --watch`: repeats a sync, in any direction, for the paths that change.
//!
//! An event only says where to look. Each pass reads the current state of both sides, so lost,
//! repeated and reordered events cannot make it wrong. A start always runs a full pass, so the
//! process can be killed at any time.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

mod events;
pub(crate) mod feed;
mod queue;
mod schedule;
mod writers;

use std::cell::RefCell;

use cli_base::output;
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_base::{Fault, Kind};

pub(crate) use self::events::Watches;
pub(crate) use self::queue::Queue;
pub(crate) use self::schedule::{
    FAILURE_DELAY_MAX, Job, Outcome, PASSES_MAX, backoff, outage_delay,
};
pub(crate) use self::writers::OpenFile;

/// A sync that a watch repeats.
pub(crate) trait Watched {
    /// Whether to run one pass at a time, with all paths that are due.
    const IS_SERIAL: bool;

    /// Runs a pass. An error ends the watch.
    async fn pass(&self, job: &Job) -> Result<Outcome, Fault>;

    /// Returns when a pass is needed although no path is due. It runs only between passes.
    async fn needs_pass(&self) {
        std::future::pending().await
    }

    /// Whether a change of this path needs no pass.
    fn ignores(&self, _path: &str) -> bool {
        false
    }
}

/// Runs the passes that `queue` schedules, until one fails.
pub(crate) async fn run<W: Watched>(sync: &W, queue: &Queue) -> Fault {
    queue.with(|schedule, _| schedule.is_serial = W::IS_SERIAL);
    let mut running = FuturesUnordered::new();
    let mut needs_pass = Box::pin(sync.needs_pass().fuse());
    loop {
        let (jobs, deadline) = queue.with(|schedule, now| {
            schedule.discard_due(now, |path| sync.ignores(path));
            let jobs: Vec<Job> = std::iter::from_fn(|| schedule.start(now)).collect();
            (jobs, schedule.next_deadline(now))
        });
        for job in jobs {
            needs_pass.set(sync.needs_pass().fuse());
            running.push(async move {
                let outcome = Box::pin(sync.pass(&job)).await;
                (job, outcome)
            });
        }
        let is_idle = running.is_empty();
        tokio::select! {
            biased; // a finished pass frees its paths
            Some((job, outcome)) = running.next() => match outcome {
                Ok(outcome) => queue.with(|schedule, now| schedule.finish(&job, outcome, now)),
                Err(fault) => return fault,
            },
            () = &mut needs_pass, if is_idle => queue.with(|schedule, _| schedule.needs_pass = true),
            () = queue.wait(deadline), if is_idle || !W::IS_SERIAL => {}
        }
    }
}

/// Prints what keeps a watch from syncing, once for each cause.
#[derive(Debug, Default)]
pub(crate) struct ProblemLog(RefCell<Option<String>>);

impl ProblemLog {
    pub(crate) fn set(&self, fault: Option<&Fault>) {
        let new = fault.map(|fault| &fault.detail);
        match (self.0.replace(new.cloned()), new) {
            (old, Some(new)) if old.as_ref() != Some(new) => {
                output::warning(&format!("{new} (the watch keeps trying)"));
            }
            (Some(_), None) => output::warning("syncing again"),
            _ => {}
        }
    }
}

/// Whether an error at the start of a watch points to a wrong argument or login.
pub(crate) const fn is_mistake(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Invalid | Kind::Denied)
}

/// Returns a future that completes when the process is asked to end.
pub fn termination() -> Result<impl Future<Output = ()>, Fault> {
    cli_base::platform::termination().map_err(|error| {
        Fault::new(Kind::Internal, format!("cannot install a signal handler: {error}"))
    })
}
