//! `sync --two-way --watch`: starts a round whenever either side changes.
//!
//! Long transfers run beside the rounds, so that they do not delay other edits.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli_base::output;
use cli_plan::two_way::ignore::IGNORE_FILE;
use cli_transfer::filter::Filter;
use cli_transfer::is_transient;
use cli_transfer::report::Report;
use cli_transfer::trash::STATE_DIRECTORY;
use protocol_base::{Fault, Kind};
use tokio::sync::Notify;
use tokio::time::{sleep, sleep_until};

use super::TwoWay;
use super::monitor::{report_events, report_problems};
use super::session::Session;
use super::status::{Answer, FolderStatus};
use crate::watch::{FAILURE_DELAY_MAX, Queue, Watches, backoff, outage_delay};

/// How often to look for a decision, a replaced directory, and files that have settled.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between rounds while transfers run, each of which is a change in the feed.
const BUSY_PAUSE: Duration = Duration::from_millis(200);
/// A burst of deletions has ended after this long without one.
const REST_TIME: Duration = Duration::from_secs(60);
/// How often to prune the trash and to look for objects that the cluster has lost.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(3600);
/// A file that is open for writing must be quiet for this many settle times.
const OPEN_SETTLE_TIMES: u32 = 20;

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
            && matches!(fault.kind, Kind::Invalid | Kind::Denied)
        {
            return fault;
        }
        let log = Log { json, problem: RefCell::default() };
        let mut failures = 0_u32;
        loop {
            let fault = match Session::open(self, None).await {
                Ok(session) => Box::pin(Watch::new(&session, settle, &log).run()).await,
                Err(fault) if FolderStatus::read(self.directory).is_running => return fault,
                Err(fault)
                    if failures == 0 && matches!(fault.kind, Kind::Invalid | Kind::Denied) =>
                {
                    return fault;
                }
                Err(fault) => fault,
            };
            log.set_problem(Some(&fault));
            failures = failures.saturating_add(1);
            sleep(outage_delay(failures)).await;
        }
    }
}

struct Log {
    json: bool,
    /// The error that was last printed.
    problem: RefCell<Option<String>>,
}

impl Log {
    fn set_problem(&self, fault: Option<&Fault>) {
        let new = fault.map(|fault| fault.detail.clone());
        match (self.problem.replace(new.clone()), new) {
            (old, Some(new)) if old.as_ref() != Some(&new) => {
                output::warning(&format!("{new} (the watch keeps running)"))
            }
            (Some(_), None) => output::warning("syncing again"),
            _ => {}
        }
    }
}

/// When a watch has something to do although nothing has changed.
struct Timers {
    outages: u32,
    retries: u32,
    retry: Option<Instant>,
    rest: Option<Instant>,
    upkeep: Instant,
}

struct Watch<'a> {
    session: &'a Session<'a>,
    settle: Duration,
    log: &'a Log,
    queue: Arc<Queue>,
    watches: Watches,
    has_backlog: Notify,
    has_landed: Notify,
}

impl<'a> Watch<'a> {
    fn new(session: &'a Session<'a>, settle: Duration, log: &'a Log) -> Self {
        let queue = Arc::new(Queue::new(settle));
        queue.rescan();
        Self {
            session,
            settle,
            log,
            queue,
            watches: Watches::default(),
            has_backlog: Notify::new(),
            has_landed: Notify::new(),
        }
    }

    /// Returns when the folder must be opened again.
    async fn run(self) -> Fault {
        tokio::select! {
            biased; // only the rounds end
            Err(fault) = Box::pin(self.run_rounds()) => fault,
            never = Box::pin(self.run_backlog()) => match never {},
            never = self.session.monitor.keep_publishing(self.session) => match never {},
        }
    }

    async fn run_backlog(&self) -> Infallible {
        loop {
            match self.session.engine.transfer_backlog().await {
                Ok(false) => self.has_backlog.notified().await,
                Ok(true) => self.has_landed.notify_one(),
                Err(fault) => {
                    self.log.set_problem(Some(&fault));
                    self.has_landed.notify_one();
                    sleep(outage_delay(u32::MAX)).await;
                }
            }
        }
    }

    async fn run_rounds(&self) -> Result<Infallible, Fault> {
        let engine = &self.session.engine;
        let start = Instant::now();
        let mut timers = Timers {
            outages: 0,
            retries: 0,
            retry: None,
            rest: Some(start + REST_TIME),
            upkeep: start + UPKEEP_INTERVAL,
        };
        let mut known_problems = BTreeSet::new();
        loop {
            engine.local.check()?;
            self.take_local_changes().await?;
            let is_full = engine.agenda.borrow().scope.is_none();
            let deletions = engine.ledger.borrow().deletions;
            let result = self.session.round(&|path| self.is_unsettled(path)).await;
            self.has_backlog.notify_one();
            self.print(&result, is_full, &mut known_problems);
            if deletions != engine.ledger.borrow().deletions
                || (timers.rest.is_none() && matches!(result, Ok(true)))
            {
                timers.rest = Some(Instant::now() + REST_TIME);
            }
            match result {
                Ok(true) => timers.outages = 0,
                Ok(false) => {
                    timers.outages = 0;
                    let deadline = self.run_timers(&mut timers).await?;
                    Box::pin(self.wait(deadline)).await?;
                }
                Err(fault) if engine.local.check().is_err() => return Err(fault),
                Err(fault) => {
                    timers.outages = timers.outages.saturating_add(1);
                    sleep(if is_transient(&fault) {
                        outage_delay(timers.outages)
                    } else {
                        CHECK_INTERVAL
                    })
                    .await;
                    if !is_transient(&fault) {
                        Box::pin(self.wait(Instant::now() + backoff(timers.outages, REST_TIME)))
                            .await?;
                    }
                }
            }
            if engine.agenda.borrow().has_backlog() {
                sleep(BUSY_PAUSE).await;
            }
        }
    }

