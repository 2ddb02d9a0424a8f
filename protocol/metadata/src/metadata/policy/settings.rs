//! The row that holds a bucket's policy, public access block, ownership and ACL.

use serde::{Deserialize, Serialize};

use super::statement::Policy;
use crate::metadata::name::BucketName;
use crate::metadata::s3::keys::Section;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// A canned ACL. ACLs open only the S3 API and websites. Variants are only appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Acl {
    #[default]
    Private,
    /// Every user may list the bucket, or read the object.
    AuthenticatedRead,
    /// Every user and every anonymous client may list the bucket, or read the object.
    PublicRead,
    /// Anyone may also write and delete the bucket's objects.
    PublicReadWrite,
}

impl Acl {
    /// Returns its name in S3.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Private => "private",
            Self::AuthenticatedRead => "authenticated-read",
            Self::PublicRead => "public-read",
            Self::PublicReadWrite => "public-read-write",
        }
    }

    /// Returns whether it lets a user, or else an anonymous client, read.
    #[must_use]
    pub const fn lets_read(self, is_user: bool) -> bool {
        match self {
            Self::Private => false,
            Self::AuthenticatedRead => is_user,
            Self::PublicRead | Self::PublicReadWrite => true,
        }
    }
}

/// Guards against making a bucket's content public.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicAccessBlock {
    /// Refuses new ACLs other than `private`, and publishing.
    pub block_public_acls: bool,
    /// Existing ACLs have no effect, and publishing is refused.
    pub ignore_public_acls: bool,
    /// Refuses a public policy.
    pub block_public_policy: bool,
    /// The public statements of the policy have no effect.
    pub restrict_public_buckets: bool,
}

/// S3's object ownership. A bucket's owner always controls its objects, so only the first variant
/// changes anything. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ownership {
    /// ACLs are refused and have no effect.
    BucketOwnerEnforced,
    BucketOwnerPreferred,
    ObjectWriter,
}

impl Ownership {
    /// Every setting.
    pub const ALL: [Self; 3] =
        [Self::BucketOwnerEnforced, Self::BucketOwnerPreferred, Self::ObjectWriter];

    /// Returns its name in S3.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::BucketOwnerEnforced => "BucketOwnerEnforced",
            Self::BucketOwnerPreferred => "BucketOwnerPreferred",
            Self::ObjectWriter => "ObjectWriter",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct StoredPolicy {
    pub(in crate::metadata) policy: Policy,
    /// The log index that set the policy. A user created later is not the user of that name in the policy.
    pub(in crate::metadata) index: u64,
}

/// What the permission check reads besides roles and grants. A bucket without this row has the
/// defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessSettings {
    pub(in crate::metadata) policy: Option<StoredPolicy>,
    pub block: Option<PublicAccessBlock>,
    pub ownership: Option<Ownership>,
    /// An ACL that `BucketConfig::public_read` cannot express.
    pub(in crate::metadata) acl: Option<Acl>,
}

impl AccessSettings {
    #[must_use]
    pub fn policy(&self) -> Option<&Policy> {
        self.policy.as_ref().map(|stored| &stored.policy)
    }

    /// Returns the bucket's ACL, given `BucketConfig::public_read`.
    #[must_use]
    pub fn acl(&self, public_read: bool) -> Acl {
        self.acl.unwrap_or(if public_read { Acl::PublicRead } else { Acl::Private })
    }

    /// Returns whether ACLs have an effect.
    #[must_use]
    pub fn honours_acls(&self) -> bool {
        !self.block.is_some_and(|block| block.ignore_public_acls)
            && self.ownership != Some(Ownership::BucketOwnerEnforced)
    }

    /// Returns whether the public statements of a policy have an effect.
    pub(super) fn honours_public_statements(&self) -> bool {
        !self.block.is_some_and(|block| block.restrict_public_buckets)
    }

    /// Returns whether the policy has a public statement that is in effect.
    #[must_use]
    pub fn has_public_policy(&self) -> bool {
        self.honours_public_statements() && self.policy().is_some_and(Policy::is_public)
    }
}

/// Returns a bucket's access settings. Cost: one read.
pub fn access_settings(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<AccessSettings, SourceError> {
    Ok(table::get(source, &Section::Access.of(bucket))?.unwrap_or_default())
}

/// Returns a bucket's policy as it was submitted.
pub fn document(source: &dyn Source, bucket: &BucketName) -> Result<Option<String>, SourceError> {
    Ok(table::get(source, &Section::PolicyDocument.of(bucket))?)
}
