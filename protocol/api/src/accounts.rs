//! HTTP API types for passwords, invitations, browser sessions and groups.

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::User;

/// Precedes a group's name wherever a grant names a user. No user name can contain it.
pub const GROUP_PREFIX: char = '@';

/// A password, a token or the secret of an invitation. `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecretText(pub String);

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText(..)")
    }
}

/// Body of `POST session`: either a token, or a user and a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// The API token to sign in with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<SecretText>,
    /// User name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// That user's password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<SecretText>,
}

/// Body of `POST login`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// User name.
    pub user: String,
    /// That user's password.
    pub password: SecretText,
    /// Description of the new token's purpose.
    #[serde(default)]
    pub label: String,
    /// Its lifetime in milliseconds. By default it does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
}

/// A user, how they sign in, and their groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Account {
    /// Name, role, creation time and restriction.
    #[serde(flatten)]
    pub user: User,
    /// When the password was set (RFC 3339); null if the user has none.
    #[serde(default)]
    pub password_changed: Option<String>,
    /// When the open invitation expires (RFC 3339); null if there is none.
    #[serde(default)]
    pub invitation_expires: Option<String>,
    /// The groups that the user is a member of.
    #[serde(default)]
    pub groups: Vec<String>,
}

/// Body of `PUT users/{name}/password`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPassword {
    /// The new password: at least 8 characters and at most 1,024 bytes.
    pub password: SecretText,
    /// The password that it replaces. Only administrators can omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_password: Option<SecretText>,
}

/// Body of `POST users/{name}/invitation`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewInvitation {
    /// Lifetime in milliseconds, up to 30 days. The default is 7 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
}

/// An open invitation. Response to `POST invitation/check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invitation {
    /// The user whose password it sets.
    pub user: String,
    /// Expiry time (RFC 3339).
    pub expires: String,
}

/// A new invitation. It is shown once; the cluster stores only the hash of its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InvitationLink {
    /// The user and the expiry time.
    #[serde(flatten)]
    pub invitation: Invitation,
    /// The secret.
    pub secret: SecretText,
    /// The link, without the address of a peer. The secret is in its fragment.
    pub path: SecretText,
    /// True if the user has a password, which the link replaces; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_reset: bool,
}

/// Body of `POST invitation/check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckInvitation {
    /// The secret from the link.
    pub secret: SecretText,
}

/// Body of `POST invitation/accept`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AcceptInvitation {
    /// The secret from the link.
    pub secret: SecretText,
    /// The new password.
    pub password: SecretText,
}

/// A signed-in browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SignedInBrowser)]
pub struct BrowserSession {
    /// Id for revoking the session.
    pub id: String,
    /// The signed-in user.
    pub user: String,
    /// Id of the token that opened it; null if a password or single sign-on did.
    pub token: Option<String>,
    /// Time of the sign-in (RFC 3339).
    pub created: String,
    /// Expiry time (RFC 3339).
    pub expires: String,
    /// The client's address at that time.
    pub address: Option<String>,
    /// A description of the browser, such as `Firefox on Linux`.
    pub client: String,
    /// Whether this request used the session.
    pub current: bool,
    /// True if the provider opened it, instead of a token or a password. Otherwise it is omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub oidc: bool,
}

/// A page of sessions. Response to `GET sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SignedInBrowsers)]
pub struct BrowserSessions {
    /// Sessions that have not expired, oldest first.
    pub sessions: Vec<BrowserSession>,
    /// Value of `after` for the next page; null on the last page.
    #[serde(default)]
    pub next: Option<String>,
}

/// Body of `POST groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroup {
    /// Group name: 1 to 64 letters, digits, `.`, `_` or `-`.
    pub name: String,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Group {
    /// Group name.
    pub name: String,
    /// Creation time (RFC 3339).
    pub created: String,
    /// Number of members.
    pub member_count: u64,
    /// User names, sorted. A list of groups omits them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    /// Display names of these users, by user name. Omitted if none has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub display_names: BTreeMap<String, String>,
}

/// Response to `GET groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Groups {
    /// All groups, sorted by name.
    pub groups: Vec<Group>,
}
