//! Commands and records for restricted users, grants and token expiry. They need feature level 2.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::{BucketName, Label, UserName};

/// What a user may do in a bucket. Each variant includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    /// Read, list and search its objects and their versions.
    Read,
    /// Create, change, publish and delete its objects, and take its locks.
    Write,
    /// Change its settings and grants, and remove it. It cannot be granted.
    Manage,
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Manage => "manage",
        })
    }
}

/// One user's access to a bucket of another user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The bucket.
    pub bucket: BucketName,
    /// The user who has the access.
    pub user: UserName,
    /// [`Access::Read`] or [`Access::Write`].
    pub access: Access,
}

/// What level 2 adds to a user. A user without this record has the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) restricted: bool,
    /// The log index that created the user. Older pins and objects under the name belong to a
    /// removed user. `None` for a user created at level 1, who owns everything under the name.
    pub(super) since: Option<u64>,
}

/// A command that changes who may do what. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessOp {
    /// Creates a user who sees only owned and granted buckets. For administrators.
    CreateRestrictedUser {
        /// The user's name.
        name: UserName,
    },
    /// Restricts a user or lifts the restriction. For administrators.
    SetRestricted {
        /// The user, who must not be an administrator.
        name: UserName,
        /// Whether the user is restricted from now on.
        restricted: bool,
    },
    /// Adds or replaces a grant. For the bucket's owner.
    Grant(Grant),
    /// Removes a grant. For the bucket's owner.
    Revoke {
        /// The bucket.
        bucket: BucketName,
        /// The user who loses access.
        user: UserName,
    },
    /// Like [`super::Op::CreateToken`], for a token that expires.
    CreateExpiringToken {
        /// The user that the token authenticates.
        user: UserName,
        /// SHA-256 of the secret.
        hash: [u8; 32],
        /// The token's purpose.
        label: Label,
        /// Its lifetime in milliseconds, counted from the command's time.
        ttl_ms: u64,
    },
    /// Makes a whole bucket public, or private again. For the bucket's owner.
    SetBucketPublic {
        /// The bucket.
        bucket: BucketName,
        /// Whether it is public from now on.
        public: bool,
    },
}
