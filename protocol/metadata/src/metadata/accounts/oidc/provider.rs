//! The settings of the OpenID Connect provider, and their validation.

use core::fmt;
use core::net::Ipv4Addr;
use std::collections::BTreeSet;

use protocol_base::limits::{
    OIDC_CA_BYTES_MAX, OIDC_LIFETIME_MS, OIDC_LIFETIME_MS_MAX, OIDC_LIFETIME_MS_MIN,
    OIDC_MAPPINGS_MAX, OIDC_TEXT_BYTES_MAX,
};
use serde::{Deserialize, Serialize};

use crate::metadata::accounts::GroupName;
use crate::metadata::address::parse_base_url;

/// The secrets of the provider's settings. `Debug` hides them.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcSecrets {
    /// `None` for a public client.
    pub client_secret: Option<String>,
    /// The random key from which every peer derives a sign-in's state, nonce and PKCE verifier.
    pub flow_key: [u8; 32],
}

impl fmt::Debug for OidcSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OidcSecrets(..)")
    }
}

/// Makes the members of a group at the provider members of a group in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupMapping {
    pub provider_group: String,
    pub group: GroupName,
}

/// The cluster's OpenID Connect provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcProvider {
    /// The log index that last changed the settings, or 0 before they are stored.
    pub revision: u64,
    /// The issuer's URL, exactly as ID tokens state it.
    pub issuer: String,
    pub client_id: String,
    pub secrets: OidcSecrets,
    /// The provider's name on the sign-in button.
    pub label: String,
    /// The scopes to request, separated by spaces.
    pub scopes: String,
    /// The claim from which a new user's name is derived.
    pub name_claim: String,
    /// The claim that lists a person's groups.
    pub groups_claim: String,
    pub mappings: BTreeSet<GroupMapping>,
    /// The group at the provider outside which nobody may sign in.
    pub required_group: Option<String>,
    /// How long a user's credentials work after their last sign-in or renewal.
    pub lifetime_ms: u64,
    /// The PEM certificates to trust instead of the system's.
    pub ca_cert: Option<String>,
}

impl OidcProvider {
    /// Returns the default settings for a public client.
    #[must_use]
    pub fn new(issuer: &str, client_id: &str) -> Self {
        Self {
            revision: 0,
            issuer: issuer.to_owned(),
            client_id: client_id.to_owned(),
            secrets: OidcSecrets::default(),
            label: "single sign-on".to_owned(),
            scopes: "openid profile email".to_owned(),
            name_claim: "preferred_username".to_owned(),
            groups_claim: "groups".to_owned(),
            mappings: BTreeSet::new(),
            required_group: None,
            lifetime_ms: OIDC_LIFETIME_MS,
            ca_cert: None,
        }
    }

    /// Returns the provider's groups that the settings mention.
    pub fn relevant_groups(&self) -> impl Iterator<Item = &String> {
        self.mappings.iter().map(|mapping| &mapping.provider_group).chain(&self.required_group)
    }

    #[must_use]
    pub fn has_scope(&self, scope: &str) -> bool {
        self.scopes.split(' ').any(|it| it == scope)
    }

    /// Returns whether a member of these groups at the provider may have access.
    #[must_use]
    pub fn admits(&self, groups: &BTreeSet<String>) -> bool {
        self.required_group.as_ref().is_none_or(|group| groups.contains(group))
    }

    /// Returns the cluster's groups for a member of these groups at the provider.
    pub(in crate::metadata) fn mapped(&self, groups: &BTreeSet<String>) -> BTreeSet<GroupName> {
        let held = self.mappings.iter().filter(|it| groups.contains(&it.provider_group));
        held.map(|mapping| mapping.group.clone()).collect()
    }

    /// Checks the settings against the limits.
    ///
    /// # Errors
    /// A message that names the invalid setting and does not quote it.
    pub fn validate(&self) -> Result<(), String> {
        let mut texts = vec![
            ("the issuer", &self.issuer),
            ("the client ID", &self.client_id),
            ("the label", &self.label),
            ("the scopes", &self.scopes),
            ("the name claim", &self.name_claim),
            ("the groups claim", &self.groups_claim),
        ];
        texts.extend(self.secrets.client_secret.iter().map(|text| ("the client secret", text)));
        texts.extend(self.relevant_groups().map(|text| ("a group of the provider", text)));
        if let Some((what, _)) = texts.iter().find(|(_, text)| !is_provider_text(text)) {
            return Err(format!("{what} must be one line of 1 to {OIDC_TEXT_BYTES_MAX} bytes"));
        }
        if !is_secure_url(&self.issuer) || self.issuer.contains('?') {
            return Err("the issuer must be an https:// URL without a query".to_owned());
        }
        if !self.has_scope("openid") {
            return Err("the scopes must be separated by spaces and include openid".to_owned());
        }
        if self.mappings.len() > OIDC_MAPPINGS_MAX {
            return Err(format!("at most {OIDC_MAPPINGS_MAX} groups can be mapped"));
        }
        if !(OIDC_LIFETIME_MS_MIN..=OIDC_LIFETIME_MS_MAX).contains(&self.lifetime_ms) {
            return Err("the lifetime must be between 1 minute and 365 days".to_owned());
        }
        if self.ca_cert.as_ref().is_some_and(|pem| pem.len() > OIDC_CA_BYTES_MAX) {
            return Err(format!("the CA certificate must be at most {OIDC_CA_BYTES_MAX} bytes"));
        }
        Ok(())
    }
}

/// Returns whether a setting or a subject is one line within the limit.
#[must_use]
pub fn is_provider_text(text: &str) -> bool {
    (1..=OIDC_TEXT_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
}

/// Returns whether a URL uses HTTPS or stays on loopback, and has neither a user nor a fragment.
#[must_use]
pub fn is_secure_url(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    let host = authority.split(':').next().unwrap_or_default();
    let is_loopback = host == "localhost"
        || authority.starts_with("[::1]")
        || host.parse::<Ipv4Addr>().is_ok_and(|address| address.is_loopback());
    (scheme == "https" || (scheme == "http" && is_loopback))
        && url.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#')
        && parse_base_url(&format!("{scheme}://{authority}")).is_ok()
}
