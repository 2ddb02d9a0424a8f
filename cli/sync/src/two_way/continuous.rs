//! `sync --two-way --watch`: starts a round whenever either side changes.
//!
//! Long transfers run beside the rounds, so that they do not delay other edits.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli_base::target::parents;
use cli_plan::backlog::Backlog;
use cli_plan::two_way::REST_SECONDS;
use cli_plan::two_way::ignore::is_ignore_file;
use cli_transfer::filter::Filter;
use cli_transfer::is_transient;
use cli_transfer::report::Report;
use cli_transfer::trash::STATE_DIRECTORY;
use protocol_base::Fault;
use tokio::sync::Notify;
use tokio::time::{sleep, sleep_until};

use super::TwoWay;
use super::decision::Answer;
use super::monitor::{report_events, report_problems};
use super::session::Session;
use super::sides::LocalSide;
use super::status::{FolderStatus, LISTED_MAX};
use crate::watch::{
    self, FAILURE_DELAY_MAX, Job, OpenFile, Outcome, ProblemLog, Queue, Watched, Watches, backoff,
    is_mistake, outage_delay,
};

/// How often to look for a decision, a replaced directory, and files that have settled.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between rounds while transfers run, each of which is a change in the feed.
const BUSY_PAUSE: Duration = Duration::from_millis(200);
const REST_TIME: Duration = Duration::from_secs(REST_SECONDS);
/// How often to prune the trash and to look for objects that the cluster has lost.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(3600);

impl TwoWay<'_> {
    /// Syncs until it is dropped. Returns only if the start shows that the command is wrong.
    pub async fn watch(self, settle: Duration, json: bool) -> Fault {
        loop {
            let folder = match self.bind(false).await {
                Ok(folder) => folder,
                Err(fault) => return fault,
            };
            tokio::select! {
                biased; // the next session completes whatever this interrupts
                fault = Box::pin(self.with_folder(&folder).watch_bound(settle, json)) => return fault,
                () = folder.outdated(self.endpoints) => {}
            }
            // The file I/O of the dropped session gets time to finish.
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn watch_bound(self, settle: Duration, json: bool) -> Fault {
        if let Err(fault) = self.check_first_use().await
            && is_mistake(&fault)
        {
            return fault;
        }
        let log = ProblemLog::default();
        let mut failures = 0_u32;
        loop {
            let fault = match Session::open(self, None).await {
                Ok(session) => Box::pin(run(&session, settle, json, &log)).await,
                Err(fault) if FolderStatus::read(self.directory).is_running => return fault,
                Err(fault) if failures == 0 && is_mistake(&fault) => {
                    return fault;
                }
                Err(fault) => fault,
            };
            log.set(Some(&fault));
            failures = failures.saturating_add(1);
            sleep(outage_delay(failures)).await;
        }
    }
}

/// Returns when the folder must be opened again.
async fn run<'a>(
    session: &'a Session<'a>,
    settle: Duration,
    json: bool,
    log: &'a ProblemLog,
) -> Fault {
    let now = Instant::now();
    let watch = Watch {
        session,
        json,
        log,
        queue: Arc::new(Queue::new(settle)),
        watches: Watches::default(),
        state_filter: Filter {
            patterns: Vec::from_iter(STATE_DIRECTORY.parse().ok()),
            no_hidden: false,
        },
        has_backlog: Notify::new(),
        has_landed: Notify::new(),
        reported: RefCell::default(),
        next_round: Cell::new(now),
        upkeep_at: Cell::new(now + UPKEEP_INTERVAL),
        rest_at: Cell::new(Some(now + REST_TIME)),
        retry_at: Cell::new(None),
        retries: Cell::new(0),
    };
    watch.queue.rescan();
    let changing = || watch.queue.changing(LISTED_MAX, |path| !watch.ignores(path));
    tokio::select! {
        biased; // only the rounds end
        fault = Box::pin(watch::run(&watch, &watch.queue)) => fault,
        never = Box::pin(watch.run_backlog()) => match never {},
        never = session.monitor.keep_publishing(session, &changing) => match never {},
    }
}

struct Watch<'a> {
    session: &'a Session<'a>,
    json: bool,
    log: &'a ProblemLog,
    queue: Arc<Queue>,
    watches: Watches,
    state_filter: Filter,
    has_backlog: Notify,
    has_landed: Notify,
    /// The paths whose problems have been printed.
    reported: RefCell<BTreeSet<String>>,
    /// When to start a round although nothing has changed.
    next_round: Cell<Instant>,
    upkeep_at: Cell<Instant>,
    rest_at: Cell<Option<Instant>>,
    retry_at: Cell<Option<Instant>>,
    retries: Cell<u32>,
}

