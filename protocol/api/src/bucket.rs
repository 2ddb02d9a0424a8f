//! HTTP API types for buckets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Conversion;

/// Response header with a [`CreatedBucket`] as JSON, if the request has created one.
pub const CREATED_BUCKET_HEADER: &str = "x-shoal-created-bucket";

/// Response header with the name of the bucket that a request wrote to, if that has the name of the
/// caller's home but is another bucket.
pub const NOT_HOME_HEADER: &str = "x-shoal-not-home";

/// What a person should know about a new bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedBucket {
    /// Bucket name.
    pub name: String,
    /// Milliseconds for which it keeps deleted objects.
    pub trash_period_ms: u64,
    /// Whether it is a home.
    pub is_home: bool,
    /// The user whose home it is, unless that is the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home_of: Option<String>,
    /// Whether it is hidden from unrestricted users, as every home is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// Whether search covers the text inside its documents; null if the cluster cannot do that yet.
    pub index_contents: Option<bool>,
}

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
    /// Limit on the size of the versions that count, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Limit on the number of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_objects: Option<u64>,
    /// Storage class: `replicated`, or `K+M` such as `2+1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
    /// Whether search covers the text inside the bucket's documents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index_contents: Option<bool>,
    /// Whether old versions are thinned, and neither they nor the trash count against quotas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thin_history: Option<bool>,
    /// `true` hides the bucket from unrestricted users, for good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private: Option<bool>,
    /// `true` makes it its owner's home. Its contents are then indexed and its history is thinned,
    /// unless the request says otherwise. Needs an administrator.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub home: bool,
}

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BucketReport)]
pub struct Bucket {
    /// Bucket name.
    pub name: String,
    /// User who can write to the bucket.
    pub owner: String,
    /// Creation time (RFC 3339).
    pub created: String,
    /// Number of objects.
    pub objects: u64,
    /// Number of versions, including delete markers.
    pub versions: u64,
    /// Total size of all versions in bytes, before deduplication.
    pub bytes: u64,
    /// Versions kept per object; null if unlimited.
    pub keep_versions: Option<u32>,
    /// Limit on `counted_bytes`, or else on `bytes`; null if unlimited.
    pub quota_bytes: Option<u64>,
    /// Limit on the number of objects; null if unlimited.
    pub quota_objects: Option<u64>,
    /// `read`, `write`, or `manage` for the owner and administrators.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub access: String,
    /// Whether every object in the bucket is public.
    #[serde(default)]
    pub public: bool,
    /// The published folders, which include later files. Each ends in a slash.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub public_folders: Vec<String>,
    /// Whether the catalog is still being updated after a change of `public` or `public_folders`.
    #[serde(default)]
    pub scanning: bool,
    /// `replicated` or `K+M`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub class: String,
    /// Omitted once every version is in the bucket's class.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,
    /// `native`, `unversioned`, `enabled` or `suspended`.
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
    /// Whether search covers the text inside its documents.
    #[serde(default)]
    pub index_contents: bool,
    /// Whether old versions are thinned, and neither they nor the trash count against quotas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub thin_history: bool,
    /// The part of `bytes` that counts against quotas. Omitted if all of it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted_bytes: Option<u64>,
    /// Whether it is hidden from unrestricted users, as every home is. Omitted if it is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// True for a user's home; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub home: bool,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BucketReportList)]
pub struct Buckets {
    /// The buckets that the caller can see, sorted by name.
    pub buckets: Vec<Bucket>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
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

/// Says why a request must name a folder, or state that it means a whole home.
#[must_use]
pub fn whole_home_refusal(verb: &str, bucket: &str) -> String {
    format!(
        "this would {verb} all of the home {bucket}; name a folder in it, or add --whole-home \
         (`whole_home` in the API)"
    )
}
