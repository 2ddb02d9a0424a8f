//! `/api/v1/oidc`: single sign-on through an OpenID Connect provider.

mod client;
mod findings;
mod renewal;
mod settings;
mod sign_in;
mod status;
mod warnings;

use protocol_metadata::metadata::accounts::oidc::{self, OidcProvider};
use protocol_metadata::metadata::{Source, SourceError, accounts, query};

pub(super) use findings::SignOnFacts;
pub use renewal::renew_accounts;
pub(super) use settings::routes;
pub(super) use sign_in::anonymous_routes;

const NO_CLUSTER_URL: &str = "single sign-on needs the cluster's URL; an administrator can set it with `shoal cluster config --url URL`";

/// The metadata that single sign-on depends on.
struct StoredSettings {
    provider: Option<OidcProvider>,
    /// The origin to which the provider redirects. A request's `Host` header never decides it.
    cluster_url: Option<String>,
    asks_consent: bool,
}

impl StoredSettings {
    fn read(state: &dyn Source) -> Result<Self, SourceError> {
        Ok(Self {
            provider: accounts::query::oidc_provider(state)?,
            cluster_url: query::cluster_url(state)?,
            asks_consent: oidc::query::asks_consent(state)?,
        })
    }
}
