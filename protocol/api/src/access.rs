//! HTTP API types for users, tokens and sessions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Account;

/// Response to `GET whoami/key`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserKey {
    /// 64 hexadecimal digits.
    pub key: String,
}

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
    /// The name to show to people, if one is set. It need not be unique.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// `administrator` or `provider` if the account is disabled; otherwise omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled_by: Option<String>,
}

/// Response to `POST users/{name}/disable` and `enable`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserState {
    /// The user after the change.
    pub user: User,
    /// The oldest 1,000 keys that the user issued to others. The user's state does not affect them.
    pub issued_keys: Vec<Token>,
}

/// Body of `PUT users/{name}/display-name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetDisplayName {
    /// One line of at most 128 bytes. An empty one removes the display name.
    pub display_name: String,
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
    /// Whether the user sees only the buckets that they own or were granted. True by default,
    /// except for an administrator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restricted: Option<bool>,
}

/// Body of `PATCH users/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetUser {
    /// Whether the user sees only the buckets that they own or were granted.
    pub restricted: bool,
}

/// Body of `POST tokens` and `POST s3-keys`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    /// Give an administrator's device password or S3 key all their powers.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub admin: bool,
    /// Limit an S3 key to reading and writing the objects of this existing bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// Make a token that can only read `/metrics`. For an administrator.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub metrics: bool,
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
    /// The user who created it; omitted if a peer did, or if it predates feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
    /// True for a device password; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub device: bool,
    /// True for a password login; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub login: bool,
    /// `own-files`, `bucket:NAME`, `metrics`, or `admin` if its maker asked for those powers.
    /// Without a scope, a token has all the rights of its user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Id of the first login or device password whose revocation also ends this token, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_with: Option<String>,
}

/// What was made with a token. Response to `GET tokens/{id}/dependents`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dependents {
    /// The tokens and S3 keys that end with it.
    pub tokens: Vec<Token>,
    /// A description of each ticket, invitation and webhook that ends with it.
    pub others: Vec<String>,
    /// The keys that it made for other users who are not administrators. They stay valid.
    pub staying: Vec<Token>,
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
