//! HTTP API types for freezing a folder as a tree.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::FolderName;

/// Body of `POST freeze`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FreezeRequest {
    pub folder: FolderName,
    /// The tree's name, as `BUCKET/KEY`. It must be new. Without one, the tree is pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// A frozen folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Frozen {
    /// The tree's root CID.
    pub cid: String,
    /// Files and symlinks in it.
    pub files: u64,
    /// Total size of its blocks in bytes, including duplicates.
    pub dag_bytes: u64,
}
