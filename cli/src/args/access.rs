//! The options of `shoal grant` and `shoal audit`.

use clap::{ArgGroup, Args};

use super::value::identifier;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").requires("bucket").requires("user")))]
pub(crate) struct GrantArgs {
    /// Bucket name [default: list the grants of one user]
    #[arg(value_name = "BUCKET", value_parser = identifier)]
    pub(crate) bucket: Option<String>,
    /// User whose access to change or list
    #[arg(long, value_name = "NAME", value_parser = identifier)]
    pub(crate) user: Option<String>,
    /// Allow reading, listing and searching
    #[arg(long, group = "change")]
    pub(crate) read: bool,
    /// Also allow writing, deleting and publishing objects
    #[arg(long, group = "change")]
    pub(crate) write: bool,
    /// Remove the user's grant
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
