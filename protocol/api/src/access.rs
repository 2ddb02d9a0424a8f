//! HTTP API types for users, tokens and sessions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct User {
    /// User name.
    pub name: String,
    /// `admin` has full access; `user` is limited by bucket ownership and grants.
    pub role: String,
    /// Creation time (RFC 3339).
    pub created: String,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Users {
    /// Users, sorted by name.
    pub users: Vec<User>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateUser {
    /// User name: 1 to 64 letters, digits, `.`, `_` or `-`.
    pub name: String,
    /// Whether the user is an administrator.
    #[serde(default)]
    pub admin: bool,
}

/// Body of `POST tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// User that the token authenticates; defaults to the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Description of the token's purpose.
    #[serde(default)]
    pub label: String,
}

/// A new token. It is shown once; the cluster stores only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Secret {
    /// Id for listing and revoking the token.
    pub id: String,
    /// User that the token authenticates.
    pub user: String,
    /// The secret to send as `Authorization: Bearer TOKEN`.
    pub token: String,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    /// Token id.
    pub id: String,
    /// User that the token authenticates.
    pub user: String,
    /// Description of the token's purpose.
    pub label: String,
    /// Creation time (RFC 3339).
    pub created: String,
}

/// A page of tokens. Response to `GET tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tokens {
    /// The caller's tokens, or all tokens for an administrator.
    pub tokens: Vec<Token>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST session`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateSession {
    /// The API token to sign in with.
    pub token: String,
}

/// Response to `GET session`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    /// The signed-in user; null if there is none.
    pub user: Option<User>,
}
