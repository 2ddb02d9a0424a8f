//! The current HTTP API types for buckets. They add fields to released types, which cannot change.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::BucketInfo;

/// Body of `PUT` and `PATCH buckets/{name}`. Omitted fields are unchanged; 0 removes a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BucketUpdate {
    /// User who can write to the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Versions kept per object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_versions: Option<u32>,
    /// Milliseconds for which a native bucket keeps deleted objects; 0 selects the grace period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_deleted_ms: Option<u64>,
    /// Limit on the total size of all versions in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Limit on the number of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_objects: Option<u64>,
    /// Storage class: `replicated`, or `K+M` such as `2+1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
    /// Whether search covers the text inside the bucket's documents. Needs feature level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index_contents: Option<bool>,
}

/// A bucket with all its settings. Response to `GET buckets/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketReport {
    /// Usage, storage class, mode and visibility.
    #[serde(flatten)]
    pub info: BucketInfo,
    /// Whether search covers the text inside its documents. Older peers omit it.
    #[serde(default)]
    pub index_contents: bool,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketReportList {
    /// The buckets that the caller can see, sorted by name.
    pub buckets: Vec<BucketReport>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}
