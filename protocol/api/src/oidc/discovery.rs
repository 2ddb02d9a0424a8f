//! Parses a provider's description of itself (OpenID Connect Discovery 1.0).

use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::{OidcProvider, is_secure_url};
use serde::Deserialize;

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

    /// Returns the lists of scopes to try, in order. The first adds the advertised scopes for groups
    /// and refresh tokens, if the cluster needs them. The last has only the configured scopes.
    #[must_use]
    pub fn scope_choices(&self, provider: &OidcProvider, can_renew: bool) -> Vec<String> {
        let mut choices = vec![provider.scopes.clone()];
        let uses_groups = provider.relevant_groups().next().is_some();
        for (scope, is_needed) in [("groups", uses_groups), ("offline_access", can_renew)] {
            let is_advertised = self.scopes_supported.iter().flatten().any(|it| it == scope);
            if is_needed && is_advertised && !provider.scopes.split(' ').any(|it| it == scope) {
                choices =
                    choices.into_iter().flat_map(|it| [format!("{it} {scope}"), it]).collect();
            }
        }
        choices
    }

    /// Returns whether the client secret goes in the request's body instead of its header.
    pub(super) fn wants_secret_in_body(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_deref().unwrap_or_default();
        let supports = |wanted: &str| methods.iter().any(|method| method == wanted);
        supports("client_secret_post") && !supports("client_secret_basic")
    }
}
