//! Tells the user what a two-way sync does, on the terminal and in the status file.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use chrono::{SecondsFormat, Utc};
use cli_base::output;
use cli_plan::two_way::ignore::IGNORE_FILE;
use cli_plan::two_way::{FileAction, Reason, Target};
use cli_transfer::is_transient;
use cli_transfer::report::Report;
use protocol_base::{Fault, Kind};

use super::engine::{Agenda, Event, Hold, Omission, Round};
use super::session::Session;
use super::status::{Activity, FolderStatus, LISTED_MAX, MoveNotice, Waiting};
use super::{TwoWay, conflict};

const STATUS_INTERVAL: Duration = Duration::from_millis(500);
const MOVES_SHOWN_FOR: Duration = Duration::from_hours(7 * 24);

#[derive(Debug)]
pub(super) struct Monitor {
    status: RefCell<FolderStatus>,
    written: RefCell<FolderStatus>,
    /// The commit for which the conflict copies were last listed.
    listed_sequence: Cell<Option<u64>>,
    /// A watch logs each group as it begins to wait. A single run reports those that remain.
    is_watch: bool,
}

impl Monitor {
    pub(super) fn new(sync: TwoWay<'_>, is_watch: bool) -> Self {
        let FolderStatus { last_synced, moves, .. } = FolderStatus::read(sync.directory);
        let status =
            FolderStatus { remote: sync.location(), last_synced, moves, ..FolderStatus::default() };
        // The previous process may have left "up to date". `publish` retries after a failure.
        drop(status.write(sync.directory));
        Self {
            is_watch,
            status: RefCell::new(status),
            written: RefCell::default(),
            listed_sequence: Cell::new(None),
        }
    }

    /// Publishes why the folder cannot be opened, if its disk takes the write.
    pub(super) fn stop(&self, directory: &Path, fault: &Fault) {
        let problem = Some(fault.detail.clone());
        let status = FolderStatus { activity: Activity::Stopped, problem, ..self.status.take() };
        drop(status.write(directory));
    }

    pub(super) fn begin_round(&self) {
        let mut status = self.status.borrow_mut();
        if status.activity == Activity::UpToDate {
            status.activity = Activity::Scanning;
        }
    }

