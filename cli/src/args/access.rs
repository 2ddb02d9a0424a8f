//! The options of `shoal grant`, `shoal group`, `shoal session` and `shoal audit`, and the commands
//! that set passwords.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use cli_base::target::SCHEME;
use cli_base::value::{duration, identifier};
use protocol_api::doctor::text::shell_word;
use protocol_base::limits::LOGIN_TTL_MS_MAX;
use protocol_metadata::metadata::BucketName;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").requires("bucket").requires("grantee")))]
pub(crate) struct GrantArgs {
    /// Bucket name [default: list the grants of one user or group]
    #[arg(value_name = "BUCKET", value_parser = whole_bucket)]
    pub(crate) bucket: Option<String>,
    /// User whose access to change or list
    #[arg(long, value_name = "NAME", value_parser = identifier, group = "grantee")]
    pub(crate) user: Option<String>,
    /// Group whose access to change or list
    #[arg(long, value_name = "NAME", value_parser = identifier, group = "grantee")]
    pub(crate) group: Option<String>,
    /// Allow reading, listing and searching
    #[arg(long, group = "change")]
    pub(crate) read: bool,
    /// Also allow writing, deleting and publishing objects
    #[arg(long, group = "change")]
    pub(crate) write: bool,
    /// Remove the grant
    #[arg(long, group = "change")]
    pub(crate) revoke: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Maximum number of entries [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Show only entries older than this ID
    #[arg(long, value_name = "ID")]
    pub(crate) after: Option<String>,
}

// Subcommands of `shoal user`.
#[derive(Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// Show a user's groups, and whether they have a password or an invitation
    #[command(after_help = "Example: shoal user show ann")]
    Show {
        /// User name [default: the authenticated user]
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: Option<String>,
    },
    /// Set or remove a user's password, which ends their other logins and browser sessions
    #[command(
        after_help = "Examples:\n  shoal user passwd\n  shoal user passwd ann < password.txt\n\n\
                      The password is read from a hidden prompt, or from standard input: one line with the new \
                      password, or two with the current and the new one. Only administrators can omit the current \
                      password. Such a reset also ends the device passwords, keys and tickets that were made with the old one."
    )]
    Passwd {
        /// User name [default: the authenticated user]
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: Option<String>,
        /// Remove the password; requires an administrator
        #[arg(long, requires = "name")]
        remove: bool,
        /// Also revoke the user's logins, device passwords, tokens and S3 keys, except the one in use
        #[arg(long)]
        revoke_keys: bool,
    },
    /// Print an invitation to send, with which a user sets their own password
    #[command(after_help = "Example: shoal user invite ann --expires 2d\n\n\
                      A pipe gets only the one-time link, which works with the address of any peer. \
                      It replaces the user's earlier link.")]
    Invite {
        /// Name of an existing user
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
        /// Lifetime of the link, in seconds or with a unit, up to 30d [default: 7d]
        #[arg(long, value_name = "TIME", value_parser = invitation_lifetime)]
        expires: Option<Duration>,
        /// Revoke the user's link instead
        #[arg(long, conflicts_with = "expires")]
        revoke: bool,
    },
    /// Stop all of a user's access, and their links and invitations; nothing is deleted
    #[command(after_help = "Example: shoal user disable ann\n\n\
                      Their shares with other users keep working. So do the keys that they issued to \
                      other users, which are listed.")]
    Disable {
        /// User name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
    },
    /// Resume the access of a disabled user
    #[command(after_help = "Example: shoal user enable ann")]
    Enable {
        /// User name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
    },
}

fn invitation_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration(text)?;
    if lifetime.is_zero() || lifetime > Duration::from_millis(LOGIN_TTL_MS_MAX) {
        return Err("expected more than 0 and at most 30d".to_owned());
    }
    Ok(lifetime)
}

#[derive(Debug, Subcommand)]
pub(crate) enum SessionCommand {
    /// List your sessions, or everyone's for an administrator
    #[command(after_help = "Example: shoal session ls --user ann")]
    Ls {
        /// List only this user's sessions
        #[arg(long, value_name = "NAME", value_parser = identifier)]
        user: Option<String>,
    },
    /// End one session, or all sessions of a user
    #[command(
        after_help = "Examples:\n  shoal session revoke 4711\n  shoal session revoke --all --user ann"
    )]
    #[command(group(ArgGroup::new("selection").required(true)))]
    Revoke {
        /// Session id from `shoal session ls`
        #[arg(value_name = "ID", value_parser = identifier, group = "selection")]
        id: Option<String>,
        /// End all sessions of the user, including those that only one peer knows
        #[arg(long, group = "selection")]
        all: bool,
        /// The user for --all [default: the authenticated user]
        #[arg(long, value_name = "NAME", value_parser = identifier, conflicts_with = "id")]
        user: Option<String>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Create a group; share with it through `shoal share create --group`
    #[command(after_help = "Example: shoal group create family")]
    Create {
        /// Group name: 1 to 64 letters, digits, `.`, `_` or `-`
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
    },
    /// List groups
    #[command(after_help = "Example: shoal group ls")]
    Ls,
    /// List the members of a group
    #[command(after_help = "Example: shoal group show family")]
    Show {
        /// Group name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
    },
    /// Add users to a group
    #[command(after_help = "Example: shoal group add-user family ann bob")]
    AddUser(Members),
    /// Remove users from a group
    #[command(after_help = "Example: shoal group remove-user family bob")]
    RemoveUser(Members),
    /// Remove a group and end its shares and grants; its members remain as users
    #[command(after_help = "Example: shoal group rm family")]
    Rm {
        /// Group name
        #[arg(value_name = "NAME", value_parser = identifier)]
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Members {
    /// Group name
    #[arg(value_name = "GROUP", value_parser = identifier)]
    pub(crate) name: String,
    /// User names
    #[arg(value_name = "USER", value_parser = identifier, required = true)]
    pub(crate) users: Vec<String>,
}

fn whole_bucket(text: &str) -> Result<String, String> {
    let name = text.strip_prefix(SCHEME).unwrap_or(text).trim_end_matches('/');
    if BucketName::new(name).is_err() {
        let command = format!("shoal share create {} --user NAME", shell_word(text));
        return Err(format!(
            "a grant covers a whole bucket; to give someone a file or folder, run `{command}`"
        ));
    }
    Ok(name.to_owned())
}
