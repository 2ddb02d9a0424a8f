//! Keeps a directory and a remote folder equal while both change.
//!
//! `cli_plan::two_way` makes the decisions, and `engine` carries them out through the traits in `sides`.
//! `directory` and `bucket` implement those, `session` connects them, and `continuous` repeats the rounds.

mod bucket;
pub mod conflict;
mod continuous;
pub mod decision;
mod directory;
mod engine;
mod home;
mod ignore_files;
mod in_use;
mod journal;
mod listing;
#[cfg(test)]
mod model_test;
mod monitor;
mod privacy;
mod scan;
mod session;
mod sides;
pub mod status;
mod symlinks;
mod versions;
mod waiting;

use std::collections::BTreeSet;
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::target::SCHEME;
use cli_client::endpoint::Endpoints;
pub use cli_plan::two_way::enters_hidden_folder;
use cli_plan::two_way::ignore::IGNORE_FILE;
use cli_plan::two_way::{FileAction, FolderAction, Reason, Target};
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use cli_transfer::share_binding::{BindOptions, OnReplacement};
use protocol_base::{Fault, Kind};

use self::decision::Answer;
use self::home::HomeRecord;
use self::monitor::{report_action, report_events, report_problems};
use self::session::{FolderEngine, Session, moved_to};
use self::status::Waiting;

/// The most rounds of a sync without `--watch`. Only a folder that keeps changing needs as many.
const ROUNDS_MAX: usize = 24;

#[derive(Clone, Copy, Debug)]
pub struct TwoWay<'a> {
    pub endpoints: &'a Endpoints,
    pub directory: &'a Path,
    pub folder: &'a Folder,
    pub filter: &'a Filter,
    pub jobs: Jobs,
    pub max_delete: Option<usize>,
    pub checksum: bool,
}

impl<'a> TwoWay<'a> {
    /// Returns the real folder behind one in `Shared`. [`Self::run`] and [`Self::preview`] need that.
    pub async fn bind(self, dry_run: bool) -> Result<Folder, Fault> {
        // The engine asks the user before it merges with another share.
        let on_replacement = OnReplacement::Propose;
        let options = BindOptions { other_side: self.directory, on_replacement, dry_run };
        self.folder.bind(self.endpoints, options).await
    }

    pub const fn with_folder(self, folder: &'a Folder) -> Self {
        Self { folder, ..self }
    }

    /// Checks both sides and creates what is missing, but syncs nothing. The next sync copies back
    /// the files that either side has deleted since an earlier one.
    pub async fn prepare(self) -> Result<(), Fault> {
        let folder = self.bind(false).await?;
        let sync = self.with_folder(&folder);
        let directory = self.directory;
        if journal::is_missing(directory)
            && HomeRecord::load(directory).is_some_and(|it| it.is_mounted(directory))
        {
            HomeRecord::forget(directory)
                .map_err(|error| io_fault("cannot add", directory, &error))?;
        }
        sync.check_first_use().await?;
        let session = Session::open(sync, None).await?;
        // A folder that was synced without being registered has no mark of a removal.
        session.engine.forget_deletions()?;
        if !Box::pin(session.engine.refresh()).await? {
            session.round(&|_| false).await?;
        }
        Ok(())
    }

    /// Syncs once. Fails only if a whole side is unusable. Paths that wait are failures in the report.
    pub async fn run(self, report: &Report) -> Result<(), Fault> {
        self.check_first_use().await?;
        let session =
            &Session::open(self, Some(report.start_progress(&self.location(), Some(0)))).await?;
        let result = tokio::select! {
            biased; // the status never ends
            result = Box::pin(run_rounds(session, report)) => result,
            never = session.monitor.keep_publishing(session, &Vec::new) => match never {},
        };
        // A file without room is among the problems, which give it another exit status.
        for (reason, group) in self.waiting(&session.engine) {
            if result.is_ok() && !matches!(reason, Reason::NoRoom(_)) {
                report.fail(Fault::new(Kind::Conflict, group.message));
            }
        }
        session.engine.agenda.borrow().exclusions().for_each(|path| report.exclude(path));
        report_problems(&session.engine.agenda.borrow(), &BTreeSet::new(), report);
        session.monitor.publish(session, Vec::new());
        result.and_then(|()| session.rest())
    }

