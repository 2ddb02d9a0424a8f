//! Share links: secret URLs for a file, a folder or a drop box. They need feature level 3.
//!
//! A link has no rights of its own. Each use is checked as its creator, so it stops working when
//! the creator loses access. Removing the creator or the bucket removes the link, so a later user or
//! bucket of the same name inherits nothing.
//!
//! A *visitor* is anyone who opens a link. A *drop box* is a link through which visitors can only add files.

mod access;
pub(super) mod fixed;
pub(super) mod keys;
pub mod query;

use core::fmt;
use core::time::Duration;

use protocol_base::limits::{BUCKET_SHARES_MAX, DROP_NAME_BYTES_MAX, USER_SHARES_MAX};
use protocol_base::{Kind, WallTime, byte_count, duration};
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::accounts::GroupName;
use super::accounts::PasswordHash;
use super::name::{BucketName, Label, ObjectKey, ObjectName, UserName};
use super::path_grant::PathGrantOp;
use super::refusal::Refusal;
use super::s3::UserMetadata;
use super::value::Content;

pub use access::Inactive;
pub(super) use access::is_blocked;

/// The random part of a link's URL. `Debug` hides it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareSecret(pub [u8; 16]);

impl ShareSecret {
    /// Returns the text in the URL: 32 lower-case hexadecimal digits.
    #[must_use]
    pub fn expose(&self) -> String {
        hex::encode(self.0)
    }
}

impl fmt::Debug for ShareSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ShareSecret(..)")
    }
}

/// An amount of uploaded data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub bytes: u64,
    pub files: u64,
}

/// What a link reaches. A prefix is empty or ends in a slash. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// Reads one key: its current version, unless the link is fixed.
    File(ObjectKey),
    /// Lists and reads the current versions below a prefix.
    Folder(String),
    /// Adds files directly below a prefix, and reads nothing.
    DropBox { prefix: String, limit: Volume },
}

impl Scope {
    /// Returns the key or the prefix.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::File(key) => key.as_str(),
            Self::Folder(prefix) | Self::DropBox { prefix, .. } => prefix,
        }
    }

    /// Returns its name in the HTTP API.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::File(_) => "file",
            Self::Folder(_) => "folder",
            Self::DropBox { .. } => "drop_box",
        }
    }

    /// Returns whether it names this key or prefix, or lets visitors read it.
    #[must_use]
    pub fn covers(&self, key: &str) -> bool {
        self.key() == key || (matches!(self, Self::Folder(_)) && key.starts_with(self.key()))
    }
}

/// The arguments of [`ShareOp::Create`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewShare {
    /// Random bytes from the proposing peer.
    pub secret: ShareSecret,
    pub bucket: BucketName,
    pub scope: Scope,
    /// The link's purpose. Visitors do not see it.
    pub label: Label,
    /// Its lifetime in milliseconds, counted from the command's time. `None` never expires.
    pub ttl_ms: Option<u64>,
    pub password: Option<PasswordHash>,
}

impl NewShare {
    /// Returns a copy with zeros in place of the secret and the password's hash.
    #[must_use]
    pub fn redacted(&self) -> Self {
        let password = self.password.map(|_| PasswordHash::default());
        Self { secret: ShareSecret::default(), password, ..self.clone() }
    }
}

/// A stored link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The log index that created it.
    pub id: u64,
    /// The secret is stored so that the link's creator can see the URL again.
    pub secret: ShareSecret,
    pub creator: UserName,
    pub bucket: BucketName,
    pub scope: Scope,
    pub label: Label,
    pub created: WallTime,
    /// When it stops working, on the wall clock.
    pub expires: Option<WallTime>,
    /// When it is removed, in cluster time.
    pub(super) purge_at: Option<WallTime>,
    pub password: Option<PasswordHash>,
    /// What a drop box has accepted. Deleting the files does not lower it.
    pub received: Volume,
}

/// A command on a share link or a path grant. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShareOp {
    /// Creates a link for the actor. Gives [`super::Outcome::TokenCreated`].
    Create(Box<NewShare>),
    /// Removes a link. For its creator, the bucket's owner and administrators.
    Revoke { id: u64 },
    /// Stores a visitor's file in a drop box, under `name` or else a free variant of it. The actor
    /// is the link's creator. Gives [`super::Outcome::Written`].
    Receive { id: u64, name: String, content: Content },
    /// Like `Receive`, with the user metadata that holds the file's date. From feature level 4.
    ReceiveWithMetadata { id: u64, name: String, content: Content, metadata: UserMetadata },
    /// Reports that the folder `from` of a link or drop box was moved to `to`, or else out of its
    /// bucket. The link follows if it safely can, and otherwise ends if its folder is gone. For
    /// users who may move the folder, from feature level 4.
    Follow { id: u64, from: String, to: Option<String> },
    /// Changes a share with a user or a group. From feature level 4.
    Grant(PathGrantOp),
    /// Reports that another file or folder is taking a name. That ends the drop box, or else the
    /// name's links, path grants and publication. For users who may move it, from feature level 5.
    End { name: ObjectName, drop_box: Option<u64> },
    /// Moves a link or path grant whose file or folder is gone back to the name that it had at a time.
    /// The gateway has checked that this name has its content of that time. From feature level 5.
    Return { id: u64, to: WallTime },
    /// Like `Create`, for a link that serves only a file's present content. From feature level 6.
    CreateFixed(Box<NewShare>),
}

