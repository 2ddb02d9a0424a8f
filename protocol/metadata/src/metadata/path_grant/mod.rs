//! Shares of one file or folder with a user or a group. They need feature level 4.
//!
//! The code calls them *path grants*, to tell them from share links and from grants on whole
//! buckets. The user who creates one is its *giver*. [`Rights`](super::policy::Rights) applies path
//! grants, and never allows more through one than its giver may do at that moment.

pub mod history;
pub(super) mod key_set;
pub(super) mod names;
pub mod query;
pub(super) mod rows;

use core::fmt;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::accounts::GroupName;
use super::name::{BucketName, ObjectKey, UserName};
use super::trash::lineage::Position;

/// The user or group that a path grant is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Recipient {
    User(UserName),
    Group(GroupName),
}

impl Recipient {
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::User(user) => user.as_str(),
            Self::Group(group) => group.as_str(),
        }
    }

    /// Returns `user` or `group`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::User(_) => "user",
            Self::Group(_) => "group",
        }
    }

    pub(super) const fn user(&self) -> Option<&UserName> {
        match self {
            Self::User(user) => Some(user),
            Self::Group(_) => None,
        }
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.name())
    }
}

/// One recipient's access to a file or folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathGrant {
    /// The log index that created the grant.
    pub id: u64,
    pub bucket: BucketName,
    /// A folder's key ends in a slash.
    pub key: ObjectKey,
    pub recipient: Recipient,
    /// [`Access::Read`] or [`Access::Write`].
    pub access: Access,
    pub giver: UserName,
    pub created: WallTime,
    /// The name that the recipient sees. No other grant to the same recipient has it.
    pub(super) name: String,
    /// The log index that set `name`. Among a user's groups, the earliest holder keeps a name.
    pub(super) named_at: u64,
    /// The origin of the grants that the path already had. It is stored in [`rows::origin`].
    #[serde(skip)]
    pub(super) inherited_origin: Option<u64>,
    /// When the grant began to give write access, unless that was below feature level 5. It is
    /// stored in [`rows::history_start`].
    #[serde(skip)]
    pub(super) history_start: Option<Position>,
}

impl PathGrant {
    /// Returns the id of the grant that began the sharing of this file or folder. Later grants
    /// inherit it, so it identifies the item until its last grant is removed.
    #[must_use]
    pub fn origin(&self) -> u64 {
        self.inherited_origin.unwrap_or(self.id)
    }

    #[must_use]
    pub fn is_folder(&self) -> bool {
        self.key.as_str().ends_with('/')
    }

    /// Returns `file` or `folder`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        if self.is_folder() { "folder" } else { "file" }
    }
}

/// Whether a path grant gives access now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrantState {
    Active,
    /// The file or folder is deleted, is in a desktop's trash, or was moved without the grant. A
    /// restore resumes the grant.
    Missing,
    /// The giver has lost their access to the bucket.
    Denied,
}

impl GrantState {
    /// Returns the state's name in the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Missing => "missing",
            Self::Denied => "denied",
        }
    }
}

/// A shared file or folder as one user sees it, through one or more active grants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// A file name that none of the user's other shares has.
    pub name: String,
    /// The user's own grant, or else their groups' oldest. It has the highest access that any of
    /// the grants gives now.
    pub grant: PathGrant,
    departure: rows::Departure,
}

impl Received {
    /// Returns whether the folder seems to be partly moved, so that a listing may lack files.
    #[must_use]
    pub fn is_moving(&self, now: WallTime) -> bool {
        self.departure.is_moving(now)
    }
}

/// A command on path grants. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathGrantOp {
    /// Creates a grant, or changes the recipient's existing one. The actor needs `access` to the
    /// whole bucket, and becomes the giver. Gives [`super::Outcome::TokenCreated`].
    Set { bucket: BucketName, key: ObjectKey, recipient: Recipient, access: Access },
    /// Removes a grant. For its giver, the user who received it, the bucket's owner and
    /// administrators.
    Revoke { id: u64 },
    /// Like `ShareOp::Follow`, for all grants on the folder `from`.
    Follow { bucket: BucketName, from: ObjectKey, to: Option<String> },
    /// Hides a received file or folder from the actor's lists and searches, or shows it again. It
    /// changes no access. From feature level 5.
    Hide { id: u64, is_hidden: bool },
}

impl PathGrantOp {
    /// Returns the action and description for the audit log.
    pub(super) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Set { bucket, key, recipient, access } => {
                ("share.grant", format!("give {recipient} {access} access to {bucket}/{key}"))
            }
            Self::Hide { id, is_hidden: true } => ("share.hide", format!("hide share {id}")),
            Self::Hide { id, is_hidden: false } => ("share.hide", format!("unhide share {id}")),
            Self::Revoke { id } => ("share.revoke", format!("revoke share {id}")),
            Self::Follow { bucket, from, to: Some(to) } => {
                ("share.move", format!("move the shares of {bucket}/{from} to {to}"))
            }
            Self::Follow { bucket, from, to: None } => {
                ("share.move", format!("end the shares of {bucket}/{from}, because it was moved"))
            }
        }
    }
}