    pub(super) fn end_round(
        &self,
        session: &Session<'_>,
        result: &Result<Round, Fault>,
        moved_to: Option<&str>,
    ) {
        let agenda = session.engine.agenda.borrow();
        let mut status = self.status.borrow_mut();
        let (skipped, errors): (Vec<_>, Vec<_>) = agenda
            .omissions
            .iter()
            .partition(|(_, why)| matches!(why, Omission::Skipped(_) | Omission::Confined(_)));
        status.error_count = (errors.len() + agenda.failures.len()) as u64;
        let failures = agenda.failures.values().map(|fault| fault.detail.clone());
        status.errors = failures
            .chain(errors.iter().map(|(path, why)| describe(path, why)))
            .take(LISTED_MAX)
            .collect();
        status.skipped =
            skipped.iter().map(|(path, why)| describe(path, why)).take(LISTED_MAX).collect();
        status.excluded = agenda.exclusions().take(LISTED_MAX).collect();
        status.excluded_count = agenda.excluded.len() as u64;
        let now = Utc::now().to_rfc3339_opts(SecondsFormat::Secs, true);
        for notice in agenda.notices.iter().take(LISTED_MAX) {
            let notice = MoveNotice::new(notice, now.clone());
            if !status.moves.iter().any(|it| it.message == notice.message) {
                status.moves.insert(0, notice);
            }
        }
        status.moves.retain(|it| it.is_within(MOVES_SHOWN_FOR));
        status.moves.truncate(LISTED_MAX);
        let is_held = matches!(result, Ok(Round::Held(_)));
        let waiting = if is_held { Vec::new() } else { session.sync.waiting(&session.engine) };
        for (reason, group) in &waiting {
            let is_new = !status
                .waiting
                .iter()
                .any(|old| old.reason == group.reason && old.folder == group.folder);
            // An incomplete group is normal while another computer sends it.
            if self.is_watch && is_new && *reason != Reason::Incomplete {
                output::warning(&format!(
                    "{}: {}",
                    session.sync.directory.display(),
                    group.message
                ));
            }
        }
        status.hold = if is_held { Some(Hold::OtherBucket) } else { held_deletions(&waiting) };
        status.moved_to = moved_to.map(str::to_owned);
        status.waiting = waiting.into_iter().map(|(_, group)| group).collect();
        let questions = status.waiting.iter().filter(|it| it.is_question());
        let questions: Vec<_> = questions.map(|it| it.message.clone()).collect();
        status.problem = match result {
            Err(fault) => Some(fault.detail.clone()),
            Ok(_) if is_held => Some(session.sync.replaced(moved_to).detail),
            Ok(_) => (!questions.is_empty()).then(|| questions.join(". ")),
        };
        status.activity = match result {
            Err(fault) if is_transient(fault) => Activity::Offline,
            Err(_) => Activity::Stopped,
            Ok(_) if status.problem.is_some() => Activity::Stopped,
            Ok(round) if *round == Round::Acted || agenda.has_backlog() || agenda.unsettled > 0 => {
                Activity::Syncing
            }
            Ok(_) if status.error_count > 0 || !status.waiting.is_empty() => Activity::Incomplete,
            Ok(_) => Activity::UpToDate,
        };
        if status.waiting.is_empty()
            && matches!(status.activity, Activity::UpToDate | Activity::Incomplete)
        {
            status.last_synced = Some(now);
        }
        if !agenda.has_backlog() {
            session.engine.remote.progress.set(0, 0);
        }
        // The user may answer as soon as the problem is printed.
        if status.problem.is_some() {
            drop(status);
            self.publish(session, Vec::new());
        }
    }