impl Watched for Watch<'_> {
    const IS_SERIAL: bool = true;

    async fn pass(&self, job: &Job) -> Result<Outcome, Fault> {
        let engine = &self.session.engine;
        let root = &engine.local.root;
        engine.local.check()?;
        // The planner orders deletions by itself.
        *self.queue.backlog() = Backlog::default();
        self.next_round.set(Instant::now());
        self.watches.prepare(job, root, &self.state_filter, false, &self.queue).await?;
        let open_files = self.queue.open_files(|path| {
            job.scope.as_ref().is_none_or(|scope| scope.contains(path)) && root.join(path).is_file()
        });
        let Some(scope) = &job.scope else {
            // The next pass runs the round, so that an outage does not renew the watches again.
            let mut agenda = engine.agenda.borrow_mut();
            agenda.retry_failures();
            agenda.scope = None;
            return Ok(Outcome::Done);
        };
        for path in scope.paths.iter().filter(|path| !self.ignores(path)) {
            engine.agenda.borrow_mut().change(path);
        }
        if engine.agenda.borrow().has_backlog() {
            sleep(BUSY_PAUSE).await;
        }
        let is_unsettled = |path: &str| match open_files.get(path) {
            Some(state) => *state == OpenFile::Waiting,
            None => self.queue.is_pending(path) && !job.overdue.contains(path),
        };
        match self.round(&is_unsettled).await {
            Ok(true) => {}
            Ok(false) => self.next_round.set(self.run_timers().await?),
            Err(fault) if engine.local.check().is_err() => return Err(fault),
            Err(fault) if is_transient(&fault) => return Ok(Outcome::Outage),
            Err(_) => {
                sleep(CHECK_INTERVAL).await;
                self.next_round.set(self.next_retry(REST_TIME));
            }
        }
        Ok(Outcome::Done)
    }

    async fn needs_pass(&self) {
        let Session { engine, sync, .. } = self.session;
        if self.next_round.get() <= Instant::now() {
            return;
        }
        let remote_change = async {
            // The round reports an outage. If only waiting is refused, the rounds poll instead.
            if engine.remote.listing.follower.wait().await.is_err() {
                sleep(CHECK_INTERVAL).await;
            }
        };
        let state_change = async {
            sleep(CHECK_INTERVAL).await;
            while engine.local.check().is_ok() && !Answer::is_waiting(sync.directory) {
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased; // the feed needs a request, so it goes last
            () = sleep_until(self.next_round.get().into()) => {}
            () = self.has_landed.notified() => {}
            () = state_change => {}
            () = Box::pin(remote_change) => {}
        }
    }

    fn ignores(&self, path: &str) -> bool {
        // An event does not say whether its path is a file or a folder.
        let engine = &self.session.engine;
        let rules = engine.rules.borrow();
        // The status names the outermost ignored paths, so one that appears or vanishes needs a round.
        let is_news = || {
            !parents(path).any(|folder| rules.ignores(folder, true))
                && engine.local.exists(path).is_ok_and(|exists| {
                    exists != engine.agenda.borrow().excluded.contains_key(path)
                })
        };
        !is_ignore_file(path)
            && rules.ignores_key(path)
            && rules.ignores_key(&format!("{path}/"))
            && !is_news()
    }
}

impl Watch<'_> {
    async fn run_backlog(&self) -> Infallible {
        loop {
            match self.session.engine.transfer_backlog().await {
                Ok(false) => self.has_backlog.notified().await,
                Ok(true) => self.has_landed.notify_one(),
                Err(fault) => {
                    self.log.set(Some(&fault));
                    self.has_landed.notify_one();
                    sleep(outage_delay(u32::MAX)).await;
                }
            }
        }
    }

    /// Runs a round and prints its results. Returns whether another must follow.
    async fn round(&self, is_unsettled: &dyn Fn(&str) -> bool) -> Result<bool, Fault> {
        let engine = &self.session.engine;
        let is_full = engine.agenda.borrow().scope.is_none();
        let burst = engine.ledger.borrow().burst.len();
        let result = self.session.round(is_unsettled).await;
        self.has_backlog.notify_one();
        if burst != engine.ledger.borrow().burst.len()
            || (self.rest_at.get().is_none() && matches!(result, Ok(true)))
        {
            self.rest_at.set(Some(Instant::now() + REST_TIME));
        }
        let mut agenda = engine.agenda.borrow_mut();
        let report = Report::for_watch_of(self.session.sync.directory.display().to_string());
        self.log.set(result.as_ref().err());
        report.set_unchanged(agenda.unchanged);
        report_events(&mut agenda, &report);
        self.reported.replace_with(|reported| report_problems(&agenda, reported, &report));
        if is_full {
            agenda.exclusions().for_each(|path| report.exclude(path));
        }
        report.log_pass(is_full && result.is_ok(), self.json);
        result
    }

    /// Does what is due after a quiet round, and returns the latest time for the next round.
    async fn run_timers(&self) -> Result<Instant, Fault> {
        let engine = &self.session.engine;
        let now = Instant::now();
        if self.rest_at.get().is_some_and(|at| at <= now) {
            self.rest_at.set(None);
            self.session.rest()?;
        }
        if self.upkeep_at.get() <= now {
            self.upkeep_at.set(now + UPKEEP_INTERVAL);
            self.session.prune_trash().await;
            engine.remote.listing.checks_losses.set(true);
            return Ok(now);
        }
        let mut agenda = engine.agenda.borrow_mut();
        if self.retry_at.get().is_some_and(|at| at <= now) {
            self.retry_at.set(None);
            agenda.retry_failures();
            return Ok(now);
        }
        if agenda.is_done() {
            self.retries.set(0);
            self.retry_at.set(None);
        } else if self.retry_at.get().is_none() && !agenda.failures.is_empty() {
            self.retry_at.set(Some(self.next_retry(FAILURE_DELAY_MAX)));
        }
        let recheck = (agenda.unsettled > 0).then_some(CHECK_INTERVAL).or(agenda.recheck_after());
        let recheck = recheck.map(|delay| now + delay);
        let timers = [self.retry_at.get(), self.rest_at.get(), recheck].into_iter().flatten();
        Ok(timers.fold(self.upkeep_at.get(), Instant::min))
    }

    fn next_retry(&self, delay_max: Duration) -> Instant {
        self.retries.update(|retries| retries.saturating_add(1));
        Instant::now() + backoff(self.retries.get(), delay_max)
    }
}
