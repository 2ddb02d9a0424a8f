//! HTTP API types for single sign-on.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SecretText;

/// What the sign-in page offers. Response to `GET oidc`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcOffer {
    /// The provider's name; null without a provider.
    pub label: Option<String>,
    /// The cluster's URL, on whose host a sign-in must start; null without a provider.
    pub url: Option<String>,
}

/// Body of `POST oidc/start`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartOidc {
    /// Whether to link the user of this browser's session to their account at the provider.
    #[serde(default)]
    pub link: bool,
}

/// Response to `POST oidc/start`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcRedirect {
    /// The provider's page, which the browser opens next.
    pub url: String,
    /// The same page with the scope `groups` added, for a sign-in that fails for lack of groups.
    pub retry_url: Option<String>,
}

/// Body of `POST oidc/finish`: the parameters with which the provider sent the browser back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishOidc {
    /// The authorization code.
    pub code: SecretText,
    /// The value that ties the code to this browser.
    pub state: String,
    /// Whether the browser has an unused `retry_url`. Missing groups then do not count as a refusal.
    #[serde(default)]
    pub can_retry: bool,
}

/// Makes the members of a group at the provider members of a group in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OidcGroupMapping {
    /// A value of the groups claim.
    pub provider_group: String,
    /// An existing group in the cluster.
    pub group: String,
}

/// Body of `PATCH oidc/provider`. An omitted field keeps its value or its default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetOidcProvider {
    /// The issuer's URL. A new provider needs it.
    pub issuer: Option<String>,
    /// The cluster's client ID at the provider. A new provider needs it.
    pub client_id: Option<String>,
    /// The client secret, or an empty text for a public client. A new issuer needs it.
    pub client_secret: Option<SecretText>,
    /// The provider's name on the sign-in button.
    pub label: Option<String>,
    /// The scopes to request, separated by spaces. The default is `openid profile email`.
    pub scopes: Option<String>,
    /// Whether to add `groups` and `offline_access` to the scopes, if the provider now advertises them.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub discover_scopes: bool,
    /// Whether a sign-in sends `prompt=consent`. If omitted, it is turned on
    /// or off together with the scope `offline_access`, except for Microsoft Entra.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask_consent: Option<bool>,
    /// The claim that names a new user. The default is `preferred_username`.
    pub name_claim: Option<String>,
    /// The claim that lists a person's groups; dots select a nested one. The default is `groups`.
    pub groups_claim: Option<String>,
    /// All group mappings.
    pub mappings: Option<Vec<OidcGroupMapping>>,
    /// The provider's group whose members may sign in, or an empty text to admit everyone.
    pub required_group: Option<String>,
    /// How long credentials work after a sign-in or renewal, in milliseconds. The default is 30 days.
    pub lifetime_ms: Option<u64>,
    /// The PEM certificates to trust, or an empty text for the system's.
    pub ca_cert: Option<String>,
    /// The byte quota of each new user, or null for none.
    #[serde(
        default,
        deserialize_with = "crate::quota::present",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub default_quota_bytes: Option<Option<u64>>,
}

/// The provider's settings, without the client secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcProviderInfo {
    /// The issuer's URL.
    pub issuer: String,
    /// The cluster's client ID at the provider.
    pub client_id: String,
    /// False for a public client.
    pub has_client_secret: bool,
    /// The provider's name on the sign-in button.
    pub label: String,
    /// The requested scopes, separated by spaces.
    pub scopes: String,
    /// Whether a sign-in sends `prompt=consent`.
    #[serde(default)]
    pub ask_consent: bool,
    /// The claim that names a new user.
    pub name_claim: String,
    /// The claim that lists a person's groups.
    pub groups_claim: String,
    /// The group mappings, sorted.
    pub mappings: Vec<OidcGroupMapping>,
    /// The provider's group whose members may sign in; null if everyone may.
    pub required_group: Option<String>,
    /// How long credentials work after a sign-in or renewal, in milliseconds.
    pub lifetime_ms: u64,
    /// The trusted PEM certificates; null for the system's.
    pub ca_cert: Option<String>,
    /// The byte quota of each new user; null for none.
    pub default_quota_bytes: Option<u64>,
}

/// Response to `GET oidc/provider`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcSettings {
    /// Null if single sign-on is not set up.
    pub provider: Option<OidcProviderInfo>,
    /// The address to register at the provider; null until the cluster has a URL.
    pub redirect_uri: Option<String>,
    /// The last person who lacked the required group.
    pub last_refusal: Option<OidcRefusal>,
    /// The users who are linked to another issuer than the current one, by issuer.
    #[serde(default)]
    pub earlier_issuers: BTreeMap<String, Vec<String>>,
    /// Why some accounts do not follow the provider.
    #[serde(default)]
    pub warnings: Vec<OidcWarning>,
}

/// A person who lacked the required group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcRefusal {
    /// When they were refused (RFC 3339).
    pub time: String,
    /// Their name, and the groups or claims that the provider sent.
    pub detail: String,
}

/// The subject of the warning about the users whom the provider has disabled.
pub const DISABLED_SUBJECT: &str = "disabled";

/// A problem with single sign-on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcWarning {
    /// The kind of problem, which stays the same while it lasts.
    #[serde(default)]
    pub subject: String,
    /// The users whom it concerns, each with the ids of up to ten of their live links.
    #[serde(default)]
    pub accounts: BTreeMap<String, Vec<String>>,
    /// What is wrong, and for whom.
    pub message: String,
    /// What an administrator can do.
    pub remedy: String,
}

/// Body of `PUT users/{name}/oidc`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RelinkOidc {
    /// The duplicate user whose identity to take. Without it, the subject stays the same.
    pub from: Option<String>,
}

/// A user's account at a provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcIdentity {
    /// The issuer's URL.
    pub issuer: String,
    /// The issuer's identifier for the person.
    pub subject: String,
    /// Whether the issuer is the cluster's current provider.
    pub current: bool,
    /// When the user's credentials stop working without a sign-in or renewal (RFC 3339).
    pub expires: String,
    /// Whether the cluster has a refresh token with which it renews the account.
    #[serde(default)]
    pub renews: bool,
    /// Why the last renewal failed or was incomplete.
    pub renewal_error: Option<String>,
    /// Whether the caller's session may link this user again, after a new issuer or client ID.
    #[serde(default)]
    pub can_link: bool,
}

/// Response to `GET users/{name}/oidc`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OidcLink {
    /// Null for a local user.
    pub identity: Option<OidcIdentity>,
}
