//! HTTP API types for encryption at rest.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response to `GET cluster/encryption`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterEncryption {
    /// Whether every member must encrypt its data.
    pub required: bool,
    /// Every member, by name.
    pub members: Vec<MemberEncryption>,
}

/// Whether a member encrypts its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberEncryption {
    /// Peer id.
    pub peer_id: String,
    /// Peer name.
    pub name: String,
    /// Whether it has reported that it encrypts.
    pub encrypts: bool,
}

/// Body of `PUT cluster/encryption`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetEncryption {
    /// Whether every member must encrypt its data.
    pub required: bool,
}
