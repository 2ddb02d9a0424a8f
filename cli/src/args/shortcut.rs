//! Arguments of `shoal backup` and `shoal trash`, which run other commands.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Command, Subcommand};
use cli_base::pattern::Pattern;
use cli_base::target::BucketPrefix;
use protocol_base::{Fault, Kind};

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Local directory to back up
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Folder in which the copy gets the directory's name
    #[arg(long, value_name = "BUCKET/FOLDER")]
    pub(crate) to: BucketPrefix,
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
    /// List deleted files, with the time for which each is still kept
    #[command(after_help = "Example: shoal trash ls")]
    Ls {
        /// Bucket or folder [default: all of yours]
        #[arg(value_name = "BUCKET[/FOLDER]")]
        place: Option<BucketPrefix>,
    },
    /// Permanently remove deleted files, with all their versions
    #[command(after_help = "Example: shoal trash empty home-admin/Drafts/")]
    Empty {
        /// Bucket or folder [default: your home]
        #[arg(value_name = "BUCKET[/FOLDER]")]
        place: Option<BucketPrefix>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// Parses the arguments of the command that a shortcut runs, so that it gets that command's defaults.
pub(crate) fn arguments<T: Args>(words: &[impl Into<OsString> + Clone]) -> Result<T, Fault> {
    let command = T::augment_args(Command::new("shoal").no_binary_name(true));
    let matches = command.try_get_matches_from(words.iter().cloned());
    let parsed = matches.and_then(|matches| T::from_arg_matches(&matches));
    parsed.map_err(|error| Fault::new(Kind::Invalid, super::parse::usage_message(&error, &[])))
}
