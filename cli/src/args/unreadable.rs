//! The arguments of `shoal unreadable`.

use clap::Args;
use cli_base::target::RemotePath;

#[derive(Debug, Args)]
pub(crate) struct Unreadable {
    /// Only this folder or file [default: all that you can search]
    #[arg(value_name = "REMOTE")]
    pub(crate) target: Option<RemotePath>,
    /// Read those files again that seemed damaged, or whose parser crashed or ran out of time or memory
    #[arg(long)]
    pub(crate) retry: bool,
    /// As an administrator, include other people's homes
    #[arg(long)]
    pub(crate) all_homes: bool,
}
