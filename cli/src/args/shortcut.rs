//! Arguments of `shoal backup`, `shoal trash` and `shoal operation`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_base::pattern::Pattern;
use cli_base::target::RemotePath;

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Local directory to back up
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Folder in which the copy gets the directory's name
    #[arg(long, value_name = "REMOTE")]
    pub(crate) to: RemotePath,
    /// Leave out matching paths, such as '*.tmp' or /build/ (repeatable)
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<Pattern>,
    /// Continue even if DIR looks unmounted, or the copy belongs to another computer or directory
    #[arg(long)]
    pub(crate) trust_source: bool,
    /// List what would be sent, and change nothing
    #[arg(short = 'n', long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TrashCommand {
    /// List deleted files and folders, with the time for which each is still kept
    #[command(after_help = "Example: shoal trash ls")]
    Ls {
        /// Bucket or folder [default: all of yours]
        #[arg(value_name = "REMOTE")]
        place: Option<RemotePath>,
    },
    /// Permanently remove deleted files, with all their versions
    #[command(after_help = "Example: shoal trash empty Drafts/")]
    Empty {
        /// Bucket or folder [default: your home]
        #[arg(value_name = "REMOTE")]
        place: Option<RemotePath>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum OperationCommand {
    /// List the running operations and the latest ones, with their progress
    #[command(after_help = "Example: shoal operation ls")]
    Ls,
    /// Stop an operation before its next file
    #[command(after_help = "Example: shoal operation stop 1207")]
    Stop {
        /// The id from `shoal operation ls`
        id: u64,
    },
    /// Take back a move, a copy or a deletion. Files that have changed since stay as they are
    #[command(after_help = "Example: shoal operation undo 1207")]
    Undo {
        /// The id from `shoal operation ls`
        id: u64,
    },
}