    /// Reports what a sync would do, and changes nothing.
    pub async fn preview(self, report: &Report) -> Result<(), Fault> {
        self.check_directory()?;
        let engine = self.engine(None, journal::load(self.directory)?.replay.ledger, None);
        if self.directory.join(status::REMOVED_FILE).exists() {
            engine.forget_deletions()?;
        }
        let Some(plan) = Box::pin(engine.preview()).await? else {
            return Err(self.replaced(moved_to(&engine).await.as_deref()));
        };
        for task in plan.files.iter().chain(&plan.deferred) {
            report_action(report, &task.path, &task.action, task.transfer_bytes().unwrap_or(0));
            if task.path == IGNORE_FILE
                && matches!(
                    task.action,
                    FileAction::Copy(Target::Local)
                        | FileAction::Delete(Target::Local)
                        | FileAction::SetAside(_)
                )
            {
                report.warn("this plan uses the local .shoalignore, but a sync also takes the remote changes to it, and may then select other files");
            }
        }
        for (path, action) in &plan.folders {
            let verb = match action {
                FolderAction::Record(_) => continue,
                FolderAction::Create(Target::Local) | FolderAction::Respell { .. } => {
                    "create locally"
                }
                FolderAction::Create(Target::Remote) => "create remotely",
                FolderAction::RemoveDirectory => "delete locally",
                FolderAction::RemoveMarker { .. } => "delete remotely",
            };
            report.plan(verb, &format!("{path}/"));
        }
        let is_answered = Answer::is_waiting(self.directory);
        if is_answered {
            report
                .warn("this plan leaves out your decision, which the next sync carries out first");
        }
        for (reason, paths) in engine.agenda.borrow().waiting() {
            paths.iter().for_each(|path| report.plan("hold back", path));
            let Waiting { count, reason, .. } = waiting::describe(self, reason, &paths, None);
            let detail = format!("a sync holds back {count} paths ({reason})");
            if is_answered {
                report.warn(&detail)
            } else {
                report.fail(Fault::new(Kind::Conflict, detail))
            }
        }
        let mut agenda = engine.agenda.borrow_mut();
        report.set_unchanged(agenda.unchanged);
        report_events(&mut agenda, report);
        agenda.exclusions().for_each(|path| report.exclude(path));
        report_problems(&agenda, &BTreeSet::new(), report);
        Ok(())
    }

    /// Keeps a wrong login or name from leaving a new directory or state behind.
    async fn check_first_use(self) -> Result<(), Fault> {
        self.check_directory()?;
        if journal::exists(self.directory) {
            return Ok(());
        }
        self.folder.check_share(self.endpoints).await?;
        match Box::pin(self.folder.probe(self.endpoints)).await {
            Err(fault) if fault.kind == Kind::NotFound => Ok(()),
            probed => probed,
        }
    }

    fn location(self) -> String {
        format!("{SCHEME}{}", self.folder)
    }

    fn replaced(self, moved_to: Option<&str>) -> Fault {
        status::replaced(self.directory, &self.location(), moved_to)
    }

    fn waiting(self, engine: &FolderEngine<'_>) -> Vec<(Reason, Waiting)> {
        let groups = engine.agenda.borrow().waiting().into_iter();
        let described = groups.map(|(reason, paths)| {
            (reason, waiting::describe(self, reason, &paths, engine.held_burst(reason)))
        });
        described.collect()
    }
}

async fn run_rounds(session: &Session<'_>, report: &Report) -> Result<(), Fault> {
    for number in 0..ROUNDS_MAX {
        // No event says what the user has changed since the last round.
        session.engine.agenda.borrow_mut().scope = None;
        let result = session.round(&|_| false).await;
        let mut agenda = session.engine.agenda.borrow_mut();
        if number == 0 {
            report.set_unchanged(agenda.unchanged);
        }
        report_events(&mut agenda, report);
        if !result? && agenda.unsettled == 0 {
            return Ok(());
        }
    }
    report.warn("some files keep changing, so their latest changes are left for the next sync");
    Ok(())
}
