//! The passes of a one-way `sync --watch`, which check that neither side was replaced.

use std::cell::{Cell, RefCell};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_transfer::report::Report;
use cli_transfer::{cache, is_transient};
use protocol_base::{Fault, Kind};

use super::baseline::{Baseline, Layout, ROOT};
pub use super::identity::trust_source;
use super::identity::{Anchor, AnchorStore, Identity};
use super::interim::Interims;
use super::ledger::Index;
use super::pass::{Budget, remedy};
use super::{Pass, Route};
use crate::watch::{self, Job, Outcome, PASSES_MAX, ProblemLog, Queue, Watched, Watches, feed};

/// The most transfers of all concurrent passes, apart from extra small ones. The pool of blocking threads is sized for it.
const JOBS_MAX: usize = 64;
/// How often to check whether the directory was mounted or replaced. No event reports that.
const IDENTITY_INTERVAL: Duration = Duration::from_secs(2);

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
    let has_index = route.local().is_some() && !options.checksum;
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
        index: has_index.then(|| Index::new(route.cache_file("indexes"), false)),
        interims: Interims::load(route.cache_file("interims")),
        problems: ProblemLog::default(),
        is_first: Cell::new(true),
    };
    let follow_source = async {
        match route.remote_source() {
            Some((side, filter)) => Box::pin(feed::follow(side, filter, &watch.queue)).await,
            None => watch.queue.rescan(),
        }
    };
    tokio::select! {
        biased; // only the passes end
        _ = Box::pin(futures::future::join(follow_source, watch.follow_identity())) => Ok(()),
        fault = Box::pin(watch::run(&watch, &watch.queue)) => Err(fault),
    }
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
    problems: ProblemLog,
    is_first: Cell<bool>,
}

impl Watched for Watch<'_> {
    const IS_SERIAL: bool = false;

    async fn pass(&self, job: &Job) -> Result<Outcome, Fault> {
        let is_first = self.is_first.replace(false);
        let is_mistake = |fault: &Fault| {
            watch::is_mistake(fault)
                || (fault.kind == Kind::NotFound && matches!(self.route, Route::Push { .. }))
        };
        match Box::pin(self.run_pass(job)).await {
            Ok(outcome @ (Outcome::Done | Outcome::Failed { .. })) => {
                self.problems.set(None);
                Ok(outcome)
            }
            Ok(outcome) => Ok(outcome),
            Err(fault) if is_first && is_mistake(&fault) => Err(fault),
            Err(fault) if job.scope.is_some() && !is_transient(&fault) => Ok(Outcome::NeedsRescan),
            Err(fault) => {
                self.problems.set(Some(&fault));
                Ok(Outcome::Outage)
            }
        }
    }
}

impl Watch<'_> {
    /// Requests a full pass whenever the directory, or a mount point in it, becomes another one.
    #[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
    async fn follow_identity(&self) {
        let mut last = self.route.directories().await.ok();
        loop {
            tokio::time::sleep(IDENTITY_INTERVAL).await;
            let now = self.route.directories().await.ok();
            if now != last {
                self.queue.rescan();
                last = now;
            }
        }
    }

    async fn run_pass(&self, job: &Job) -> Result<Outcome, Fault> {
        let is_full = job.scope.is_none();
        let mut anchor = self.anchors.load();
        self.prepare_directory(job, anchor.as_ref()).await?;
        let identity = self.route.identify().await?;
        if anchor.is_none() && self.is_replaced_since_last_sync(&identity).await? {
            let distrusted = Anchor { identity: identity.clone(), is_trusted: false };
            self.anchors.save(anchor.insert(distrusted).clone());
        }
        let distrust = anchor
            .as_ref()
            .filter(|anchor| !anchor.is_trusted || anchor.identity != identity)
            .map(|anchor| self.route.describe_change(&anchor.identity, &identity));
        let started = self.queue.backlog().tick();
        let pass = Pass {
            route: self.route,
            identity: &identity,
            distrust: RefCell::new(distrust),
            budget: &self.budget,
            charged: Cell::new(0),
            scope: job.scope.as_deref(),
            index: self.index.as_ref(),
            needs_rescan: Cell::new(false),
            queue: &self.queue,
            interims: &self.interims,
            started,
        };
        let report = Report::for_watch();
        let jobs_max = if is_full { JOBS_MAX } else { JOBS_MAX / PASSES_MAX };
        let ran = self.route.for_pass(&pass, &report, jobs_max).run().await;
        if is_full && !report.is_stopped() {
            self.update_anchor(anchor.as_ref(), &identity, &report, &ran);
        }
        ran?;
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
            Route::Push { sync, .. } => {
                let (old, now) =
                    (Baseline::load(sync).layout, Layout::of(sync.directory, []).await?);
                old.directories.get(ROOT).is_some_and(|id| now.directories.get(ROOT) != Some(id))
            }
            Route::Pull(sync) => {
                let old = Baseline::load(sync).bucket_created;
                old.is_some() && identity.bucket_created.is_some() && old != identity.bucket_created
            }
            Route::Mirror { .. } => false,
        })
    }

    /// Fails if the local side cannot be used. That is found before a remote folder is listed,
    /// because the pass is retried every few seconds.
    async fn prepare_directory(&self, job: &Job, anchor: Option<&Anchor>) -> Result<(), Fault> {
        match self.route {
            Route::Push { sync, follow_symlinks, .. } => {
                let directory = sync.directory;
                fs::read_dir(directory)
                    .map_err(|error| io_fault("cannot list", directory, &error))?;
                self.watches
                    .prepare(job, directory, sync.options.filter, follow_symlinks, &self.queue)
                    .await
            }
            Route::Pull(sync) => {
                let directory = sync.directory;
                let expected = anchor.map(|anchor| &anchor.identity);
                let Some(expected) = expected.filter(|it| !it.directories.is_empty()) else {
                    return fs::create_dir_all(directory)
                        .map_err(|error| io_fault("cannot create", directory, &error));
                };
                // Downloading into a bare mount point would fill the wrong disk.
                let now =
                    Identity { directories: self.route.directories().await?, ..expected.clone() };
                if now == *expected {
                    return Ok(());
                }
                let reason = self.route.describe_change(expected, &now);
                Err(Fault::new(
                    Kind::Conflict,
                    format!("cannot download: {reason}; {}", remedy(true)),
                ))
            }
            Route::Mirror { .. } => Ok(()),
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
