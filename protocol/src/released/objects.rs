//! The released JSON types for objects, their changes and search results.

use std::collections::BTreeMap;

use protocol_api::{Mark, ObjectStatus, Searched};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

// OpenAPI generation takes a type named `Object` for any JSON object.
use self::Object as ObjectDocument;

/// One version of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Object {
    pub bucket: Option<String>,
    pub key: Option<String>,
    pub cid: Option<String>,
    pub size: u64,
    pub version: Option<String>,
    pub content_type: String,
    pub owner: String,
    pub tags: BTreeMap<String, String>,
    pub modified: String,
    #[serde(default)]
    pub public: bool,
    #[serde(default)]
    pub current: bool,
    #[serde(default)]
    pub deleted: bool,
}

/// An object version and its user metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectDetails {
    #[serde(flatten)]
    pub object: ObjectDocument,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// An object version with its visibility and object lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectInfo {
    #[serde(flatten)]
    pub details: ObjectDetails,
    #[serde(flatten)]
    pub status: ObjectStatus,
}

/// A page of objects. Response to `GET objects/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Listing {
    pub objects: Vec<Object>,
    pub prefixes: Vec<String>,
    pub next: Option<String>,
}

/// A page of objects. Response to `GET objects/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectList {
    pub objects: Vec<ObjectDetails>,
    pub prefixes: Vec<String>,
    pub next: Option<String>,
}

/// A page of objects or pins. Response to `GET objects/{bucket}`, `GET objects` and `GET content`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectInfoList {
    pub objects: Vec<ObjectInfo>,
    pub prefixes: Vec<String>,
    pub next: Option<String>,
}

/// A page of an object's versions. Response to `GET versions/{bucket}/{key}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Versions {
    pub versions: Vec<Object>,
    pub next: Option<String>,
}

/// A page of versions. Response to `GET versions/{bucket}/{key}` and `GET public-versions/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionInfoList {
    pub versions: Vec<ObjectInfo>,
    pub next: Option<String>,
}

/// The changes after a cursor. Response to `GET changes/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeList {
    pub changes: Vec<ObjectChange>,
    pub cursor: String,
    pub more: bool,
}

/// A key that changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectChange {
    pub key: String,
    pub object: Option<ObjectInfo>,
}

/// A page of search results. Response to `GET search`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Found {
    pub hits: Vec<Hit>,
    pub clusters: Vec<Searched>,
    #[serde(default)]
    pub clusters_total: u64,
    pub total: u64,
    pub next: Option<String>,
    pub took_ms: u64,
}

/// A search result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Hit {
    pub cluster: String,
    pub cluster_id: String,
    pub bucket: String,
    pub key: String,
    pub cid: String,
    pub size: u64,
    pub content_type: String,
    pub owner: String,
    pub tags: BTreeMap<String, String>,
    pub modified: String,
    pub score: f64,
    pub age_ms: Option<u64>,
    #[serde(default)]
    pub marks: Vec<Mark>,
}
