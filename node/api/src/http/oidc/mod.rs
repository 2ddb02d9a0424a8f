//! `/api/v1/oidc`: single sign-on through an OpenID Connect provider.

mod client;
mod renewal;
mod settings;
mod sign_in;
mod status;

use protocol_metadata::metadata::accounts::oidc::OidcProvider;
use protocol_metadata::metadata::{FeatureLevel, Source, SourceError, accounts, query};

pub use renewal::renew_accounts;
pub(super) use settings::routes;
pub(super) use sign_in::anonymous_routes;

const NO_CLUSTER_URL: &str = "single sign-on needs the cluster's URL; an administrator can set it with `shoal cluster config --url URL`";

/// The metadata that single sign-on depends on.
struct StoredSettings {
    provider: Option<OidcProvider>,
    /// The origin to which the provider redirects. A request's `Host` header never decides it.
    cluster_url: Option<String>,
    /// Whether the feature level allows accounts to follow the provider.
    can_renew: bool,
}

impl StoredSettings {
    fn read(state: &dyn Source) -> Result<Self, SourceError> {
        Ok(Self {
            provider: accounts::query::oidc_provider(state)?,
            cluster_url: query::cluster_url(state)?,
            can_renew: query::level(state)? >= FeatureLevel::RESILIENCE,
        })
    }
}
