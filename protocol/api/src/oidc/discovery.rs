//! Parses a provider's description of itself (OpenID Connect Discovery 1.0).

use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::{OidcProvider, is_secure_url};
use serde::Deserialize;

/// The scope under which some providers release a person's groups.
pub const GROUPS_SCOPE: &str = "groups";

/// The scope for a refresh token that outlives the person's session at the provider.
pub const OFFLINE_SCOPE: &str = "offline_access";

/// Domains of Microsoft Entra's issuers.
const ENTRA_DOMAINS: [&str; 3] = ["login.microsoftonline.", "sts.windows.net", ".ciamlogin.com"];

/// Returns whether `prompt=consent` may help to get a refresh token. Entra never needs it, and
/// then refuses everyone who lacks the right to consent.
#[must_use]
pub fn may_need_consent(provider: &OidcProvider) -> bool {
    !ENTRA_DOMAINS.iter().any(|domain| provider.issuer.contains(domain))
}

/// The endpoints of a provider.
#[derive(Clone, Debug, Deserialize)]
pub struct Discovery {
    issuer: String,
    pub(super) authorization_endpoint: String,
    pub token_endpoint: String,
    pub jwks_uri: String,
    pub userinfo_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Discovery {
    /// Returns the URL of an issuer's discovery document.
    #[must_use]
    pub fn url_of(issuer: &str) -> String {
        format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
    }

    /// Parses the discovery document of `issuer`.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if it is malformed, names another issuer or has an insecure endpoint.
    pub fn parse(document: &[u8], issuer: &str) -> Result<Self, Fault> {
        let unusable = |reason: &str| {
            Fault::new(Kind::Unavailable, format!("the provider's discovery document {reason}"))
        };
        let found: Self = serde_json::from_slice(document)
            .map_err(|_| unusable("is malformed; check the issuer's URL"))?;
        if found.issuer != issuer {
            let named: String = found.issuer.chars().take(300).collect();
            return Err(unusable(&format!("names the issuer {named:?} instead of {issuer:?}")));
        }
        // Only an issuer that is itself on loopback may name endpoints without TLS.
        let is_secure = |url: &String| {
            is_secure_url(url) && (url.starts_with("https:") || issuer.starts_with("http:"))
        };
        let required = [&found.authorization_endpoint, &found.token_endpoint, &found.jwks_uri];
        if !required.into_iter().chain(&found.userinfo_endpoint).all(is_secure) {
            return Err(unusable("has an endpoint that is not an https:// URL"));
        }
        Ok(found)
    }

    /// Returns whether the provider advertises a scope that the settings lack.
    ///
    /// It may still refuse that scope to this client or person, on a page that never leads back.
    /// A sign-in that could succeed therefore requests only the configured scopes.
    #[must_use]
    pub fn offers_extra(&self, provider: &OidcProvider, scope: &str) -> bool {
        self.scopes_supported.iter().flatten().any(|it| it == scope) && !provider.has_scope(scope)
    }

    /// Returns the configured scopes, followed by those of `wanted` that the provider advertises.
    #[must_use]
    pub fn scopes_with(&self, provider: &OidcProvider, wanted: &[&str]) -> String {
        let mut scopes = vec![provider.scopes.as_str()];
        scopes.extend(wanted.iter().copied().filter(|scope| self.offers_extra(provider, scope)));
        scopes.join(" ")
    }

    /// Returns whether the client secret goes in the request's body instead of its header.
    pub(super) fn wants_secret_in_body(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_deref().unwrap_or_default();
        let supports = |wanted: &str| methods.iter().any(|method| method == wanted);
        supports("client_secret_post") && !supports("client_secret_basic")
    }
}
