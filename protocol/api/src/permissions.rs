//! HTTP API types for grants and the audit log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The header of a block request that names the block's object, as percent-encoded `BUCKET/KEY`.
pub const OBJECT_HEADER: &str = "x-shoal-object";

/// The header of a block or part upload that names the bucket for which the content is meant.
pub const BUCKET_HEADER: &str = "x-shoal-bucket";

/// The header that marks a change to an object as coming from a mounted folder, where it may be a step of an editor's save.
pub const MOUNT_HEADER: &str = "x-shoal-mount";

/// The header that carries an object's version.
pub const VERSION_HEADER: &str = "x-shoal-version";

/// The access that a grant gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum GrantAccess {
    /// Read, list and search.
    Read,
    /// Also create, change, publish and delete objects.
    Write,
}

/// Body of `PUT grants/{bucket}/{user}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetGrant {
    /// The access to give. It replaces an earlier grant.
    pub access: GrantAccess,
}

/// The access of a user or a group to a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grant {
    /// Bucket name.
    pub bucket: String,
    /// User name, or `@` and a group name.
    pub user: String,
    /// The access that the user has.
    pub access: GrantAccess,
    /// Whether the user can read every bucket, with or without a grant. Only `PUT` returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrestricted: Option<bool>,
}

/// Response to `GET grants`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grants {
    /// Grants, sorted by bucket and user.
    pub grants: Vec<Grant>,
    /// Display names of these users, by user name. Omitted if none has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}

/// One administrative action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditRecord {
    /// Position in the cluster's history; later actions have higher ids.
    pub id: String,
    /// Time of the action (RFC 3339).
    pub time: String,
    /// The user who acted; null for a peer.
    pub user: Option<String>,
    /// Id of the token that was used.
    pub token: Option<String>,
    /// Kind of action, such as `user.create` or `grant.revoke`.
    pub action: String,
    /// Description of the action.
    pub detail: String,
}

/// A page of the audit log. Response to `GET audit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditLog {
    /// Actions, newest first.
    pub entries: Vec<AuditRecord>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}
