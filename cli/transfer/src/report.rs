//! Counts and prints the outcomes of a command that handles many files.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;

use cli_base::failure::Failure;
use cli_base::output::{self, Progress};
use cli_client::response::one_site_writes;
use futures::future;
use futures::stream::StreamExt;
use protocol_base::{Fault, Kind};
use serde::Serialize;

use crate::jobs::Jobs;

/// The most excluded paths that a summary names. A dry run and `--json` name all.
const EXCLUDED_SHOWN_MAX: usize = 5;

#[derive(Debug, Default, Serialize)]
struct Summary {
    /// The directory of a two-way watch. One process may run several.
    #[serde(skip_serializing_if = "Option::is_none")]
    directory: Option<String>,
    transferred: u64,
    unchanged: u64,
    skipped: u64,
    failed: u64,
    deleted: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    moved: Option<u64>,
    /// The conflict copies that a two-way sync made. In a dry run, the files that would get one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    conflicts: Vec<String>,
    /// Total size of the transferred files.
    bytes: u64,
    /// Whether the cluster stored an upload at only one of its sites.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    one_site_only: bool,
    dry_run: bool,
    failures: Vec<String>,
    /// What the copy lacks, although no pattern left it out.
    omitted: Vec<String>,
    /// The local paths that a pattern left out. A folder's ends in a slash.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excluded: Vec<String>,
    /// What a dry run would do.
    planned: Vec<PlannedAction>,
    /// The subdirectory that is being synced, with a trailing slash, or empty.
    #[serde(skip)]
    prefix: String,
}

#[derive(Debug, Serialize)]
struct PlannedAction {
    action: &'static str,
    path: String,
    /// The old name of a moved file.
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
}

/// Shared by the concurrent transfers of one command.
#[derive(Debug, Default)]
pub struct Report {
    summary: RefCell<Summary>,
    first_failure: OnceCell<Fault>,
    keep_going: bool,
    /// Whether this is one pass of a watch, which shows no progress bar and resumes by itself.
    is_watch: bool,
    is_stopped: Cell<bool>,
    one_site_writes_before: u64,
    progress: RefCell<Option<Progress>>,
    deleted_elsewhere: Cell<u64>,
    warned: RefCell<BTreeSet<&'static str>>,
}

impl Report {
    /// Without `keep_going`, the first failure stops the command.
    pub fn new(keep_going: bool) -> Self {
        Self { keep_going, one_site_writes_before: one_site_writes(), ..Self::default() }
    }

    /// Returns a report for a dry run, which lists the transfers and deletions that it would make.
    pub fn dry_run() -> Self {
        let report = Self::new(true);
        report.summary.borrow_mut().dry_run = true;
        report
    }

    /// Returns a report for one pass of `sync --watch`.
    pub fn for_watch() -> Self {
        Self { is_watch: true, ..Self::new(true) }
    }

    /// Returns a report for one round of a two-way watch, which names the directory in warnings and totals.
    pub fn for_watch_of(directory: String) -> Self {
        let report = Self::for_watch();
        report.summary.borrow_mut().directory = Some(directory);
        report
    }

    /// Starts a progress bar in place of the previous one. Messages are printed above it.
    pub fn start_progress(&self, label: &str, bytes: Option<u64>) -> Progress {
        if self.is_watch {
            return Progress::hidden();
        }
        self.finish_progress();
        self.progress.borrow_mut().insert(Progress::start(label, bytes)).clone()
    }

    pub fn finish_progress(&self) {
        if let Some(progress) = self.progress.take() {
            progress.finish();
        }
    }

    /// Prints a result. A closed stdout pipe does not stop the command, because it would then exit
    /// with status 0 without having finished its work.
    pub fn line(&self, line: &str) {
        if let Err(Failure::Error(fault)) = output::line(&output::plain(line)) {
            self.fail(fault);
        }
    }

    pub fn warn(&self, text: &str) {
        output::warning(&self.summary.borrow().labelled(text));
    }

    pub fn warn_once(&self, text: &'static str) {
        if self.warned.borrow_mut().insert(text) {
            self.warn(text);
        }
    }

    /// Starts on the next subdirectory, in a command that syncs several.
    pub fn enter(&self, directory: &str) {
        let mut summary = self.summary.borrow_mut();
        summary.prefix = format!("{directory}/");
        self.deleted_elsewhere.set(summary.deleted);
    }

