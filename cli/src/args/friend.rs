//! Arguments of `shoal friend` and `shoal follow`.

use std::time::Duration;

use clap::Subcommand;
use cli_base::target::{BucketPrefix, RemotePath};
use cli_base::value::{bytes, identifier};
use protocol_api::Audience;

use super::admin::ticket_lifetime;

#[derive(Debug, Subcommand)]
pub(crate) enum FriendCommand {
    /// Print a ticket with which one other cluster can become a friend
    #[command(after_help = "Example: shoal friend invite --as ben --address ann.example.net")]
    Invite {
        /// Your name for that cluster [default: derived from its ID]
        #[arg(long = "as", value_name = "NAME")]
        name: Option<String>,
        /// Ticket lifetime, in seconds or with a unit, up to 30d [default: 1d]
        #[arg(long, value_name = "TIME", value_parser = ticket_lifetime)]
        valid_for: Option<Duration>,
        /// Public host name or IP address of your home, which is kept for all friends ('' clears it)
        #[arg(long, value_name = "HOST")]
        address: Option<String>,
    },
    /// Redeem another cluster's ticket, which makes the two clusters friends
    #[command(
        after_help = "Example: shoal friend add TICKET --as ann --address ben.example.net\n\n\
                      If the other cluster cannot be reached, this fails and prints a command for your friend to run."
    )]
    Add {
        /// Ticket from `shoal friend invite` on the other cluster, or its reply to yours
        ticket: String,
        /// Your name for that cluster, as in `shoal ls NAME:`; optional with a reply
        #[arg(long = "as", value_name = "NAME")]
        name: Option<String>,
        /// Public host name or IP address of your home, which is kept for all friends ('' clears it)
        #[arg(long, value_name = "HOST")]
        address: Option<String>,
    },
    /// List friends and how each is reached
    #[command(after_help = "Example: shoal friend ls")]
    Ls,
    /// Change your name for a friend
    #[command(after_help = "Example: shoal friend rename ann anna")]
    Rename {
        /// Friend's name or cluster ID
        #[arg(value_parser = identifier)]
        name: String,
        /// New name
        new_name: String,
    },
    /// End a friendship; both sides keep the files that they have copied
    #[command(after_help = "Example: shoal friend rm ann")]
    Rm {
        /// Friend's name or cluster ID
        #[arg(value_parser = identifier)]
        name: String,
    },
    /// List unused tickets
    #[command(after_help = "Example: shoal friend invites")]
    Invites,
    /// Revoke a ticket
    #[command(after_help = "Example: shoal friend uninvite ID")]
    Uninvite {
        /// Ticket ID from `shoal friend invites`
        #[arg(value_parser = identifier)]
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum FollowCommand {
    /// Start keeping a copy of another cluster's published folder
    #[command(
        after_help = "Example: shoal follow add ann:home-admin/Photos/2024 --to Ann --max-size 50GB\n\n\
                      The cluster updates the copy with no client running. Without --delete, files that the origin deletes \
                      are kept. Files that you change are neither overwritten nor deleted."
    )]
    Add {
        /// Folder to follow; NAME is a friend's name or a cluster ID
        #[arg(value_name = "NAME:BUCKET[/PREFIX]")]
        from: BucketPrefix,
        /// Folder for the copy; it must be empty, unless you resume a removed follow or use --adopt
        #[arg(long, value_name = "REMOTE")]
        to: RemotePath,
        /// Limit on the copy, including replaced files, such as 50GB
        #[arg(long, value_name = "SIZE", value_parser = bytes)]
        max_size: u64,
        /// Publish the copy, so that the files stay available without their origin
        #[arg(long)]
        publish: bool,
        /// Who may find and read what this cluster publishes: friends or everyone. Its first publication needs this
        #[arg(long, value_name = "WHO", value_parser = audience, requires = "publish")]
        audience: Option<Audience>,
        /// Start from the files in the folder, and fetch only those that are missing; none is
        /// overwritten, or published before `shoal follow approve`
        #[arg(long)]
        adopt: bool,
        /// Move to the trash what the origin deletes or renames
        #[arg(long)]
        delete: bool,
        /// Return when the copy equals the origin's folder, or else fail
        #[arg(long)]
        wait: bool,
    },
    /// List followed folders and their states
    #[command(after_help = "Examples:\n  shoal follow ls\n  shoal follow ls Ann --wait\n\n\
                      --wait asks each origin for its newest list of files. The exit status is 4 if a copy needs your \
                      attention or still differs, and 6 if its origin does not respond.")]
    Ls {
        /// Only this copy's folder, or its ID
        #[arg(value_name = "FOLLOW")]
        follow: Option<RemotePath>,
        /// Return when each copy equals its origin's folder, or else fail
        #[arg(long)]
        wait: bool,
    },
    /// Change the size limit of a copy
    #[command(after_help = "Example: shoal follow set Ann --max-size 80GB")]
    Set {
        /// The copy's folder, or its ID from `shoal follow ls`
        #[arg(value_name = "FOLLOW")]
        follow: RemotePath,
        /// Limit on the copy, including replaced files
        #[arg(long, value_name = "SIZE", value_parser = bytes)]
        max_size: u64,
    },
    /// Accept that the origin has rewritten or deleted many files, and update the copy
    #[command(after_help = "Example: shoal follow confirm Ann")]
    Confirm {
        /// The copy's folder, or its ID from `shoal follow ls`
        #[arg(value_name = "FOLLOW")]
        follow: RemotePath,
    },
    /// Let a follow publish the files that it has adopted so far
    #[command(after_help = "Example: shoal follow approve Ann")]
    Approve {
        /// The copy's folder, or its ID from `shoal follow ls`
        #[arg(value_name = "FOLLOW")]
        follow: RemotePath,
    },
    /// Stop following a folder, and keep the copy
    #[command(after_help = "Example: shoal follow rm Ann")]
    Rm {
        /// The copy's folder, or its ID from `shoal follow ls`
        #[arg(value_name = "FOLLOW")]
        follow: RemotePath,
    },
}

pub(super) fn audience(text: &str) -> Result<Audience, String> {
    match text {
        "everyone" => Ok(Audience::Everyone),
        "friends" => Ok(Audience::Friends),
        _ => Err("expected `everyone` or `friends`".to_owned()),
    }
}
