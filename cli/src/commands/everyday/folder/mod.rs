//! `shoal folder`: folders that sync both ways in the background.
//!
//! The commands edit a registry file. One process per user, the runner, polls that file and syncs
//! the folders in it. The system's service manager starts the runner.

mod add;
mod control;
mod list;
mod notice;
mod runner;
mod runner_status;
mod service;

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output;
use cli_sync::two_way::decision::Decision;
use serde_json::json;

use crate::args::Common;
use crate::args::folder::FolderCommand;

/// Advice for when no runner is active.
const HOW_TO_RUN: &str = "to sync, start `shoal folder run` and leave it running";

pub(crate) async fn run(options: &Common, command: &FolderCommand) -> Result<(), Failure> {
    let json = options.json;
    match command {
        FolderCommand::Add(args) => add::run(options, args).await,
        FolderCommand::Ls { directory } => list::run(directory.as_deref(), json),
        FolderCommand::Pause(args) => control::pause(&args.directory, json).await,
        FolderCommand::Resume(args) => control::resume(&args.directory, json),
        FolderCommand::Rm(args) => control::remove(&args.directory, json).await,
        FolderCommand::Confirm(args) => control::decide(args, Decision::Confirm, json).await,
        FolderCommand::Merge(args) => control::decide(args, Decision::Merge, json).await,
        FolderCommand::Run => Ok(runner::run(json).await?),
    }
}

/// Prints the result of a command that changed one folder.
fn print_result(directory: &Path, message: &str, json: bool) -> Result<(), Failure> {
    if json {
        let directory = directory.to_string_lossy();
        return output::json(&json!({ "directory": directory, "message": message }));
    }
    output::line(&output::plain(message))
}
