//! HTTP API types for objects, versions and uploads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One version of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectInfo)]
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
    /// Time at which its content was saved, if a move wrote this version (RFC 3339); otherwise omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<String>,
    /// Whether the object is published to other clusters and as a public link.
    #[serde(default)]
    pub public: bool,
    /// Whether this is the current version.
    #[serde(default)]
    pub current: bool,
    /// Whether this version is a delete marker.
    #[serde(default)]
    pub deleted: bool,
    /// User metadata; omitted if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
    /// Visibility and object lock. The client prints these fields as a group.
    #[serde(flatten)]
    pub status: ObjectStatus,
}

/// The name for [`Object`] in schemas and routes, where utoipa takes `Object` for any JSON object.
pub type ObjectSchema = Object;

/// Who can read a version, in addition to its `public` field, and what prevents its removal. Fields
/// that are false or null are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ObjectStatus {
    /// Whether this is the current version of an object in a published bucket or folder.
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
#[schema(as = ObjectInfoList)]
pub struct Listing {
    /// Objects, sorted by key. They include user metadata if the request has `metadata=true`.
    pub objects: Vec<ObjectSchema>,
    /// Sorted common prefixes (folders), if the request has a delimiter.
    pub prefixes: Vec<String>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A page of objects that cannot be read. Response to `GET unreadable/{bucket}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnreadableList {
    /// Objects, sorted by key.
    pub objects: Vec<ObjectSchema>,
    /// Always empty.
    pub prefixes: Vec<String>,
    /// The CIDs of those that are lost. The others may be on offline machines.
    #[serde(default)]
    pub lost: Vec<String>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

/// A page of versions. Response to `GET versions/{bucket}/{key}` and `GET public-versions/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = VersionInfoList)]
pub struct Versions {
    /// Versions, newest first within a key. Those of one object include delete markers.
    pub versions: Vec<ObjectSchema>,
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
    /// Source version; defaults to the current one. A move fails with 412 unless it is current.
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

/// Body of `POST objects/{bucket}/{key}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectRequest {
    /// The operation.
    #[serde(flatten)]
    pub op: ObjectOp,
    /// Replaces all user metadata. Only for `name` and `set`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<BTreeMap<String, String>>,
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

/// The visibility of a CID. Response to `GET content/{cid}?meta`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ContentInfo {
    /// Root CID.
    pub cid: String,
    /// Whether a published object or pin has this root, so that anyone can download it.
    pub public_cid: bool,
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
