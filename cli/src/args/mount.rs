//! The arguments of `shoal mount`.

use std::path::PathBuf;

use clap::Args;
use cli_base::target::RemotePath;
use cli_base::value;

#[derive(Debug, Args)]
pub(crate) struct MountArgs {
    /// Folder to mount
    #[arg(value_name = "REMOTE")]
    pub(crate) location: RemotePath,
    /// Empty directory in which it appears
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Refuse all changes
    #[arg(long)]
    pub(crate) read_only: bool,
    /// List the files that this mount could not send, instead of mounting; the mount may be running
    #[arg(long, conflicts_with = "discard_unsent")]
    pub(crate) list_unsent: bool,
    /// Drop the changes that an earlier run of this mount could not send
    #[arg(long, conflicts_with = "read_only")]
    pub(crate) discard_unsent: bool,
    /// Hold this folder or file on the local disk for reading offline, in addition to the cache; can be repeated
    #[arg(long, value_name = "PATH")]
    pub(crate) keep: Vec<PathBuf>,
    /// Disk space for recently used content
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = value::bytes)]
    pub(crate) cache_size: u64,
    /// Directory for the cache and for unsent changes (default: in ~/.cache and ~/.local/state)
    #[arg(long, value_name = "DIR")]
    pub(crate) cache_dir: Option<PathBuf>,
}
