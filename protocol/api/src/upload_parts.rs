//! HTTP API types for resumable uploads.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST uploads/{id}/join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinParts {
    /// The file's parts, in order.
    pub parts: Vec<UploadedPart>,
}

/// A part of a file, as `POST content` returned it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UploadedPart {
    /// Root CID.
    pub cid: String,
    /// Size in bytes.
    pub size: u64,
}