    /// `changing` returns local paths whose changes no round has seen yet.
    pub(super) async fn keep_publishing(
        &self,
        session: &Session<'_>,
        changing: &dyn Fn() -> Vec<String>,
    ) -> Infallible {
        loop {
            self.publish(session, changing());
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
    }

    /// Writes the status file if anything in it has changed.
    pub(super) fn publish(&self, session: &Session<'_>, changing: Vec<String>) {
        let agenda = session.engine.agenda.borrow();
        let ledger = session.engine.ledger.borrow();
        let progress = &session.engine.remote.progress;
        let mut status = self.status.borrow_mut();
        let sequence = Some(ledger.revision.sequence);
        if self.listed_sequence.replace(sequence) != sequence {
            let synced =
                ledger.files.iter().filter(|(_, base)| !base.was_ignored).map(|(path, _)| path);
            // A user who may only read cannot upload a conflict copy.
            let tracked = synced.clone().chain(ledger.remote_intents.keys());
            let copies: BTreeSet<&str> =
                tracked.filter_map(|path| conflict::copy_of(path)).collect();
            status.files = synced.count() as u64;
            status.conflict_count = copies.len() as u64;
            status.conflicts = copies.into_iter().take(LISTED_MAX).map(str::to_owned).collect();
        }
        status.pending_files = agenda.pending_files + agenda.unsettled as u64;
        status.total_bytes = agenda.planned_bytes;
        status.done_bytes = progress.position().min(agenda.planned_bytes);
        progress.set(status.done_bytes, status.total_bytes);
        if agenda.pending_files > 0 && status.problem.is_none() {
            status.activity = Activity::Syncing;
        }
        let mut shown = status.clone();
        if !changing.is_empty() && shown.activity == Activity::UpToDate {
            shown.activity = Activity::Syncing;
        }
        let pending = agenda.postponed.iter().chain(&agenda.in_flight).cloned().chain(changing);
        shown.pending = BTreeSet::from_iter(pending.take(LISTED_MAX)).into_iter().collect();
        // After a failure the next call tries again. The round reports a disk that takes no writes.
        if *self.written.borrow() != shown && shown.write(session.sync.directory).is_ok() {
            self.written.replace(shown);
        }
    }
}

pub(super) fn held_deletions(waiting: &[(Reason, Waiting)]) -> Option<Hold> {
    let [local, remote] = [Target::Local, Target::Remote].map(|side| {
        let group = waiting.iter().find(|(reason, _)| *reason == Reason::Deletions(side));
        group.map_or(0, |(_, group)| group.count)
    });
    (local + remote > 0).then_some(Hold::Deletions { local, remote })
}

fn describe(path: &str, why: &Omission) -> String {
    match why {
        Omission::Skipped(reason) => format!("{path}: {reason}"),
        Omission::Unwritable(reason) => format!("{path}: {reason}"),
        Omission::Confined(reason) => {
            format!("{path}: this symlink is a regular file here, because {reason}")
        }
        Omission::Unreadable(fault) => fault.detail.clone(),
        Omission::ReadOnly => {
            format!("{path}: the share is read-only, so this change stays on this computer")
        }
    }
}

pub(super) fn report_action(report: &Report, path: &str, action: &FileAction, bytes: u64) {
    match action {
        FileAction::Record => {}
        FileAction::Copy(Target::Local) => report.transferred("download", path, bytes),
        FileAction::Copy(Target::Remote) => report.transferred("upload", path, bytes),
        FileAction::Relabel(_) => report.transferred("update", path, 0),
        FileAction::Delete(Target::Local) => report.deleted_as("delete locally", path),
        FileAction::Delete(Target::Remote) => report.deleted_as("delete remotely", path),
        FileAction::Move { target: Target::Local, from, .. } => {
            report.moved("move locally", from, path)
        }
        FileAction::Move { target: Target::Remote, from, .. } => {
            report.moved("move remotely", from, path)
        }
        FileAction::SetAside(_) => report.conflict(path),
    }
}

/// Moves the engine's events to the report.
pub(super) fn report_events(agenda: &mut Agenda, report: &Report) {
    for event in std::mem::take(&mut agenda.events) {
        match event {
            Event::Done { path, action, bytes } => report_action(report, &path, &action, bytes),
            Event::Conflict { path, copy, side } => {
                let whose = if side == Target::Local { "this computer's" } else { "the remote" };
                report.warn(&format!("conflict: {path} was changed on both sides; both are kept, {whose} file as {copy}"));
                if path == IGNORE_FILE {
                    report.warn("both ignore files apply; combine their rules before you delete the copy");
                }
                report.conflict(&copy);
            }
            Event::Notice(notice) => report.warn(&notice.to_string()),
            Event::ReplacesLost(path) => report.warn(&format!("the cluster has lost its version of {path}, so this computer's file takes its place")),
            Event::NotRestored(fault) => report.fail(fault),
            Event::RolledBack => report.warn("the cluster was recovered from a disaster or a backup, so both sides are merged and nothing is deleted"),
        }
    }
}

/// Reports the failed and omitted paths that are not `reported`, and returns all of them.
pub(super) fn report_problems(
    agenda: &Agenda,
    reported: &BTreeSet<String>,
    report: &Report,
) -> BTreeSet<String> {
    for (_, fault) in agenda.failures.iter().filter(|(path, _)| !reported.contains(*path)) {
        report.fail(fault.clone());
    }
    for (path, why) in agenda.omissions.iter().filter(|(path, _)| !reported.contains(*path)) {
        match why {
            Omission::Skipped(reason) => report.skip(path, reason),
            Omission::Confined(_) => report.warn(&describe(path, why)),
            Omission::Unwritable(reason) => report
                .omit(path.clone(), &format!("{reason}; rename it with `shoal mv`, or ignore it")),
            Omission::Unreadable(fault) => report.fail(fault.clone()),
            Omission::ReadOnly => report.fail(Fault::new(Kind::Denied, describe(path, why))),
        }
    }
    agenda.failures.keys().chain(agenda.omissions.keys()).cloned().collect()
}
