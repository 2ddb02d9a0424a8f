//! Starts and finishes a browser's sign-in at the provider.
//!
//! Cookies are `SameSite=Strict`, so the provider's redirect carries none. It opens the console,
//! which posts the code. Each sign-in fetches the provider's keys, so a rotation applies at once.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::response::{AppendHeaders, IntoResponse, Response};
use axum::{Extension, Json};
use node_peer::objects::{new_request, propose};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use parking_lot::Mutex;
use protocol_api as api;
use protocol_api::oidc::{
    FLOW_LIFETIME_MS, FinishOidc, GROUPS_SCOPE, OFFLINE_SCOPE, OidcOffer, OidcRedirect, Prompt,
    SignInFlow, StartOidc, VerifiedClaims, redirect_uri,
};
use protocol_base::limits::LOGIN_TTL_MS_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::{
    self, GroupsClaim, OidcAdmission, OidcOp, OidcProvider, OidcSignIn, RefreshToken,
};
use protocol_metadata::metadata::accounts::{self, AccountRefusal, LoginOp};
use protocol_metadata::metadata::{Actor, Op, Source, UserName};
use tracing::{info, warn};
use utoipa_axum::router::OpenApiRouter;

use super::client::ProviderClient;
use super::{NO_CLUSTER_URL, StoredSettings};
use crate::common::allowance::{Allowance, Claim, Holder};
use crate::common::auth::Credential;
use crate::common::client::{context_of, network_of};
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services, cookie};
use crate::http::{documents, named, session};
use crate::token;

/// Sign-ins that wait for the provider at once. Each holds a connection and its responses.
const SIGN_INS_MAX: usize = 32;

/// How long a browser remembers that it has used the provider. Browsers allow no more.
const USED_COOKIE_LIFETIME: Duration = Duration::from_secs(400 * 86_400);

const DISABLED: &str = "this account is disabled; ask an administrator to enable it";

/// After this error, the console opens the sign-in's `retry_url`.
const GROUPS_ABSENT: &str = "the provider sent no groups";

const GROUPS_WITHHELD: &str = "the provider did not send your groups, because there are too many; an administrator must limit them to those assigned to this application";

/// What the sign-ins on one peer share.
struct SignInResources {
    slots: Arc<Allowance>,
    /// The HTTP client, and the revision of the settings that it was built for.
    client: Mutex<Option<(u64, ProviderClient)>>,
}

/// What one request needs to talk to the provider.
struct ProviderAccess {
    provider: OidcProvider,
    redirect_uri: String,
    client: ProviderClient,
    asks_consent: bool,
    _slot: Claim,
}

impl SignInResources {
    async fn access(&self, api: &Api, request: &Parts) -> Result<ProviderAccess, Fault> {
        let address = context_of(&request.extensions).source.map(network_of);
        let busy =
            || Fault::busy("too many sign-ins are in progress; try again", Duration::from_secs(1));
        let slot = self.slots.try_claim(&[Holder::Address(address)], 1).ok_or_else(busy)?;
        let stored = api.node.meta().read(Freshness::Latest, StoredSettings::read).await?;
        let provider = stored.provider.ok_or(AccountRefusal::NoProvider)?;
        let url = stored.cluster_url.ok_or_else(|| Fault::new(Kind::Conflict, NO_CLUSTER_URL))?;
        let client = self.client_for(api, &provider).await?;
        Ok(ProviderAccess {
            provider,
            redirect_uri: redirect_uri(&url),
            client,
            asks_consent: stored.asks_consent,
            _slot: slot,
        })
    }

    async fn client_for(
        &self,
        api: &Api,
        provider: &OidcProvider,
    ) -> Result<ProviderClient, Fault> {
        let cached = self.client.lock().clone();
        if let Some((_, client)) = cached.filter(|(revision, _)| *revision == provider.revision) {
            return Ok(client);
        }
        let client = ProviderClient::new(api, provider).await?;
        let entry = Some((provider.revision, client.clone()));
        *self.client.lock() = entry;
        Ok(client)
    }
}

