//! HTTP API types for user quotas and usage.

use protocol_metadata::metadata::{Usage, User, UserQuota};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// Response to `GET space/{bucket}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Space {
    /// `free_bytes`, plus the bucket's size if the user may list all of it.
    pub total_bytes: u64,
    /// What the cluster and the quotas that the user may know still allow.
    pub free_bytes: u64,
}

/// A user's limits and usage. Response to `GET users/{name}/quota`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QuotaReport {
    /// User name.
    pub user: String,
    /// Limit on `bytes`; null if there is none.
    pub quota_bytes: Option<u64>,
    /// Limit on `buckets`; null if there is none.
    pub quota_buckets: Option<u64>,
    /// Buckets that the user owns.
    pub buckets: u64,
    /// Sum of the four sizes below.
    pub bytes: u64,
    /// Size of the versions in the user's buckets, except thinned history and restored copies.
    pub object_bytes: u64,
    /// Size of the unfinished S3 multipart uploads in those buckets.
    pub part_bytes: u64,
    /// Size of the user's pins.
    pub pin_bytes: u64,
    /// What the user's multi-request uploads hold beyond the content committed from them.
    pub upload_bytes: u64,
    /// Whether the sizes are incomplete, because the cluster has only just been upgraded.
    pub counting: bool,
    /// Size of the old versions, trash and uploads in buckets with `thin_history`. It is not part
    /// of `bytes`. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_bytes: Option<u64>,
}

impl QuotaReport {
    /// Describes a user's records.
    #[must_use]
    pub fn new(user: &User, quota: UserQuota, usage: Usage, counting: bool) -> Self {
        Self {
            user: user.name.to_string(),
            quota_bytes: quota.bytes,
            quota_buckets: quota.buckets,
            buckets: user.buckets,
            bytes: usage.total(),
            object_bytes: usage.objects,
            part_bytes: usage.parts,
            pin_bytes: usage.pins,
            upload_bytes: usage.uploads,
            counting,
            history_bytes: None,
        }
    }
}

/// Body of `PATCH users/{name}/quota`. An absent field keeps its limit, null removes it, and 0
/// allows nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetQuota {
    /// Limit on the bytes that the user stores.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub quota_bytes: Option<Option<u64>>,
    /// Limit on the buckets that the user owns.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub quota_buckets: Option<Option<u64>>,
}

/// Keeps a null field distinct from an absent one.
pub(crate) fn present<'de, D: Deserializer<'de>>(
    field: D,
) -> Result<Option<Option<u64>>, D::Error> {
    Option::deserialize(field).map(Some)
}
