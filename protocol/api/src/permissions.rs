//! HTTP API types for restricted users, grants, token expiry and the audit log.
//!
//! Several types here add fields to an older type of the same JSON document. Requests omit new
//! fields that have their default, so that older peers accept them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Bucket, Secret, Token, User};

/// The header of a block request that names the block's object, as percent-encoded `BUCKET/KEY`.
pub const OBJECT_HEADER: &str = "x-shoal-object";

/// The header of a block or part upload that names the bucket for which the content is meant.
pub const BUCKET_HEADER: &str = "x-shoal-bucket";

/// The header that carries an object's version.
pub const VERSION_HEADER: &str = "x-shoal-version";

/// A user and whether they are restricted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserDetails {
    /// Name, role and creation time.
    #[serde(flatten)]
    pub user: User,
    /// Whether the user sees only the buckets that they own or were granted.
    #[serde(default)]
    pub restricted: bool,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserList {
    /// Users, sorted by name.
    pub users: Vec<UserDetails>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// User name: 1 to 64 letters, digits, `.`, `_` or `-`.
    pub name: String,
    /// Whether the user is an administrator.
    #[serde(default)]
    pub admin: bool,
    /// Whether the user sees only the buckets that they own or were granted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub restricted: bool,
}

/// Body of `PATCH users/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetUser {
    /// Whether the user sees only the buckets that they own or were granted.
    pub restricted: bool,
}

/// Response to `GET session`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionDetails {
    /// The signed-in user; null if there is none.
    pub user: Option<UserDetails>,
}

/// Body of `POST tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// User that the token authenticates; defaults to the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Description of the token's purpose.
    #[serde(default)]
    pub label: String,
    /// Lifetime in milliseconds, up to ten years. By default the token does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
}

/// A new token and its expiry. Response to `POST tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecretDetails {
    /// The id, the user and the secret.
    #[serde(flatten)]
    pub secret: Secret,
    /// Expiry time (RFC 3339); null if the token does not expire.
    #[serde(default)]
    pub expires: Option<String>,
}

/// A token and its expiry, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenDetails {
    /// The id, user, label and creation time.
    #[serde(flatten)]
    pub token: Token,
    /// Expiry time (RFC 3339); null if the token does not expire.
    #[serde(default)]
    pub expires: Option<String>,
    /// Whether that time has passed.
    #[serde(default)]
    pub expired: bool,
    /// Access key id, if this is an S3 key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
}

/// A page of tokens. Response to `GET tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenList {
    /// The caller's tokens, or all tokens for an administrator.
    pub tokens: Vec<TokenDetails>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// A bucket and the caller's access to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketDetails {
    /// Settings and usage.
    #[serde(flatten)]
    pub bucket: Bucket,
    /// `read`, `write`, or `manage` for the owner and administrators.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub access: String,
    /// Whether every object in the bucket is public.
    #[serde(default)]
    pub public: bool,
    /// Whether the catalog is still being updated after a change of `public`.
    #[serde(default)]
    pub scanning: bool,
}

/// A page of buckets. Response to `GET buckets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BucketList {
    /// The buckets that the caller can see, sorted by name.
    pub buckets: Vec<BucketDetails>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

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
}

/// Response to `PUT grants/{bucket}/{user}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GrantDetails {
    /// The bucket, the user and the access.
    #[serde(flatten)]
    pub grant: Grant,
    /// Whether the user can read every bucket, with or without a grant.
    #[serde(default)]
    pub unrestricted: bool,
}

/// Response to `GET grants`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grants {
    /// Grants, sorted by bucket and user.
    pub grants: Vec<Grant>,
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
