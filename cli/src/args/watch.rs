//! The arguments of `shoal watch`.

use clap::Args;
use cli_base::target::RemotePath;

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Folder or file to watch. With a final slash, the folder need not exist yet
    #[arg(value_name = "REMOTE")]
    pub(crate) location: RemotePath,
    /// Watch every name that starts with REMOTE
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Continue from a cursor that an earlier run printed with --json
    #[arg(long, value_name = "CURSOR")]
    pub(crate) cursor: Option<String>,
}
