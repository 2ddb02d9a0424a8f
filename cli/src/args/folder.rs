//! Options of `shoal folder`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_base::pattern::Pattern;
use cli_base::target::RemotePath;

use super::sync::rate;

#[derive(Debug, Subcommand)]
pub(crate) enum FolderCommand {
    /// Register a folder, and install the per-user service that syncs it
    #[command(after_help = "Example: shoal folder add ~/Documents shoal://Documents\n\n\
                      The folder uses a profile that `shoal login` saved. A missing directory or bucket is \
                      created, and files that exist on either side are merged.")]
    Add(AddFolder),
    /// Show each folder's state, progress, waiting files, conflicts and errors
    #[command(after_help = "Examples:\n  shoal folder ls\n  shoal folder ls ~/Documents --json")]
    Ls {
        /// Show only this folder, in more detail. It need not be registered
        #[arg(value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Stop syncing a folder until it is resumed
    #[command(after_help = "Example: shoal folder pause ~/Documents")]
    Pause(SelectedFolder),
    /// Sync a paused folder again
    #[command(after_help = "Example: shoal folder resume ~/Documents")]
    Resume(SelectedFolder),
    /// Stop syncing a folder and unregister it, without deleting any file
    #[command(after_help = "Example: shoal folder rm ~/Documents\n\n\
                      Removing the last folder also uninstalls the service.")]
    Rm(SelectedFolder),
    /// Accept a change that waits for your decision, such as a mass deletion
    #[command(after_help = "Example: shoal folder confirm ~/Documents\n\n\
                      `shoal folder ls` prints the exact command and its effect. The folder need not be registered.")]
    Confirm(SelectedGroup),
    /// Undo a mass change that waits for your decision, and bring the files back
    #[command(after_help = "Example: shoal folder merge ~/Documents\n\n\
                      The folder need not be registered. If its sync is running, the command waits for the result. It then \
                      names each file that is still damaged or may be outdated, and exits with 4 if there is any.")]
    Merge(SelectedGroup),
    /// Sync the registered folders in the foreground, as the service does
    #[command(after_help = "Example: shoal folder run\n\n\
                      The command runs until it is interrupted or no folder is registered.")]
    Run,
}

#[derive(Debug, Args)]
pub(crate) struct SelectedFolder {
    /// The folder's local directory
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct SelectedGroup {
    #[command(flatten)]
    pub(crate) folder: SelectedFolder,
    /// The waiting group, from `shoal folder ls`
    pub(crate) group: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AddFolder {
    /// Local directory to sync
    #[arg(value_name = "DIR", value_parser = local)]
    pub(crate) directory: PathBuf,
    /// Remote folder to sync it with
    #[arg(value_name = "REMOTE")]
    pub(crate) remote: RemotePath,
    /// Ignore matching paths on both sides, such as '*.tmp' or /build/ (repeatable)
    #[arg(long, value_name = "GLOB", value_parser = glob)]
    pub(crate) exclude: Vec<String>,
    /// Upload at most this many bytes per second, such as 2MB
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(crate) limit_upload: Option<u64>,
    /// Download at most this many bytes per second
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(crate) limit_download: Option<u64>,
    /// Wait for confirmation if more than N files would be deleted
    #[arg(long, value_name = "N")]
    pub(crate) max_delete: Option<usize>,
    /// Install no service. The folder then syncs while `shoal folder run` is running
    #[arg(long)]
    pub(crate) no_service: bool,
}

fn local(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() || text.contains("://") {
        return Err("expected a local directory, followed by the remote folder".to_owned());
    }
    Ok(text.into())
}

/// Validates a glob and keeps its text, which the registry stores.
fn glob(text: &str) -> Result<String, String> {
    text.parse::<Pattern>().map(|_| text.to_owned())
}