impl ShareOp {
    /// Returns the command that creates an ordinary or a fixed link.
    #[must_use]
    pub fn create(new: NewShare, is_fixed: bool) -> Self {
        if is_fixed { Self::CreateFixed(Box::new(new)) } else { Self::Create(Box::new(new)) }
    }

    /// Returns the action and description for the audit log entry at index `index`.
    pub(super) fn describe(&self, index: u64) -> (&'static str, String) {
        match self {
            Self::Create(new) | Self::CreateFixed(new) => {
                let NewShare { bucket, scope, ttl_ms, password, .. } = &**new;
                let kind = scope.kind().replace('_', " ");
                let key = scope.key();
                let mut text = format!("create {kind} link {index} to {bucket}/{key}");
                if let Scope::DropBox { limit, .. } = scope {
                    let size = byte_count::format(limit.bytes);
                    text += &format!(", for {size} in {} files", limit.files);
                }
                if let Some(ms) = ttl_ms {
                    let lifetime = duration::format(Duration::from_millis(*ms));
                    text += &format!(", valid for {lifetime}");
                }
                if matches!(self, Self::CreateFixed(_)) {
                    text += ", fixed to its current version";
                }
                if password.is_some() {
                    text += ", with a password";
                }
                ("share.create", text)
            }
            Self::Grant(op) => op.describe(),
            Self::End { name: ObjectName { bucket, key }, .. } => {
                ("share.end", format!("stop sharing {bucket}/{key}, because it was replaced"))
            }
            Self::Return { id, .. } => {
                ("share.move", format!("move link or share {id} back to its restored name"))
            }
            Self::Revoke { id } => ("share.revoke", format!("revoke link {id}")),
            Self::Receive { id, .. } | Self::ReceiveWithMetadata { id, .. } => {
                ("share.upload", format!("upload through link {id}"))
            }
            Self::Follow { id, from, to: Some(to) } => {
                ("share.move", format!("move link {id} from {from} to {to}"))
            }
            Self::Follow { id, from, to: None } => {
                ("share.move", format!("end link {id}, because {from} was moved"))
            }
        }
    }
}

/// Why a command for links or path grants was rejected. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ShareRefusal {
    #[error("link {0} does not exist; list links with `shoal share ls`")]
    NoShare(u64),
    #[error("file {0} does not exist; to share a folder, end its name with a slash")]
    NoFile(String),
    #[error("folder {0} does not exist")]
    NoFolder(String),
    #[error("sharing from bucket {0} requires owning it, a grant, or a policy that allows it")]
    NeedsGrant(BucketName),
    #[error("bucket {0} has a public access block, which forbids share links")]
    Blocked(BucketName),
    #[error("too many links of this user (the limit is {USER_SHARES_MAX}); revoke some first")]
    TooManyOfUser,
    #[error("too many links to this bucket (the limit is {BUCKET_SHARES_MAX}); revoke some first")]
    TooManyInBucket,
    #[error("the link no longer accepts files")]
    Ended,
    #[error("the drop box has no room for this file")]
    Full,
    #[error(
        "a file name must have 1 to {DROP_NAME_BYTES_MAX} bytes, no slashes or control characters, and no dot at its start"
    )]
    InvalidName,
    #[error("share {0} does not exist; list shares with `shoal share ls`")]
    NoGrant(u64),
    #[error("only the owner, or a user with {access} access to all of {bucket}, can share this")]
    CannotGive { bucket: BucketName, access: Access },
    #[error("{0} has already shared this with that recipient; ask them or the owner to change it")]
    GivenByOther(UserName),
    #[error("this is shared with all of group {0}, so one member cannot leave it; hide it instead")]
    GivenToGroup(GroupName),
    #[error("permission denied: what is shared with you in {bucket} does not allow this request")]
    NotShared { bucket: BucketName },
    #[error("too many {what} (the limit is {limit}); revoke some shares first")]
    TooManyGrants { what: String, limit: u64 },
    #[error("the owner of this share has reached their quota; ask them to make room")]
    OwnerFull,
}

impl ShareRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::NoShare(_) | Self::NoFile(_) | Self::NoFolder(_) | Self::Ended => Kind::NotFound,
            Self::NeedsGrant(_) | Self::Blocked(_) => Kind::Denied,
            Self::TooManyOfUser | Self::TooManyInBucket | Self::Full => Kind::Full,
            Self::InvalidName => Kind::Invalid,
            Self::NoGrant(_) => Kind::NotFound,
            Self::CannotGive { .. } | Self::GivenToGroup(_) | Self::NotShared { .. } => {
                Kind::Denied
            }
            Self::GivenByOther(_) => Kind::Conflict,
            Self::TooManyGrants { .. } | Self::OwnerFull => Kind::Full,
        }
    }
}

impl From<ShareRefusal> for Refusal {
    fn from(refusal: ShareRefusal) -> Self {
        Self::Share(refusal)
    }
}