    fn print(
        &self,
        result: &Result<bool, Fault>,
        is_full: bool,
        known_problems: &mut BTreeSet<String>,
    ) {
        let mut agenda = self.session.engine.agenda.borrow_mut();
        let report = Report::for_watch_of(self.session.sync.directory.display().to_string());
        self.log.set_problem(result.as_ref().err());
        report.set_unchanged(agenda.unchanged);
        report_events(&mut agenda, &report);
        *known_problems = report_problems(&agenda, known_problems, &report);
        report.log_pass(is_full && result.is_ok(), self.log.json);
    }

    /// Does what is due after a quiet round, and returns the latest time for the next round.
    async fn run_timers(&self, timers: &mut Timers) -> Result<Instant, Fault> {
        let engine = &self.session.engine;
        let now = Instant::now();
        if timers.rest.take_if(|at| *at <= now).is_some() {
            self.session.rest()?;
        }
        if timers.upkeep <= now {
            timers.upkeep = now + UPKEEP_INTERVAL;
            self.session.prune_trash().await;
            engine.remote.listing.checks_losses.set(true);
            return Ok(now);
        }
        let mut agenda = engine.agenda.borrow_mut();
        if timers.retry.take_if(|at| *at <= now).is_some() {
            agenda.retry_failures();
            return Ok(now);
        }
        if agenda.is_done() {
            timers.retries = 0;
            timers.retry = None;
        } else if timers.retry.is_none() && !agenda.failures.is_empty() {
            timers.retries = timers.retries.saturating_add(1);
            timers.retry = Some(now + backoff(timers.retries, FAILURE_DELAY_MAX));
        }
        let recheck = (agenda.unsettled > 0).then(|| now + CHECK_INTERVAL);
        Ok([timers.retry, timers.rest, recheck]
            .into_iter()
            .flatten()
            .fold(timers.upkeep, Instant::min))
    }

    /// Waits until a round has something to do.
    async fn wait(&self, deadline: Instant) -> Result<(), Fault> {
        let engine = &self.session.engine;
        let mut remote_change = Box::pin(async {
            // The round reports an outage. If only waiting is refused, the rounds poll instead.
            if engine.remote.listing.wait().await.is_err() {
                sleep(CHECK_INTERVAL).await;
            }
        });
        while !self.take_local_changes().await? {
            tokio::select! {
                biased; // every branch but the last starts a round
                () = sleep_until(deadline.into()) => break,
                () = self.has_landed.notified() => break,
                () = &mut remote_change => break,
                () = self.queue.wait(self.queue.next_deadline().min(Instant::now() + CHECK_INTERVAL)) => {}
            }
            engine.local.check()?;
            if Answer::is_waiting(self.session.sync.directory) {
                break;
            }
        }
        Ok(())
    }

    /// Puts the local paths that have settled on the agenda. Returns whether there were any.
    async fn take_local_changes(&self) -> Result<bool, Fault> {
        let engine = &self.session.engine;
        let Some(mut paths) = self.queue.take_due() else {
            let state = Filter {
                patterns: STATE_DIRECTORY.parse().into_iter().collect(),
                no_hidden: false,
            };
            self.watches.renew(&engine.local.root, &state, false, &self.queue).await?;
            let mut agenda = engine.agenda.borrow_mut();
            agenda.retry_failures();
            agenda.scope = None;
            return Ok(true);
        };
        // An event does not say whether its path is a file or a folder.
        let rules = engine.rules.borrow();
        paths.retain(|path| {
            path.starts_with(IGNORE_FILE)
                || !rules.ignores_key(path)
                || !rules.ignores_key(&format!("{path}/"))
        });
        paths.iter().for_each(|path| engine.agenda.borrow_mut().change(path));
        Ok(!paths.is_empty())
    }

    fn is_unsettled(&self, path: &str) -> bool {
        let quiet_time = || {
            self.session
                .engine
                .local
                .root
                .join(path)
                .metadata()
                .ok()?
                .modified()
                .ok()?
                .elapsed()
                .ok()
        };
        self.queue.is_pending(path)
            || (self.queue.is_open(path)
                && quiet_time().is_some_and(|it| it < self.settle * OPEN_SETTLE_TIMES))
    }
}
