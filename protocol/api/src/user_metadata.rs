//! HTTP API types for user metadata: the name-value pairs that S3 sends as `x-amz-meta-*` headers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

// OpenAPI generation takes a type named `Object` for any JSON object.
use super::{Object as ObjectDocument, ObjectOp};

/// An object version and its user metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectDetails {
    /// Name, content and tags.
    #[serde(flatten)]
    pub object: ObjectDocument,
    /// User metadata; omitted if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// A page of objects. Response to `GET objects/{bucket}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObjectList {
    /// Objects, sorted by key. They include user metadata if the request has `metadata=true`.
    pub objects: Vec<ObjectDetails>,
    /// Sorted common prefixes (folders), if the request has a delimiter.
    pub prefixes: Vec<String>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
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
