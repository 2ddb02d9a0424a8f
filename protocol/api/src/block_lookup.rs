//! HTTP API types for finding out which blocks an upload need not send.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST block-lookup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BlockLookup {
    /// Up to 1,024 CIDs.
    pub cids: Vec<String>,
}

/// Response to `POST block-lookup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldBlocks {
    /// The CIDs that the caller can commit without sending them, in the order of the request.
    pub held: Vec<String>,
}
