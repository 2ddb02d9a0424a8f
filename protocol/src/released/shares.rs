//! The released JSON types for share links.

use core::fmt;

use protocol_api::{DropLimits, DropUsage};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST shares`. `Debug` hides the password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateShare {
    pub bucket: String,
    pub key: String,
    #[serde(default)]
    pub label: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<DropLimits>,
}

impl fmt::Debug for CreateShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("CreateShare");
        fields.field("bucket", &self.bucket).field("key", &self.key).finish_non_exhaustive()
    }
}

/// A share link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShareInfo {
    pub id: String,
    pub kind: String,
    pub bucket: String,
    pub key: String,
    pub path: Option<String>,
    pub creator: String,
    pub label: String,
    pub created: String,
    pub expires: Option<String>,
    pub password: bool,
    pub state: String,
    pub upload: Option<DropUsage>,
}

/// Response to `GET shares`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShareList {
    pub shares: Vec<ShareInfo>,
    pub next: Option<String>,
}
