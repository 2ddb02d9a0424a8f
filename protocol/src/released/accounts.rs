//! The released JSON types for users, groups, grants, tokens and sessions.

use protocol_api::GrantAccess;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct User {
    pub name: String,
    pub role: String,
    pub created: String,
}

/// A user and whether they are restricted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserDetails {
    #[serde(flatten)]
    pub user: User,
    #[serde(default)]
    pub restricted: bool,
}

/// A user, how they sign in, and their groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Account {
    #[serde(flatten)]
    pub details: UserDetails,
    #[serde(default)]
    pub password_changed: Option<String>,
    #[serde(default)]
    pub invitation_expires: Option<String>,
    #[serde(default)]
    pub groups: Vec<String>,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Users {
    pub users: Vec<User>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserList {
    pub users: Vec<UserDetails>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A page of users. Response to `GET users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccountList {
    pub users: Vec<Account>,
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateUser {
    pub name: String,
    #[serde(default)]
    pub admin: bool,
}

/// Body of `POST tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default)]
    pub label: String,
}

/// A new token. It is shown once; the cluster stores only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Secret {
    pub id: String,
    pub user: String,
    pub token: String,
}

/// A new token and its expiry. Response to `POST tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecretDetails {
    #[serde(flatten)]
    pub secret: Secret,
    #[serde(default)]
    pub expires: Option<String>,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    pub id: String,
    pub user: String,
    pub label: String,
    pub created: String,
}

/// A token and its expiry, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenDetails {
    #[serde(flatten)]
    pub token: Token,
    #[serde(default)]
    pub expires: Option<String>,
    #[serde(default)]
    pub expired: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
}

/// A page of tokens. Response to `GET tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tokens {
    pub tokens: Vec<Token>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A page of tokens. Response to `GET tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TokenList {
    pub tokens: Vec<TokenDetails>,
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST session`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateSession {
    pub token: String,
}

/// Response to `GET session`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    pub user: Option<User>,
}

/// Response to `GET session`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionDetails {
    pub user: Option<UserDetails>,
}

/// A signed-in browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BrowserSession {
    pub id: String,
    pub user: String,
    pub token: Option<String>,
    pub created: String,
    pub expires: String,
    pub address: Option<String>,
    pub client: String,
    pub current: bool,
}

/// A page of sessions. Response to `GET sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BrowserSessions {
    pub sessions: Vec<BrowserSession>,
    #[serde(default)]
    pub next: Option<String>,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Group {
    pub name: String,
    pub created: String,
    pub member_count: u64,
}

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GroupDetails {
    #[serde(flatten)]
    pub group: Group,
    pub members: Vec<String>,
}

/// Response to `GET groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Groups {
    pub groups: Vec<Group>,
}

/// The access of a user or a group to a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grant {
    pub bucket: String,
    pub user: String,
    pub access: GrantAccess,
}

/// Response to `PUT grants/{bucket}/{user}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GrantDetails {
    #[serde(flatten)]
    pub grant: Grant,
    #[serde(default)]
    pub unrestricted: bool,
}

/// Response to `GET grants`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grants {
    pub grants: Vec<Grant>,
}
