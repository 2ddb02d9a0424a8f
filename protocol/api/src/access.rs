//! HTTP API types for users, tokens and sessions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Account;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = UserDetails)]
pub struct User {
    /// User name.
    pub name: String,
    /// `admin` has full access; `user` is limited by bucket ownership and grants.
    pub role: String,
    /// Creation time (RFC 3339).
    pub created: String,
    /// Whether the user sees only the buckets that they own or were granted.
    #[serde(default)]
    pub restricted: bool,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AccountList)]
pub struct Users {
    /// Users, sorted by name.
    pub users: Vec<Account>,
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

/// A new token. It is shown once; the cluster stores only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SecretDetails)]
pub struct Secret {
    /// Id for listing and revoking the token.
    pub id: String,
    /// User that the token authenticates.
    pub user: String,
    /// The secret to send as `Authorization: Bearer TOKEN`.
    pub token: String,
    /// Expiry time (RFC 3339); null if the token does not expire.
    #[serde(default)]
    pub expires: Option<String>,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = TokenDetails)]
pub struct Token {
    /// Token id.
    pub id: String,
    /// User that the token authenticates.
    pub user: String,
    /// Description of the token's purpose.
    pub label: String,
    /// Creation time (RFC 3339).
    pub created: String,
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
#[schema(as = TokenList)]
pub struct Tokens {
    /// The caller's tokens, or all tokens for an administrator.
    pub tokens: Vec<Token>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// Response to `GET session`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SessionDetails)]
pub struct Session {
    /// The signed-in user; null if there is none.
    pub user: Option<User>,
}
