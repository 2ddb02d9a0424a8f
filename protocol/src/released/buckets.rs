//! The released JSON types for buckets.

use protocol_api::{Conversion, DefaultRetentionInfo, LifecycleRuleInfo};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Bucket {
    pub name: String,
    pub owner: String,
    pub created: String,
    pub objects: u64,
    pub versions: u64,
    pub bytes: u64,
    pub keep_versions: Option<u32>,
    pub quota_bytes: Option<u64>,
    pub quota_objects: Option<u64>,
}

/// A bucket and the caller's access to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketDetails {
    #[serde(flatten)]
    pub bucket: Bucket,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub access: String,
    #[serde(default)]
    pub public: bool,
    #[serde(default)]
    pub scanning: bool,
}

/// A bucket with its storage class, mode, ACL, object lock and lifecycle rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketInfo {
    #[serde(flatten)]
    pub details: BucketDetails,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub class: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub versioning: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_deleted_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trash_period_ms: Option<u64>,
    #[serde(default)]
    pub public_read: bool,
    #[serde(default)]
    pub policy: bool,
    #[serde(default)]
    pub public_access: bool,
    #[serde(default)]
    pub website: bool,
    #[serde(default)]
    pub object_lock: bool,
    #[serde(default)]
    pub default_retention: Option<DefaultRetentionInfo>,
    #[serde(default)]
    pub active_lifecycle_rules: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lifecycle: Vec<LifecycleRuleInfo>,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Buckets {
    pub buckets: Vec<Bucket>,
    pub next: Option<String>,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketList {
    pub buckets: Vec<BucketDetails>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketInfoList {
    pub buckets: Vec<BucketInfo>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A [`BucketRequest`] without a class. Omitted fields are unchanged; 0 removes a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBucket {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_versions: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_objects: Option<u64>,
}

/// Body of `PUT` and `PATCH buckets/{name}`, without `index_contents`. Omitted fields are unchanged;
/// 0 removes a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BucketRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_versions: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_deleted_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_objects: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
}
