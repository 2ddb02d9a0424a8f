//! Commands and records for groups of users.

use core::fmt;
use core::str::FromStr;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::refusal::AccountRefusal;
use crate::metadata::access::Access;
use crate::metadata::name::{BucketName, UserName};

/// The name of a group. It follows the rules of a [`UserName`], in a separate namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupName(UserName);

impl GroupName {
    /// Returns the text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for GroupName {
    type Err = AccountRefusal;

    fn from_str(text: &str) -> Result<Self, AccountRefusal> {
        let invalid = |_| AccountRefusal::InvalidGroupName(text.chars().take(80).collect());
        UserName::new(text).map(Self).map_err(invalid)
    }
}

impl fmt::Display for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A set of users who share grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub name: GroupName,
    pub created: WallTime,
    /// The number of members.
    pub members: u64,
}

/// A group's access to a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupGrant {
    pub bucket: BucketName,
    pub group: GroupName,
    /// [`Access::Read`] or [`Access::Write`].
    pub access: Access,
}

/// A command that changes a group. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupOp {
    /// Creates an empty group. For administrators.
    Create { group: GroupName },
    /// Removes a group with its memberships and grants. For administrators.
    Remove { group: GroupName },
    /// Adds a user, unless they are a member already. For administrators.
    AddMember { group: GroupName, user: UserName },
    /// Removes a member. For administrators.
    RemoveMember { group: GroupName, user: UserName },
    /// Adds or replaces a grant. For the bucket's owner.
    Grant(GroupGrant),
    /// Removes a grant. For the bucket's owner.
    Revoke { bucket: BucketName, group: GroupName },
}

impl GroupOp {
    /// Returns the audit log's action and description.
    pub(in crate::metadata) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Create { group } => ("group.create", format!("create group {group}")),
            Self::Remove { group } => ("group.remove", format!("remove group {group}")),
            Self::AddMember { group, user } => {
                ("group.set", format!("add {user} to group {group}"))
            }
            Self::RemoveMember { group, user } => {
                ("group.set", format!("remove {user} from group {group}"))
            }
            Self::Grant(GroupGrant { bucket, group, access }) => {
                ("grant.set", format!("grant group {group} {access} access to bucket {bucket}"))
            }
            Self::Revoke { bucket, group } => {
                ("grant.revoke", format!("revoke the access of group {group} to bucket {bucket}"))
            }
        }
    }
}
