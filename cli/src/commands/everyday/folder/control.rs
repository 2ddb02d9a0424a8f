//! `shoal folder pause`, `resume`, `rm`, `confirm` and `merge`: stop and continue one folder.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_sync::two_way::decision::{self, Decision};
use cli_sync::two_way::status::{Activity, FolderStatus};
use protocol_base::{Fault, Kind};

use super::runner_status::RunnerStatus;
use super::{HOW_TO_RUN, print_result, service};
use crate::args::folder::SelectedGroup;
use crate::common::folders::files;
use crate::common::folders::registry::Registry;

const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn pause(directory: &Path, json: bool) -> Result<(), Failure> {
    let directory = registered_path(directory)?;
    set_paused(&directory, true)?;
    wait_until_stopped(&directory).await?;
    print_result(&directory, &format!("paused {}", directory.display()), json)
}

pub(super) fn resume(directory: &Path, json: bool) -> Result<(), Failure> {
    let directory = registered_path(directory)?;
    set_paused(&directory, false)?;
    let mut message = format!("resumed {}", directory.display());
    if RunnerStatus::read().is_none() {
        message = format!("{message}; {HOW_TO_RUN}");
    }
    print_result(&directory, &message, json)
}

pub(super) async fn remove(directory: &Path, json: bool) -> Result<(), Failure> {
    let directory = registered_path(directory)?;
    Registry::update(|registry| {
        registry.folders.retain(|folder| folder.directory != directory);
        Ok(())
    })?;
    service::uninstall_if_unused().unwrap_or_else(|fault| output::fault(&fault));
    let stopped = wait_until_stopped(&directory).await;
    decision::mark_removed(&directory).unwrap_or_else(|fault| output::warning(&fault.detail));
    stopped?;
    let message = format!("unregistered {}; no files were deleted", directory.display());
    print_result(&directory, &message, json)
}

pub(super) async fn decide(
    args: &SelectedGroup,
    decision: Decision,
    json: bool,
) -> Result<(), Failure> {
    let given = &args.folder.directory;
    let registered = registered_path(given);
    let directory = registered.clone().or_else(|_| files::resolve(given))?;
    let status = FolderStatus::read(&directory);
    let mut message =
        decision::decide(&directory, given, &status, args.group.as_deref(), decision)?;
    match status.moved_to.filter(|_| decision == Decision::Confirm) {
        Some(remote) if registered.is_ok() => Registry::update(|registry| {
            registry.require(&directory)?.remote = remote;
            Ok(())
        })?,
        Some(remote) => {
            message = format!("to follow the folder, run your sync command with {remote}")
        }
        None => {}
    }
    if decision == Decision::Merge && status.is_running && is_carried_out(&directory).await {
        let shortfall = decision::shortfall(&directory)?;
        if !shortfall.is_empty() {
            shortfall.iter().for_each(|line| output::warning(line));
            let detail = "not every file is known to be good; check them with `shoal versions`";
            return Err(Fault::new(Kind::Conflict, detail).into());
        }
        message = format!("the sync of {} has carried out your decision", directory.display());
    }
    print_result(&directory, &message, json)
}

/// Waits for the running sync to carry out a decision. Returns false if it ends or is offline.
#[expect(clippy::disallowed_methods, reason = "the client waits in real time")]
async fn is_carried_out(directory: &Path) -> bool {
    while decision::is_pending(directory) {
        let status = FolderStatus::read(directory);
        let has_failed =
            status.problem.is_some() && status.hold.is_none() && !status.is_partly_stopped();
        if !status.is_running || status.activity == Activity::Offline || has_failed {
            return !decision::is_pending(directory);
        }
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
    true
}

fn registered_path(directory: &Path) -> Result<PathBuf, Fault> {
    Ok(Registry::load()?.require(directory)?.directory.clone())
}

fn set_paused(directory: &Path, paused: bool) -> Result<(), Fault> {
    Registry::update(|registry| {
        registry.require(directory)?.paused = paused;
        Ok(())
    })
}

/// Waits until the runner has dropped the folder and no sync holds it.
#[expect(clippy::disallowed_methods, reason = "the client waits in real time")]
async fn wait_until_stopped(directory: &Path) -> Result<(), Fault> {
    let stopped = async {
        while RunnerStatus::read().is_some_and(|runner| runner.folders.contains_key(directory))
            || FolderStatus::read(directory).is_running
        {
            tokio::time::sleep(STOP_POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(STOP_TIMEOUT, stopped).await.map_err(|_| {
        let detail = format!(
            "the change is saved, but {} is still syncing; stop the `shoal sync` or \
             `shoal folder run` process that uses it",
            directory.display()
        );
        Fault::new(Kind::Unavailable, detail)
    })
}
