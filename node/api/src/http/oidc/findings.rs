//! Supplies the `sign-on` check, without asking the provider or reading all accounts for every status.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::oidc::{Discovery, OidcSettings};
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::accounts::oidc::OidcProvider;
use protocol_metadata::metadata::{Source, accounts};
use tokio::sync::Mutex;

use super::settings::{ADVICE_TIMEOUT, discover};
use super::status;
use crate::common::Api;

const DISCOVERY_INTERVAL: Duration = Duration::from_mins(10);

/// A description is reused for this many times as long as it took to read, so that thousands of
/// accounts cost a bounded share of one thread, and a few accounts are always current.
const REUSE_FACTOR: u32 = 20;

#[derive(Default)]
pub(in crate::http) struct SignOnFacts {
    /// The provider's discovery document, with the settings and the time of the last request for it.
    discovery: Mutex<Option<(OidcProvider, Instant, Option<Discovery>)>>,
    /// The last description, and until when it is reused.
    settings: Mutex<Option<(OidcSettings, Instant)>>,
}

impl SignOnFacts {
    pub(in crate::http) async fn read(&self, api: &Api) -> Result<OidcSettings, Fault> {
        let (meta, env) = (api.node.meta(), api.node.env());
        let mut last = self.settings.lock().await;
        if let Some((settings, _)) = last.as_ref().filter(|(_, until)| api.now() < *until) {
            return Ok(settings.clone());
        }
        let mut discovery = None;
        if let Some(provider) = meta.read(Freshness::Local, accounts::query::oidc_provider).await? {
            let mut cached = self.discovery.lock().await;
            let known = cached.clone().filter(|it| it.0.issuer == provider.issuer);
            let is_recent = known.as_ref().is_some_and(|(settings, at, _)| {
                settings.revision == provider.revision && api.now().since(*at) < DISCOVERY_INTERVAL
            });
            discovery = known.and_then(|it| it.2);
            if !is_recent {
                // An outage of the provider ends no advice about its scopes.
                let fetched = env.in_time(ADVICE_TIMEOUT, Box::pin(discover(api, &provider))).await;
                discovery = fetched.ok().or(discovery);
                *cached = Some((provider, api.now(), discovery.clone()));
            }
        }
        let (started, now) = (api.now(), env.wall());
        let read = move |state: &dyn Source| status::document(state, discovery.as_ref(), now);
        let settings = meta.read(Freshness::Local, read).await?;
        let until = api.now().after(api.now().since(started) * REUSE_FACTOR);
        *last = Some((settings.clone(), until));
        Ok(settings)
    }
}