impl ProviderAccess {
    /// Exchanges a code for the claims about the person who signed in.
    async fn redeem(
        &self,
        api: &Api,
        flow: &SignInFlow<'_>,
        code: &str,
    ) -> Result<(VerifiedClaims<'_>, Option<RefreshToken>), Fault> {
        let Self { provider, redirect_uri, client, .. } = self;
        let discovery = client.discover(&provider.issuer).await?;
        let exchange = flow.token_request(&discovery, redirect_uri, code);
        let tokens = client.request_tokens(api, &discovery, exchange).await?;
        let missing = || Fault::new(Kind::Unavailable, "the provider gave no ID token");
        let id_token = tokens.id_token.as_ref().ok_or_else(missing)?;
        let keys = client.key_set(&discovery).await?;
        let now = api.node.env().wall();
        let mut claims =
            VerifiedClaims::of_token(provider, &id_token.0, &keys, &flow.nonce(), now)?;
        client.complete(&mut claims, &discovery, &tokens).await?;
        let is_session_bound = discovery.offers_extra(provider, OFFLINE_SCOPE);
        Ok((claims, tokens.refresh_token.map(|token| RefreshToken { is_session_bound, ..token })))
    }
}

/// Returns the routes that need no credential.
pub(in crate::http) fn anonymous_routes() -> OpenApiRouter<Arc<Api>> {
    let resources =
        SignInResources { slots: Allowance::new(SIGN_INS_MAX), client: Mutex::default() };
    let router: OpenApiRouter<Arc<Api>> =
        OpenApiRouter::new().routes(routes!(offer)).routes(routes!(start)).routes(routes!(finish));
    router.route_layer(Extension(Arc::new(resources)))
}

/// Returns whether single sign-on is set up. Works without quorum and without the provider.
#[utoipa::path(get, path = "/api/v1/oidc", security(()), responses((status = 200, body = OidcOffer)))]
async fn offer(State(api): State<Arc<Api>>) -> Result<Json<OidcOffer>, Failure> {
    let stored = api.node.meta().read(Freshness::Local, StoredSettings::read).await?;
    let label = stored.provider.map(|provider| provider.label);
    let url = stored.cluster_url.filter(|_| label.is_some());
    Ok(Json(OidcOffer { label, url }))
}

/// Starts a sign-in: sets a cookie, and returns the provider's page.
///
/// Linking requires the browser session of a user who is not an administrator. If they have a
/// password, it must have opened that session in the last 15 minutes.
#[utoipa::path(post, path = "/api/v1/oidc/start", request_body = StartOidc, security(()),
    params(("X-Shoal-CSRF" = String, Header)), responses((status = 200, body = OidcRedirect)))]
async fn start(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(resources): Extension<Arc<SignInResources>>,
    request: Parts,
    body: Body,
) -> Result<Response, Failure> {
    let form = r#"{} or {"link": true}"#;
    let start: StartOidc = session::anonymous_body(&api, &request, body, form).await?;
    let access = resources.access(&api, &request).await?;
    let linking_session = if start.link {
        Some(session_to_link(&api, &services, &request, &access.provider).await?)
    } else {
        None
    };
    let discovery = access.client.discover(&access.provider.issuer).await?;
    let seed = session::new_secret(&api);
    let flow = SignInFlow::start(&access.provider, &seed, linking_session, api.node.env().wall());
    let lifetime = Duration::from_millis(FLOW_LIFETIME_MS);
    let cookie = cookie::set(&request, &flow_cookie_name(&services), flow.cookie(), lifetime);
    // A browser that signs in a second time was signed out, and may now serve another person.
    let login =
        start.link || cookie::value_in(&request.headers, &used_cookie_name(&services)).is_some();
    let ProviderAccess { provider, redirect_uri, .. } = &access;
    let prompt = Prompt { login, consent: access.asks_consent };
    let url = flow.authorization_url(&discovery, redirect_uri, &provider.scopes, prompt);
    let can_retry =
        provider.required_group.is_some() && discovery.offers_extra(provider, GROUPS_SCOPE);
    let retry_url = can_retry.then(|| {
        let scopes = discovery.scopes_with(provider, &[GROUPS_SCOPE]);
        flow.authorization_url(&discovery, redirect_uri, &scopes, Prompt { login: false, ..prompt })
    });
    let redirect = OidcRedirect { url, retry_url };
    Ok(([cookie], Json(redirect)).into_response())
}

/// Finishes a sign-in on any peer: exchanges the provider's code for a session cookie.
///
/// A person whom the cluster does not know becomes a new restricted user with a home.
#[utoipa::path(post, path = "/api/v1/oidc/finish", request_body = FinishOidc, security(()),
    params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 200, body = api::User), (status = 403, body = api::Problem)))]
