//! `sync --watch`: repeats a sync for the paths that change.
//!
//! An event only says where to look. Each pass reads the current state of both sides, so lost,
//! repeated and reordered events cannot make it wrong. A start always runs a full pass, so the
//! process can be killed at any time.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

mod anchor;
mod feed;
mod local;
mod queue;
mod schedule;
mod writers;

use std::cell::{Cell, RefCell};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::output;
use cli_transfer::report::Report;
use cli_transfer::{cache, is_transient, preserve};
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_base::{Fault, Kind};

pub use self::anchor::trust_source;
use self::anchor::{Anchor, AnchorStore};
pub(crate) use self::local::Watches;
pub(crate) use self::queue::Queue;
pub(crate) use self::schedule::{FAILURE_DELAY_MAX, backoff, outage_delay};
use self::schedule::{Job, Outcome, PASSES_MAX};
pub(crate) use self::writers::OpenFile;
use super::gate::{Budget, Gate, remedy};
use super::identity::Identity;
use super::index::Index;
use super::interim::Interims;
use super::route::Route;
use super::{Pass, missing};

/// The most transfers of all concurrent passes. The pool of blocking threads is sized for it.
const JOBS_MAX: usize = 64;
/// How often to save a changed index. A crash costs rereading the files since then.
const INDEX_SAVE_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// How long a local file must be quiet before it is uploaded.
    pub settle: Duration,
    /// Whether to read files even if the index knows them.
    pub checksum: bool,
    pub max_delete: Option<usize>,
    pub json: bool,
}

/// Syncs until it is dropped. Fails only if the first pass shows that the command is wrong.
pub async fn run(route: Route<'_>, options: Options) -> Result<(), Fault> {
    let is_push = matches!(route, Route::Push { .. });
    let has_index = route.locations().directory.is_some() && !options.checksum;
    // The watches ignore the cache directory only if it exists. A failure shows when it is written.
    drop(cache::directory().and_then(|directory| cache::create_private(&directory)));
    let watch = Watch {
        route,
        json: options.json,
        // An object is complete when it appears, so only files need to settle.
        queue: Arc::new(Queue::new(if is_push { options.settle } else { Duration::ZERO })),
        watches: Watches::default(),
        anchors: AnchorStore::of(route),
        budget: Budget::new(options.max_delete),
        index: has_index.then(|| Index::load(cache::path("indexes", &route.cache_key()).ok())),
        interims: Interims::load(cache::path("interims", &route.cache_key()).ok()),
        outage: RefCell::default(),
        is_first: Cell::new(true),
    };
    if is_push {
        watch.queue.rescan();
    }
    tokio::select! {
        biased; // only the passes end
        () = Box::pin(watch.observe()) => Ok(()),
        fault = Box::pin(watch.run_passes()) => Err(fault),
    }
}

/// Returns a future that completes when the process is asked to end.
pub fn termination() -> Result<impl Future<Output = ()>, Fault> {
    cli_base::platform::termination().map_err(|error| {
        Fault::new(Kind::Internal, format!("cannot install a signal handler: {error}"))
    })
}

struct Watch<'a> {
    route: Route<'a>,
    json: bool,
    queue: Arc<Queue>,
    watches: Watches,
    anchors: AnchorStore,
    budget: Budget,
    index: Option<Index>,
    interims: Interims,
    /// The error that was last printed for the current outage.
    outage: RefCell<Option<String>>,
    is_first: Cell<bool>,
}

