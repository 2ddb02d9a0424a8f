//! The subcommands of `shoal share`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use cli_base::target::RemotePath;
use cli_base::value::{bytes, identifier};

const LINK_OPTIONS: [&str; 8] =
    ["fixed", "expires", "password", "upload", "max_size", "max_files", "label", "whole_home"];

#[derive(Debug, Subcommand)]
pub(crate) enum ShareCommand {
    /// Share a file or folder with a user or a group, or create a link and print its URL
    #[command(after_help = "Examples:\n  shoal share create Family/ --user ann --write\n  \
                      shoal share create Photos/oslo.jpg\n  \
                      shoal share create Photos/2024/ --expires 7d --password\n  \
                      shoal share create scan.pdf --fixed\n  \
                      shoal share create Inbox/wedding/ --upload --max-size 20GB\n\n\
                      A user finds the share as Shared/NAME. Sharing it again changes their access.\n\n\
                      Anyone who has the URL can use the link, at the address of any peer. It serves the \
                      current content unless it is --fixed, and it stops working if you lose access.")]
    Create(NewShare),
    /// List links, with the URLs of your own, or shares with people
    #[command(after_help = "Examples:\n  shoal share ls\n  shoal share ls Photos/oslo.jpg\n  \
                      shoal share ls --people\n  shoal share ls --received\n\n\
                      Administrators see all links. The owner of a bucket sees other users' links into it by naming it.")]
    Ls {
        /// Only the shares in this bucket, or those that reach this file or folder
        #[arg(value_name = "REMOTE")]
        target: Option<RemotePath>,
        /// List what you have shared with users and groups, instead of links
        #[arg(long)]
        people: bool,
        /// List what others have shared with you, and on a terminal also your bucket grants
        #[arg(long, conflicts_with_all = ["people", "target"])]
        received: bool,
    },
    /// Revoke a link or a share, or give up a share that you received
    #[command(after_help = "Example: shoal share rm 1042")]
    Rm {
        /// ID from `shoal share ls`
        #[arg(value_name = "ID", value_parser = identifier)]
        id: String,
    },
    /// Hide a share that you received from your Shared folder, timeline and searches
    #[command(after_help = "Example: shoal share hide 1042")]
    Hide {
        /// ID from `shoal share ls --received`
        #[arg(value_name = "ID", value_parser = identifier)]
        id: String,
        /// Show it again
        #[arg(long)]
        undo: bool,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("recipient").args(["user", "group"]).conflicts_with_all(LINK_OPTIONS)))]
pub(crate) struct NewShare {
    /// File or folder. A link can also cover a whole bucket
    #[arg(value_name = "REMOTE")]
    pub(crate) target: RemotePath,
    /// Share with this user, instead of by link
    #[arg(long, value_name = "NAME", value_parser = identifier)]
    pub(crate) user: Option<String>,
    /// Share with this group, instead of by link
    #[arg(long, value_name = "NAME", value_parser = identifier)]
    pub(crate) group: Option<String>,
    /// Let the user or group also add, change and delete files
    #[arg(long, requires = "recipient", conflicts_with_all = LINK_OPTIONS)]
    pub(crate) write: bool,
    /// Lifetime, such as 12h or 7d [default: no expiry]
    #[arg(long, value_name = "DURATION", value_parser = lifetime)]
    pub(crate) expires: Option<Duration>,
    /// Require a password, which is read from a hidden prompt or from standard input
    #[arg(long)]
    pub(crate) password: bool,
    /// Serve only the content that the file has now, until that version is removed
    #[arg(long, conflicts_with_all = ["upload", "max_size", "max_files"])]
    pub(crate) fixed: bool,
    /// Make a drop box: visitors can add files to the folder, and see nothing in it
    #[arg(long)]
    pub(crate) upload: bool,
    /// Total size that the drop box accepts [default: 1GiB]
    #[arg(long, value_name = "BYTES", value_parser = bytes, requires = "upload")]
    pub(crate) max_size: Option<u64>,
    /// Number of files that the drop box accepts [default: 1000]
    #[arg(long, value_name = "N", requires = "upload")]
    pub(crate) max_files: Option<u64>,
    /// Allow the link to cover a whole home
    #[arg(long)]
    pub(crate) whole_home: bool,
    /// The link's purpose, which visitors do not see
    #[arg(long, value_name = "TEXT")]
    pub(crate) label: Option<String>,
}

/// The unit is required, because a user who types `7` means days and not seconds.
fn lifetime(text: &str) -> Result<Duration, String> {
    protocol_base::duration::parse(text)
        .ok_or_else(|| "expected a duration with a unit, such as 12h or 7d".to_owned())
}