    /// Returns the number of deletions before the last [`Self::enter`].
    pub fn deleted_elsewhere(&self) -> usize {
        self.deleted_elsewhere.get().try_into().unwrap_or(usize::MAX)
    }

    pub fn skip(&self, what: &dyn Display, reason: &str) {
        self.summary.borrow_mut().skipped += 1;
        self.warn(&format!("skipped {what}: {reason}"));
    }

    /// Skips a file. The copy is then incomplete, so the command fails.
    pub fn omit(&self, name: String, reason: &str) {
        self.skip(&name, reason);
        self.summary.borrow_mut().omitted.push(name);
    }

    /// Records a path that a pattern left out.
    pub fn exclude(&self, path: String) {
        self.summary.borrow_mut().excluded.push(path);
    }

    /// Names the excluded paths on standard error, for a command that prints no summary.
    pub fn warn_of_exclusions(&self) {
        self.summary.borrow().exclusions().iter().for_each(|text| output::warning(text));
    }

    pub fn fail(&self, fault: Fault) {
        output::fault(&fault);
        self.first_failure.get_or_init(|| fault.clone());
        self.is_stopped.update(|is_stopped| is_stopped || !self.keep_going);
        let mut summary = self.summary.borrow_mut();
        summary.failed += 1;
        summary.failures.push(fault.detail);
    }

    /// Stops new transfers from starting, and prints `reason` once.
    pub fn stop(&self, reason: &str) {
        if !self.is_stopped.replace(true) && !self.is_watch {
            self.warn(reason);
        }
    }

    pub fn is_stopped(&self) -> bool {
        self.is_stopped.get()
    }

    pub fn first_failure(&self) -> Option<&Fault> {
        self.first_failure.get()
    }

    /// Whether any file was transferred or found unchanged.
    pub fn has_synced_files(&self) -> bool {
        let summary = self.summary.borrow();
        summary.transferred + summary.unchanged > 0
    }

    /// Returns the number of transferred files, their size, and the number of unchanged files.
    pub fn transfer_totals(&self) -> (u64, u64, u64) {
        let summary = self.summary.borrow();
        (summary.transferred, summary.bytes, summary.unchanged)
    }

    pub fn unchanged(&self) {
        self.summary.borrow_mut().unchanged += 1;
    }

    pub fn transferred(&self, action: &'static str, path: &str, bytes: u64) {
        let mut summary = self.summary.borrow_mut();
        summary.transferred += 1;
        summary.bytes += bytes;
        summary.one_site_only = one_site_writes() != self.one_site_writes_before;
        summary.plan(action, path);
    }

    pub fn set_unchanged(&self, count: u64) {
        self.summary.borrow_mut().unchanged = count;
    }

    /// Lists an action of a dry run that no count includes.
    pub fn plan(&self, action: &'static str, path: &str) {
        self.summary.borrow_mut().plan(action, path);
    }

    pub fn moved(&self, action: &'static str, from: &str, to: &str) {
        let mut summary = self.summary.borrow_mut();
        *summary.moved.get_or_insert(0) += 1;
        if summary.dry_run {
            summary.planned.push(PlannedAction {
                action,
                path: to.to_owned(),
                from: Some(from.to_owned()),
            });
        }
    }

    pub fn conflict(&self, path: &str) {
        self.summary.borrow_mut().conflicts.push(path.to_owned());
        self.plan("keep both versions of", path);
    }

    pub fn deleted(&self, path: &str) {
        self.deleted_as("delete", path);
    }

    pub fn deleted_as(&self, action: &'static str, path: &str) {
        let mut summary = self.summary.borrow_mut();
        summary.deleted += 1;
        summary.plan(action, path);
    }

