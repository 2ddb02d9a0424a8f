//! HTTP API types for followed folders.

use protocol_metadata::metadata::follows::StallCause;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Body of `POST follows`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddFollow {
    /// The origin: a friend's local name or a cluster id.
    pub cluster: String,
    /// The origin's folder, as `BUCKET` or `BUCKET/PREFIX`.
    pub from: String,
    /// The local folder, in the same form. Without `adopt`, it must be empty or an earlier copy from
    /// that origin.
    pub to: String,
    /// Limit on the size of the copy and its history in bytes.
    pub max_bytes: u64,
    /// Whether to publish the copy.
    #[serde(default)]
    pub publish: bool,
    /// Whether files in `to` that equal the origin's become copies without being fetched. They stay
    /// private until `POST follows/{id}/approve`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopt: bool,
    /// Whether files that the origin removes or renames go to the trash. Needs feature level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete: bool,
}

/// Body of `PATCH follows/{id}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetFollow {
    /// Limit on the size of the copy and its history in bytes.
    pub max_bytes: u64,
}

/// The state of a followed folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FollowState {
    /// The folder is still published, and the copy matches what the origin last announced.
    UpToDate,
    /// Files are being copied.
    Behind,
    /// The origin rewrote or deleted many files, which wait for `POST follows/{id}/confirm`.
    NeedsConsent,
    /// More files would exceed `max_bytes`.
    OverLimit,
    /// The origin does not respond. The copy is kept.
    OriginSilent,
    /// Something else stops the copy; see `message`.
    Failed,
    /// The copy has not been compared yet.
    #[default]
    #[serde(other)]
    Checking,
}

/// A followed folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FollowInfo {
    pub id: String,
    /// The origin's local name if it is a friend, and otherwise its id.
    pub cluster: String,
    /// The origin's cluster id.
    pub cluster_id: String,
    /// The origin's folder, as `BUCKET/` or `BUCKET/PREFIX/`.
    pub from: String,
    /// The local folder, in the same form.
    pub to: String,
    /// The user with whose rights the copy is written.
    pub user: String,
    /// Whether the copy is published.
    pub publish: bool,
    /// Limit on `used_bytes`.
    pub max_bytes: u64,
    /// Size of the copy and its history in bytes.
    pub used_bytes: u64,
    pub state: FollowState,
    /// The state in a sentence, with what to do.
    pub message: String,
    /// Number of files that match the origin.
    pub files: u64,
    /// Number of files that are still to be copied.
    pub pending: u64,
    /// Number of files that were changed here, and so are not updated.
    pub local_edits: u64,
    /// Number of adopted files that wait for `POST follows/{id}/approve` to be published.
    #[serde(default)]
    pub unapproved: u64,
    /// Whether files that the origin removes or renames go to the trash.
    #[serde(default)]
    pub delete: bool,
    /// Number of files whose deletion waits for `POST follows/{id}/confirm`.
    #[serde(default)]
    pub deletions: u64,
    /// Whether the copy is up to date, and has no other file than the origin's. Always false below
    /// feature level 8.
    #[serde(default)]
    pub equal: bool,
    #[serde(skip)]
    pub diagnosis: FollowDiagnosis,
}

/// What the health check needs to name a remedy for a follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowDiagnosis {
    pub cause: Option<StallCause>,
    /// The size of the files that the limit keeps out.
    pub over_limit_bytes: u64,
    /// The first file that differs from the origin's, as `BUCKET/KEY`.
    pub first_local_edit: Option<String>,
}

/// A friend's report that its copy of one of this cluster's folders is not up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StalledFollower {
    pub friend: String,
    /// The folder in this cluster, as `BUCKET/` or `BUCKET/PREFIX/`.
    pub folder: String,
    pub cause: StallCause,
}

/// Response to `GET follows`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FollowList {
    /// The caller's follows, or all of them for an administrator.
    pub follows: Vec<FollowInfo>,
}
