//! `shoal folder ls`: combines the registry, the runner's status and each folder's own status.

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output;
use cli_sync::two_way::status::{Activity, FolderStatus};
use protocol_api::doctor::text::shell_word;
use protocol_base::{Fault, Kind};
use serde::Serialize;
use serde_json::json;

use super::HOW_TO_RUN;
use super::runner_status::RunnerStatus;
use crate::common::folders::files;
use crate::common::folders::registry::{RegisteredFolder, Registry};

/// How many paths of each kind the list of all folders shows for each folder.
const OVERVIEW_ITEMS_MAX: usize = 5;

#[derive(Debug, Serialize)]
struct FolderRow {
    directory: String,
    /// The profile is `None` if the folder is not registered.
    profile: Option<String>,
    state: &'static str,
    #[serde(flatten)]
    status: FolderStatus,
}

pub(super) fn run(directory: Option<&Path>, json: bool) -> Result<(), Failure> {
    let mut registry = Registry::load()?;
    let runner = RunnerStatus::read();
    let row_of = |folder: &RegisteredFolder| FolderRow::registered(folder, runner.as_ref());
    let rows: Vec<FolderRow> = match directory {
        None => registry.folders.iter().map(row_of).collect(),
        Some(directory) => match registry.require(directory) {
            Ok(folder) => vec![row_of(folder)],
            Err(_) => vec![FolderRow::unregistered(&files::resolve(directory)?)?],
        },
    };
    if json {
        return output::json(&json!({ "service_running": runner.is_some(), "folders": rows }));
    }
    if rows.is_empty() {
        return output::line(
            "no folders; add one with `shoal folder add DIR shoal://BUCKET/PREFIX`",
        );
    }
    let items_max = if directory.is_some() { usize::MAX } else { OVERVIEW_ITEMS_MAX };
    for (position, row) in rows.iter().enumerate() {
        if position > 0 {
            output::line("")?;
        }
        output::fields(&row.fields(items_max))?;
    }
    Ok(())
}

impl FolderRow {
    fn read(directory: &Path) -> Self {
        let status = FolderStatus::read(directory);
        // A stop that needs the user's decision outlasts the process that found it.
        let is_stopped = status.activity == Activity::Stopped && status.problem.is_some();
        let state =
            if status.is_running || is_stopped { status.activity.name() } else { "not running" };
        Self { directory: directory.display().to_string(), profile: None, state, status }
    }

    fn unregistered(directory: &Path) -> Result<Self, Fault> {
        let row = Self::read(directory);
        if row.status.remote.is_empty() && !row.status.is_running && row.status.problem.is_none() {
            let detail = format!("{} is not a synced folder; see `shoal folder ls`", row.directory);
            return Err(Fault::new(Kind::NotFound, detail));
        }
        Ok(row)
    }

    fn registered(folder: &RegisteredFolder, runner: Option<&RunnerStatus>) -> Self {
        let mut row = Self::read(&folder.directory);
        row.profile = Some(folder.profile.clone());
        row.status.remote.clone_from(&folder.remote);
        if row.status.is_running {
            return row;
        }
        let error = runner.and_then(|runner| runner.folders.get(&folder.directory)?.clone());
        let is_stopped = row.state == Activity::Stopped.name();
        if folder.paused {
            row.state = "paused";
        } else if error.is_some() {
            row.state = "failed";
            row.status.problem = error;
        } else if !is_stopped && runner.is_some() {
            row.state = "starting";
        } else if !is_stopped {
            row.status.problem = Some(format!("the service is not running; {HOW_TO_RUN}"));
        }
        row
    }

    fn fields(&self, items_max: usize) -> Vec<(&'static str, String)> {
        let status = &self.status;
        let is_partial = self.state == Activity::Stopped.name() && status.is_partly_stopped();
        let state = if is_partial { "stopped only for the waiting files" } else { self.state };
        let mut fields = vec![
            ("folder", self.directory.clone()),
            ("remote", status.remote.clone()),
            ("state", state.to_owned()),
        ];
        let problem = status.problem.clone().filter(|_| !status.is_partly_stopped());
        fields.extend(problem.map(|problem| ("problem", problem)));
        if status.is_running && status.pending_files > 0 {
            let done = output::bytes_text(status.done_bytes);
            let total = output::bytes_text(status.total_bytes);
            let pending = status.pending_files;
            fields.push(("progress", format!("{done} of {total}; files remaining: {pending}")));
        }
        fields.push(("files", status.files.to_string()));
        fields.push((
            "last synced",
            output::time_text(status.last_synced.as_deref().unwrap_or("never")),
        ));
        let argument =
            if output::is_terminal() { shell_word(&self.directory) } else { "DIR".into() };
        let see_all = format!("; see `shoal folder ls {argument}`");
        let mut add_items = |label: &'static str, items: &[String], count: u64| {
            fields.extend(items.iter().take(items_max).map(|item| (label, item.clone())));
            let omitted = count.saturating_sub(items.len().min(items_max) as u64);
            if omitted > 0 {
                let hint = if items.len() > items_max { see_all.as_str() } else { "" };
                fields.push(("", format!("and {omitted} more{hint}")));
            }
        };
        if status.is_running {
            add_items("syncing", &status.pending, status.pending.len() as u64);
        }
        for group in &status.waiting {
            add_items("waiting", std::slice::from_ref(&group.message), 1);
            add_items("", &group.paths, group.count as u64);
        }
        add_items("conflict", &status.conflicts, status.conflict_count);
        let moves = Vec::from_iter(status.moves.iter().map(|it| it.message.clone()));
        add_items("moved", &moves, moves.len() as u64);
        add_items("error", &status.errors, status.error_count);
        add_items("skipped", &status.skipped, status.skipped.len() as u64);
        add_items("left out", &status.excluded, status.excluded_count);
        fields
    }
}
