//! HTTP API types that describe objects and buckets with their visibility and retention settings.
//! Each adds fields to an older type of the same JSON document.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{BucketDetails, Conversion, ObjectDetails};

/// An object version with its visibility and object lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectInfo {
    /// Name, content, tags and user metadata.
    #[serde(flatten)]
    pub details: ObjectDetails,
    /// Visibility and object lock.
    #[serde(flatten)]
    pub status: ObjectStatus,
}

/// Who can read a version, in addition to its `public` field, and what prevents its removal. Fields
/// that are false or null are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ObjectStatus {
    /// Whether this is the current version of an object in a published bucket.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub public_bucket: bool,
    /// Whether anonymous S3 requests can download this version (the `public-read` ACL).
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub public_read: bool,
    /// Whether the bucket's policy lets anonymous S3 requests download this version, perhaps only
    /// under its conditions.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub public_policy: bool,
    /// Whether the content is encrypted with a customer key (SSE-C). Only S3 can then read it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub customer_key: bool,
    /// Whether anyone can download the content by its CID, because this or another object or pin
    /// with the same content is published.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub public_cid: bool,
    /// The retention period, which may have ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionInfo>,
    /// Whether a legal hold prevents the version's removal.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub legal_hold: bool,
}

/// A period during which a version cannot be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetentionInfo {
    /// `governance`, which the bucket's owner can lift, or `compliance`.
    pub mode: String,
    /// End of the period (RFC 3339).
    pub until: String,
}

/// A page of objects or pins. Response to `GET objects/{bucket}`, `GET objects` and `GET content`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectInfoList {
    /// Objects, sorted by key. They include user metadata if the request has `metadata=true`.
    pub objects: Vec<ObjectInfo>,
    /// Sorted common prefixes (folders), if the request has a delimiter.
    pub prefixes: Vec<String>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A page of versions. Response to `GET versions/{bucket}/{key}` and `GET public-versions/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionInfoList {
    /// Versions, newest first within a key. Those of one object include delete markers.
    pub versions: Vec<ObjectInfo>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// The visibility of a CID. Response to `GET content/{cid}?meta`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ContentInfo {
    /// Root CID.
    pub cid: String,
    /// Whether a published object or pin has this root, so that anyone can download it.
    pub public_cid: bool,
}

/// A bucket with its storage class, mode, ACL, object lock and lifecycle rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketInfo {
    /// Settings, usage and the caller's access.
    #[serde(flatten)]
    pub details: BucketDetails,
    /// `replicated` or `K+M`. Older peers omit it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub class: String,
    /// Omitted once every version is in the bucket's class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,
    /// `native`, `unversioned`, `enabled` or `suspended`. Older peers omit it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub versioning: String,
    /// The bucket's own period for deleted objects in milliseconds. Omitted if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_deleted_ms: Option<u64>,
    /// That period, or else the cluster's grace period. Omitted unless the bucket is native.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trash_period_ms: Option<u64>,
    /// Whether anonymous S3 requests can list the bucket (the `public-read` ACL).
    #[serde(default)]
    pub public_read: bool,
    /// Whether the bucket has a policy.
    #[serde(default)]
    pub policy: bool,
    /// Whether its policy or ACL gives anonymous clients or all users access beyond `public_read`.
    #[serde(default)]
    pub public_access: bool,
    /// Whether it has website settings.
    #[serde(default)]
    pub website: bool,
    /// Whether versions can have a retention period or a legal hold.
    #[serde(default)]
    pub object_lock: bool,
    /// The retention of new versions; null if there is none.
    #[serde(default)]
    pub default_retention: Option<DefaultRetentionInfo>,
    /// Number of enabled lifecycle rules.
    #[serde(default)]
    pub active_lifecycle_rules: u64,
    /// All lifecycle rules. Omitted if there are none, and in `GET buckets`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lifecycle: Vec<LifecycleRuleInfo>,
}

/// The retention period that new versions get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DefaultRetentionInfo {
    /// `governance` or `compliance`.
    pub mode: String,
    /// Length of the period in days.
    pub days: u64,
}

/// A lifecycle rule in words. `GET buckets/{name}/lifecycle` returns its exact form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LifecycleRuleInfo {
    /// The rule's name.
    pub id: String,
    /// Whether the rule is in force.
    pub enabled: bool,
    /// The objects that the rule applies to.
    pub scope: String,
    /// What it does to them.
    pub actions: Vec<String>,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketInfoList {
    /// The buckets that the caller can see, sorted by name.
    pub buckets: Vec<BucketInfo>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}
