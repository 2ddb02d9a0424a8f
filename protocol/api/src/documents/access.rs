//! The public access block, and what a policy amounts to.

use protocol_metadata::metadata::policy::PublicAccessBlock;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Guards against making a bucket public. An absent field is false.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct PublicAccessBlockDocument {
    /// Refuse publishing, and new ACLs other than `private`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_public_acls: Option<bool>,
    /// Existing ACLs have no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignore_public_acls: Option<bool>,
    /// Refuse a public policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_public_policy: Option<bool>,
    /// The public statements of the policy have no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restrict_public_buckets: Option<bool>,
}

impl From<PublicAccessBlockDocument> for PublicAccessBlock {
    fn from(document: PublicAccessBlockDocument) -> Self {
        Self {
            block_public_acls: document.block_public_acls.unwrap_or(false),
            ignore_public_acls: document.ignore_public_acls.unwrap_or(false),
            block_public_policy: document.block_public_policy.unwrap_or(false),
            restrict_public_buckets: document.restrict_public_buckets.unwrap_or(false),
        }
    }
}

impl From<PublicAccessBlock> for PublicAccessBlockDocument {
    fn from(block: PublicAccessBlock) -> Self {
        Self {
            block_public_acls: Some(block.block_public_acls),
            ignore_public_acls: Some(block.ignore_public_acls),
            block_public_policy: Some(block.block_public_policy),
            restrict_public_buckets: Some(block.restrict_public_buckets),
        }
    }
}

/// Response to `PUT buckets/{name}/policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicySummary {
    /// Whether the policy allows something to everyone, including anonymous clients.
    pub public: bool,
    /// Whether that includes writing or deleting objects. Omitted if false.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub public_write: bool,
}