async fn finish(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(resources): Extension<Arc<SignInResources>>,
    request: Parts,
    body: Body,
) -> Result<Response, Failure> {
    let form = r#"{"code": "CODE", "state": "STATE"}"#;
    let finish: FinishOidc = session::anonymous_body(&api, &request, body, form).await?;
    let access = resources.access(&api, &request).await?;
    let cookie_name = flow_cookie_name(&services);
    let started = cookie::value_in(&request.headers, &cookie_name).unwrap_or_default();
    let flow =
        SignInFlow::resume(&access.provider, &started, &finish.state, api.node.env().wall())?;
    if let Some(id) = flow.linking_session()
        && session_to_link(&api, &services, &request, &access.provider).await? != id
    {
        return Err(Failure(AccountRefusal::SessionEnded.into()));
    }
    let (claims, refresh_token) = Box::pin(access.redeem(&api, &flow, &finish.code.0)).await?;
    let secret = session::new_secret(&api);
    let secret_hash = token::hash_of(&secret);
    let sign_in = OidcSignIn {
        revision: access.provider.revision,
        subject: claims.subject().to_owned(),
        name: named(UserName::new(&claims.preferred_name()))?,
        groups: claims.groups(),
        linking_session: flow.linking_session(),
        secret_hash,
        client: session::client_of(&request.headers),
    };
    let details = claims.details();
    let is_withheld = details.groups_claim == GroupsClaim::Withheld;
    let is_admitted = access.provider.admits(&sign_in.groups);
    if !is_admitted && finish.can_retry && details.groups_claim == GroupsClaim::Absent {
        return Err(Failure(Fault::new(Kind::Denied, GROUPS_ABSENT)));
    }
    if !is_admitted {
        info!(name = %sign_in.name, "refusing a sign-in without the required group: {}", details.summary);
    } else if is_withheld && !access.provider.mappings.is_empty() {
        warn!(name = %sign_in.name, "cannot map the groups of a sign-in: {}", details.summary);
    }
    let admission = Box::new(OidcAdmission { sign_in, details, refresh_token });
    let op = Op::Login(LoginOp::Oidc(OidcOp::Admit(admission)));
    let meta = api.node.meta().for_client(&context_of(&request.extensions));
    let outcome = propose(&meta, new_request(api.node.env()), op, Actor::System).await?;
    let Some(id) = outcome.created_id() else {
        return Err(Failure(match (is_admitted, is_withheld) {
            (true, _) => Fault::new(Kind::Denied, DISABLED),
            (false, true) => Fault::new(Kind::Denied, GROUPS_WITHHELD),
            (false, false) => AccountRefusal::NotAdmitted.into(),
        }));
    };
    let caller =
        Credential::Session(secret_hash).caller(&api, &services, &[Freshness::Since(id)]).await?;
    let caller = caller.ok_or_else(|| Fault::from(AccountRefusal::SessionEnded))?;

    session::close(&api, &services, &request.headers).await?;
    let lifetime = Duration::from_millis(access.provider.lifetime_ms.min(LOGIN_TTL_MS_MAX));
    let cookies = AppendHeaders([
        cookie::set(&request, &services.cookie_names.cluster, &secret, lifetime),
        cookie::set(&request, &services.cookie_names.peer, "", Duration::ZERO),
        cookie::set(&request, &cookie_name, "", Duration::ZERO),
        cookie::set(&request, &used_cookie_name(&services), "1", USED_COOKIE_LIFETIME),
    ]);
    Ok((cookies, Json(documents::user(&caller.principal))).into_response())
}

fn flow_cookie_name(services: &Services) -> String {
    format!("{}_oidc", services.cookie_names.cluster)
}

fn used_cookie_name(services: &Services) -> String {
    format!("{}_oidc_used", services.cookie_names.cluster)
}

/// Returns the id of the request's replicated session. The caller has read the latest metadata.
async fn session_to_link(
    api: &Api,
    services: &Services,
    request: &Parts,
    provider: &OidcProvider,
) -> Result<u64, Fault> {
    let credential = Credential::of(services, &request.method, &request.headers)?;
    let Some(session @ Credential::Session(_)) = credential else {
        return Err(Fault::new(Kind::Denied, "linking needs a browser session; sign in again"));
    };
    let caller = session.local_caller(api, services).await?.ok_or(AccountRefusal::SessionEnded)?;
    if caller.is_admin() {
        return Err(AccountRefusal::AdminStaysLocal.into());
    }
    let (id, provider, now) = (caller.credential_id(), provider.clone(), api.node.env().wall());
    let read = move |state: &dyn Source| match accounts::query::session(state, id)? {
        Some(session) => oidc::query::link_refusal(state, &session, &provider, now),
        None => Ok(Some(AccountRefusal::SessionEnded)),
    };
    api.node
        .meta()
        .read(Freshness::Local, read)
        .await?
        .map_or(Ok(id), |refusal| Err(refusal.into()))
}
