//! HTTP API types for objects, versions, buckets and uploads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One version of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Object {
    /// Bucket; null for unnamed content.
    pub bucket: Option<String>,
    /// Key; null for unnamed content.
    pub key: Option<String>,
    /// Root CID; null for a delete marker.
    pub cid: Option<String>,
    /// Content size in bytes.
    pub size: u64,
    /// Version, an increasing decimal number; null for unnamed content.
    pub version: Option<String>,
    /// Media type.
    pub content_type: String,
    /// User who wrote this version.
    pub owner: String,
    /// Searchable name-value pairs.
    pub tags: BTreeMap<String, String>,
    /// Time at which this version was written (RFC 3339).
    pub modified: String,
    /// Whether the object is published to other clusters and as a public link.
    #[serde(default)]
    pub public: bool,
    /// Whether this is the current version.
    #[serde(default)]
    pub current: bool,
    /// Whether this version is a delete marker.
    #[serde(default)]
    pub deleted: bool,
}

/// A page of objects. Response to `GET objects/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Listing {
    /// Objects, sorted by key.
    pub objects: Vec<Object>,
    /// Sorted common prefixes (folders), if the request has a delimiter.
    pub prefixes: Vec<String>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A page of an object's versions. Response to `GET versions/{bucket}/{key}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Versions {
    /// Versions, newest first, including delete markers.
    pub versions: Vec<Object>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// The source of a copy or move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Source {
    /// Source bucket.
    pub bucket: String,
    /// Source key.
    pub key: String,
    /// Source version; defaults to the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// A metadata operation. Body of `POST objects/{bucket}/{key}`. Preconditions (`If-Match`,
/// `If-None-Match`) apply to the object in the path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
pub enum ObjectOp {
    /// Copies another object to this key.
    Copy {
        /// Source object.
        from: Source,
        /// New tags; defaults to the source's tags.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tags: Option<BTreeMap<String, String>>,
        /// New media type; defaults to the source's type.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        content_type: Option<String>,
    },
    /// Atomically moves another object to this key.
    Move {
        /// Source object, without a version.
        from: Source,
    },
    /// Restores an earlier version as a new version.
    Restore {
        /// Version to restore.
        version: String,
    },
    /// Creates the object from content that was already uploaded.
    Name {
        /// Root CID.
        cid: String,
        /// Id of the upload that holds the content.
        upload: String,
        /// Content size in bytes.
        size: u64,
        /// Tags.
        #[serde(default)]
        tags: BTreeMap<String, String>,
        /// Media type.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        content_type: Option<String>,
        /// Whether the object is published to other clusters and as a public link.
        #[serde(default)]
        public: bool,
    },
    /// Updates the object's metadata. Omitted fields are unchanged.
    Set {
        /// Replaces all tags.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tags: Option<BTreeMap<String, String>>,
        /// Media type.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        content_type: Option<String>,
        /// Whether the object is published to other clusters and as a public link.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        public: Option<bool>,
    },
}

/// Response to `DELETE objects/{bucket}/{key}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Deleted {
    /// Bucket.
    pub bucket: String,
    /// Key.
    pub key: String,
    /// Version of the delete marker, or the removed version; null if the object did not exist.
    pub version: Option<String>,
    /// Whether anything was deleted.
    pub existed: bool,
}

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    /// Limit on the total size of all versions in bytes; null if unlimited.
    pub quota_bytes: Option<u64>,
    /// Limit on the number of objects; null if unlimited.
    pub quota_objects: Option<u64>,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Buckets {
    /// Buckets, sorted by name.
    pub buckets: Vec<Bucket>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A [`super::BucketRequest`] without a class. Omitted fields are unchanged; 0 removes a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBucket {
    /// User who can write to the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Versions kept per object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_versions: Option<u32>,
    /// Limit on the total size of all versions in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Limit on the number of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_objects: Option<u64>,
}

/// Body of `PATCH content/{cid}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetContent {
    /// Whether other clusters can read the content by its CID.
    pub public: bool,
}

/// A multi-request upload. Response to `POST uploads`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UploadBegun {
    /// Upload id to pass with each request.
    pub upload: String,
    /// Idle time after which the upload expires, in milliseconds.
    pub expires_in_ms: u64,
}