impl Watch<'_> {
    /// Runs everything except the passes and the inotify thread. Never returns.
    async fn observe(&self) {
        let locations = self.route.locations();
        let remote = async {
            if let Some((endpoints, folder)) = locations.source {
                Box::pin(feed::follow(endpoints, folder, locations.filter, &self.queue)).await;
            }
        };
        tokio::join!(
            remote,
            local::follow_identity(locations, &self.queue),
            self.keep_saving_index()
        );
    }

    async fn keep_saving_index(&self) {
        loop {
            tokio::time::sleep(INDEX_SAVE_INTERVAL).await;
            self.index.iter().for_each(Index::save);
        }
    }

    async fn run_passes(&self) -> Fault {
        let mut running = FuturesUnordered::new();
        loop {
            let (jobs, deadline) = self.queue.with(|schedule, now| {
                let jobs: Vec<Job> = std::iter::from_fn(|| schedule.start(now)).collect();
                (jobs, schedule.next_deadline(now))
            });
            running.extend(jobs.into_iter().map(|job| self.run_job(job)));
            tokio::select! {
                biased; // a finished pass frees its paths
                Some(ended) = running.next() => {
                    if let Err(fault) = ended {
                        return fault;
                    }
                }
                () = self.queue.wait(deadline) => {}
            }
        }
    }

    /// Runs a pass and schedules what it leaves to do. An error ends the watch.
    async fn run_job(&self, job: Job) -> Result<(), Fault> {
        let is_first = self.is_first.replace(false);
        let outcome = match Box::pin(self.run_pass(&job)).await {
            Ok(outcome) => outcome,
            Err(fault) if is_first && self.is_mistake(&fault) => return Err(fault),
            Err(fault) if job.scope.is_some() && !is_transient(&fault) => Outcome::NeedsRescan,
            Err(fault) => {
                if self.outage.replace(Some(fault.detail.clone())).as_ref() != Some(&fault.detail) {
                    output::warning(&format!("{} (the watch keeps trying)", fault.detail));
                }
                Outcome::Outage
            }
        };
        if matches!(outcome, Outcome::Done | Outcome::Failed { .. }) && self.outage.take().is_some()
        {
            output::warning("syncing again");
        }
        self.queue.with(|schedule, now| schedule.finish(&job, outcome, now));
        Ok(())
    }

    /// Whether an error of the first pass points to a wrong argument or login.
    fn is_mistake(&self, fault: &Fault) -> bool {
        matches!(fault.kind, Kind::Invalid | Kind::Denied)
            || (fault.kind == Kind::NotFound && matches!(self.route, Route::Push { .. }))
    }

    async fn run_pass(&self, job: &Job) -> Result<Outcome, Fault> {
        let (is_full, locations) = (job.scope.is_none(), self.route.locations());
        let mut anchor = self.anchors.load();
        self.prepare_directory(is_full, anchor.as_ref()).await?;
        if let Route::Push { sync, .. } | Route::Pull(sync) = self.route
            && sync.preserve
            && is_full
        {
            preserve::check_supported(sync.endpoints).await?;
        }
        if let Route::Push { sync, .. } = self.route {
            local::find_writers(sync.directory, job.scope.clone(), &self.queue).await?;
        }
        let identity = locations.identify().await?;
        if anchor.is_none() && self.is_replaced_since_last_sync(&identity).await? {
            let distrusted = Anchor { identity: identity.clone(), is_trusted: false };
            self.anchors.save(anchor.insert(distrusted).clone());
        }
        let distrust = anchor
            .as_ref()
            .filter(|anchor| !anchor.is_trusted || anchor.identity != identity)
            .map(|anchor| locations.describe_change(&anchor.identity, &identity));
        let gate = Gate {
            locations,
            identity: &identity,
            distrust: RefCell::new(distrust),
            budget: &self.budget,
            charged: Cell::new(0),
        };
        let pass = Pass {
            gate: &gate,
            scope: job.scope.as_deref(),
            index: self.index.as_ref(),
            needs_rescan: Cell::new(false),
            queue: &self.queue,
            interims: &self.interims,
            started: self.queue.tick(),
        };
        let swept = pass.index.filter(|_| is_full);
        swept.into_iter().for_each(Index::start_sweep);
        let report = Report::for_watch();
        let jobs_max = if is_full { JOBS_MAX } else { JOBS_MAX / PASSES_MAX };
        let ran = self.route.for_pass(&pass, &report, jobs_max).run().await;
        if is_full && !report.is_stopped() {
            self.update_anchor(anchor.as_ref(), &identity, &report, &ran);
        }
        ran?;
        if let Some(index) = swept.filter(|_| !report.is_stopped()) {
            index.finish_sweep();
            index.save();
        }
        report.log_pass(is_full, self.json);
        Ok(match report.first_failure() {
            _ if report.is_stopped() => Outcome::Outage,
            _ if !is_full && pass.needs_rescan.get() => Outcome::NeedsRescan,
            Some(fault) => Outcome::Failed { is_transient: is_transient(fault) },
            // An omitted object holds back deletions, and a change of another key may unblock it.
            None if report.status().is_err() => Outcome::Failed { is_transient: false },
            None => Outcome::Done,
        })
    }

    /// Whether a sync without `--watch` recorded another source. Between clusters, each pass checks that.
    async fn is_replaced_since_last_sync(&self, identity: &Identity) -> Result<bool, Fault> {
        Ok(match self.route {
            Route::Push { sync, .. } => missing::is_directory_replaced(sync).await?,
            Route::Pull(sync) => {
                missing::is_bucket_replaced(sync, identity.bucket_created.as_deref())
            }
            Route::Mirror { .. } => false,
        })
    }

    /// Fails if the local side cannot be used. That is found before a remote folder is listed,
    /// because the pass is retried every few seconds.
    async fn prepare_directory(&self, is_full: bool, anchor: Option<&Anchor>) -> Result<(), Fault> {
        match self.route {
            Route::Push { sync, follow_symlinks } if is_full => {
                let directory = sync.directory;
                fs::read_dir(directory)
                    .map_err(|error| io_fault("cannot list", directory, &error))?;
                self.watches
                    .renew(directory, sync.options.filter, follow_symlinks, &self.queue)
                    .await
            }
            Route::Pull(sync) => {
                let (directory, locations) = (sync.directory, self.route.locations());
                let expected = anchor.map(|anchor| &anchor.identity);
                let Some(expected) = expected.filter(|it| !it.directories.is_empty()) else {
                    return fs::create_dir_all(directory)
                        .map_err(|error| io_fault("cannot create", directory, &error));
                };
                // Downloading into a bare mount point would fill the wrong disk.
                let now =
                    Identity { directories: locations.directories().await?, ..expected.clone() };
                if now == *expected {
                    return Ok(());
                }
                let reason = locations.describe_change(expected, &now);
                Err(Fault::new(
                    Kind::Conflict,
                    format!("cannot download: {reason}; {}", remedy(true)),
                ))
            }
            Route::Push { .. } | Route::Mirror { .. } => Ok(()),
        }
    }

    /// Records the identity after a full pass. A different one replaces the recorded one only if
    /// the pass had no failure, which means that no deletion was held.
    fn update_anchor(
        &self,
        old: Option<&Anchor>,
        identity: &Identity,
        report: &Report,
        ran: &Result<(), Fault>,
    ) {
        let is_trusted = match (ran, old) {
            (Ok(()), _) if report.first_failure().is_none() => true,
            (Ok(()), None) => report.has_synced_files(),
            (Err(fault), None) if fault.kind == Kind::NotFound => false,
            _ => return,
        };
        let anchor = Anchor { identity: identity.clone(), is_trusted };
        if old != Some(&anchor) {
            self.anchors.save(anchor);
        }
    }
}