    /// Runs `work` on `jobs` items at a time and records failures. After a stop, the items in
    /// progress still finish.
    pub async fn for_each<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        jobs: usize,
        work: impl AsyncFn(T) -> Result<(), Fault>,
    ) {
        self.for_each_file(items, Jobs::at_most(jobs), |_| None, work).await;
    }

    /// Like [`Self::for_each`], for items that may transfer a file of `bytes`.
    pub async fn for_each_file<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        jobs: Jobs,
        bytes: impl Fn(&T) -> Option<u64>,
        work: impl AsyncFn(T) -> Result<(), Fault>,
    ) {
        let work = &work;
        // The next item waits for its slot, so a stop may come before it starts.
        let start = |item| async move { if self.is_stopped() { Ok(()) } else { work(item).await } };
        let items = items.into_iter().take_while(|_| !self.is_stopped());
        jobs.run(items.map(|item| (bytes(&item), start(item))))
            .for_each(|outcome| {
                outcome.unwrap_or_else(|fault| self.fail(fault));
                future::ready(())
            })
            .await;
    }

    /// Prints the summary and ends the command.
    pub fn summarize(&self, json: bool) -> Result<(), Failure> {
        self.finish_progress();
        let status = self.status();
        let mut summary = self.summary.take();
        if !summary.omitted.is_empty() {
            let count = summary.omitted.len();
            self.warn(&format!("the copy is incomplete; files that it lacks: {count}"));
        }
        summary.planned.sort_by(|a, b| a.path.cmp(&b.path));
        let printed = if json { output::json(&summary) } else { summary.print() };
        status.and(printed)
    }

    /// Prints the summary of a pass of a watch as one line, unless it was partial and did nothing.
    pub fn log_pass(&self, full: bool, json: bool) {
        #[derive(Serialize)]
        struct Line<'a> {
            full: bool,
            #[serde(flatten)]
            summary: &'a Summary,
        }
        let summary = &*self.summary.borrow();
        let has_renamed = summary.moved.is_some() || !summary.conflicts.is_empty();
        if full || has_renamed || summary.transferred + summary.deleted + summary.failed > 0 {
            // A closed pipe must not end the backup.
            drop(if json { output::json_line(&Line { full, summary }) } else { summary.print() });
        }
    }

    /// Returns the command's exit status: that of the first failure, or a conflict if nothing
    /// failed but an object was omitted.
    pub fn status(&self) -> Result<(), Failure> {
        let omission = (!self.summary.borrow().omitted.is_empty()).then_some(Kind::Conflict);
        let kind = self.first_failure.get().map(|fault| fault.kind).or(omission);
        kind.map_or(Ok(()), |kind| Err(Failure::Status(kind.exit_status())))
    }
}

impl Summary {
    fn labelled(&self, text: &str) -> String {
        match &self.directory {
            Some(directory) => format!("{}: {text}", output::plain(directory)),
            None => text.to_owned(),
        }
    }

    fn plan(&mut self, action: &'static str, path: &str) {
        if self.dry_run {
            let path = format!("{}{path}", self.prefix);
            self.planned.push(PlannedAction { action, path, from: None });
        }
    }

    fn exclusions(&self) -> Option<String> {
        let limit = if self.dry_run { usize::MAX } else { EXCLUDED_SHOWN_MAX };
        let (shown, others) = self.excluded.split_at(self.excluded.len().min(limit));
        let others = match others.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        (!shown.is_empty())
            .then(|| output::plain(&format!("left out {}{others}", shown.join(", "))))
    }

    fn print(&self) -> Result<(), Failure> {
        self.exclusions().iter().try_for_each(|text| output::line(&self.labelled(text)))?;
        for PlannedAction { action, path, from } in &self.planned {
            let from = from.as_ref().map(|from| format!("{from} to ")).unwrap_or_default();
            output::line(&output::plain(&format!("would {action} {from}{path}")))?;
        }
        let Self { transferred, unchanged, skipped, failed, deleted, .. } = self;
        let counts = [
            (unchanged, "unchanged"),
            (skipped, "skipped"),
            (failed, "failed"),
            (deleted, "deleted"),
        ];
        let counts = counts.iter().filter(|(count, _)| **count > 0 || !output::is_terminal());
        let counts: String =
            counts.map(|(count, outcome)| format!(", {count} {outcome}")).collect();
        let moved = self.moved.map(|count| format!(", {count} moved")).unwrap_or_default();
        let conflicts = match self.conflicts.len() {
            0 => String::new(),
            count => format!(", {count} in conflict"),
        };
        let sites =
            if self.one_site_only { "; some files are at one site only for now" } else { "" };
        output::line(&self.labelled(&format!(
            "{}{transferred} transferred ({}){counts}{moved}{conflicts}{sites}",
            if self.dry_run { "dry run: " } else { "" },
            output::bytes_text(self.bytes)
        )))
    }
}
