//! Shows and changes the provider's settings and the links of users.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::oidc::{
    Discovery, GROUPS_SCOPE, OFFLINE_SCOPE, OidcGroupMapping, OidcIdentity, OidcLink, OidcSettings,
    OidcWarning, RelinkOidc, SetOidcProvider, may_need_consent,
};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::{self, GroupMapping, OidcOp, OidcProvider};
use protocol_metadata::metadata::accounts::{self, GroupName, LoginOp};
use protocol_metadata::metadata::{Op, Refusal, Source, UserName, query};
use utoipa_axum::router::OpenApiRouter;

use super::client::ProviderClient;
use super::{NO_CLUSTER_URL, StoredSettings, status};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::http::{documents, named, proposed};

/// How long the provider may delay a description of the settings, which the status waits for.
pub(super) const ADVICE_TIMEOUT: Duration = Duration::from_secs(2);

pub(in crate::http) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(show, configure, remove))
        .routes(routes!(show_link, relink, unlink))
}

/// Returns the single sign-on settings, without the client secret.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/oidc/provider", responses((status = 200, body = OidcSettings)))]
async fn show(State(api): State<Arc<Api>>, caller: Caller) -> Result<Json<OidcSettings>, Failure> {
    caller.must_be_admin()?;
    Ok(Json(document(&api, GUARDED).await?))
}

/// Sets up or changes the OpenID Connect provider.
///
/// The peer first checks that it can reach a new issuer. Changes apply at once to users with a refresh
/// token, and to others at their next sign-in. Requires an administrator, and the cluster's URL.
#[utoipa::path(patch, path = "/api/v1/oidc/provider", request_body = SetOidcProvider,
    responses((status = 200, body = OidcSettings)))]
async fn configure(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(set): Json<SetOidcProvider>,
) -> Result<Json<OidcSettings>, Failure> {
    caller.must_be_admin()?;
    let (default_quota, discover_scopes) = (set.default_quota_bytes, set.discover_scopes);
    let ask_consent = set.ask_consent;
    let StoredSettings { provider: old, cluster_url, asks_consent, .. } =
        api.node.meta().read(Freshness::Latest, StoredSettings::read).await?;
    let mut provider = changed(old.clone().unwrap_or_else(|| OidcProvider::new("", "")), set)?;
    if cluster_url.is_none() {
        return Err(Fault::new(Kind::Conflict, NO_CLUSTER_URL).into());
    }
    let is_new = old
        .as_ref()
        .is_none_or(|old| old.issuer != provider.issuer || old.ca_cert != provider.ca_cert);
    if is_new || discover_scopes {
        // The settings are at fault, so a client must not retry on another peer.
        let discovery =
            discover(&api, &provider).await.map_err(|fault| Failure::invalid(fault.detail))?;
        if discover_scopes {
            provider.scopes = discovery.scopes_with(&provider, &[GROUPS_SCOPE, OFFLINE_SCOPE]);
        }
    }
    // A new key ends the sign-ins in progress, whose codes must not go to another provider.
    api.node.env().fill_secret(&mut provider.secrets.flow_key);
    let op = LoginOp::Oidc(OidcOp::Configure(Box::new(provider.clone())));
    // A client's idempotency key is not used: each attempt has another flow key.
    proposed(&api, &caller, &HeaderMap::new(), Op::Login(op)).await?;
    let ask_consent = ask_consent
        .or_else(|| default_consent(old.as_ref(), &provider))
        .filter(|asks| *asks != asks_consent);
    let ops = [default_quota.map(OidcOp::SetDefaultQuota), ask_consent.map(OidcOp::SetAskConsent)];
    for op in ops.into_iter().flatten() {
        proposed(&api, &caller, &HeaderMap::new(), Op::Login(LoginOp::Oidc(op))).await?;
    }
    let mut settings = document(&api, Freshness::Latest).await?;
    if old.is_some_and(|old| old.client_id != provider.client_id) {
        settings.warnings.push(OidcWarning {
            subject: "client-id".to_owned(),
            accounts: BTreeMap::new(),
            message: "with a new client ID, some providers identify everyone as a new person"
                .to_owned(),
            remedy: "If ann then signs in as ann-2, run `shoal oidc relink ann --from ann-2`."
                .to_owned(),
        });
    }
    Ok(Json(settings))
}

/// Turns single sign-on off.
///
/// Its users keep their files, and their credentials until those expire. Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/oidc/provider", responses((status = 204)))]
async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    proposed(&api, &caller, &headers, Op::Login(LoginOp::Oidc(OidcOp::Remove))).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the provider's account to which a user is linked.
///
/// Requires that user or an administrator.
#[utoipa::path(get, path = "/api/v1/users/{name}/oidc", responses((status = 200, body = OidcLink)))]
async fn show_link(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<OidcLink>, Failure> {
    let user = named(UserName::new(&name))?;
    caller.must_be(&user)?;
    let missing = Fault::from(Refusal::NoUser { user: user.clone() });
    let (credential, now) = (caller.credential_id(), api.node.env().wall());
    let read = move |state: &dyn Source| {
        let provider = accounts::query::oidc_provider(state)?;
        let renewal = oidc::query::renewal(state, &user)?
            .filter(|renewal| provider.as_ref().is_some_and(|it| renewal.belongs_to(it)));
        let session = accounts::query::session(state, credential)?.filter(|it| it.user == user);
        let can_link = match session.zip(provider.as_ref()) {
            Some((session, provider)) => {
                oidc::query::link_refusal(state, &session, provider, now)?.is_none()
            }
            None => false,
        };
        let identity = accounts::query::oidc_account(state, &user)?.map(|account| OidcIdentity {
            current: provider.is_some_and(|provider| provider.issuer == account.issuer),
            issuer: account.issuer,
            subject: account.subject,
            expires: documents::time_text(account.expires),
            renews: renewal.is_some(),
            renewal_error: renewal.and_then(|renewal| renewal.error),
            can_link,
        });
        Ok(query::user(state, &user)?.map(|_| OidcLink { identity }))
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?.ok_or(missing)?))
}

/// Carries a linked user over to the current issuer or client ID.
///
/// The user `from` is unlinked and disabled, and keeps its files. Requires an administrator.
#[utoipa::path(put, path = "/api/v1/users/{name}/oidc", request_body = RelinkOidc, responses((status = 204)))]
async fn relink(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(body): Json<RelinkOidc>,
) -> Result<StatusCode, Failure> {
    let from = named(body.from.as_deref().map(UserName::new).transpose())?;
    let op = OidcOp::Relink { user: named(UserName::new(&name))?, from };
    proposed(&api, &caller, &headers, Op::Login(LoginOp::Oidc(op))).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Makes a user local and ends their sessions. They then need an invitation or a password.
///
/// Their tokens keep their current expiry. Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/users/{name}/oidc", responses((status = 204)))]
async fn unlink(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = OidcOp::Unlink { user: named(UserName::new(&name))? };
    proposed(&api, &caller, &headers, Op::Login(LoginOp::Oidc(op))).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// OpenID Connect Core (section 11) requires consent for offline access. Returns `None` unless that
/// scope or the issuer changes, so that sign-ins which work without consent stay as they are.
fn default_consent(old: Option<&OidcProvider>, new: &OidcProvider) -> Option<bool> {
    let is_offline = new.has_scope(OFFLINE_SCOPE);
    old.is_none_or(|old| old.issuer != new.issuer || old.has_scope(OFFLINE_SCOPE) != is_offline)
        .then(|| is_offline && may_need_consent(new))
}

/// Applies a request to the settings, and validates the result.
fn changed(mut provider: OidcProvider, set: SetOidcProvider) -> Result<OidcProvider, Failure> {
    if provider.revision == 0 && (set.issuer.is_none() || set.client_id.is_none()) {
        return Err(Failure::invalid("a new provider needs an issuer and a client ID"));
    }
    if set.issuer.as_ref().is_some_and(|new| *new != provider.issuer)
        && provider.required_group.is_none()
        && set.required_group.is_none()
    {
        return Err(Failure::invalid(
            "choose who may sign in: add --required-group GROUP, or --no-required-group to admit \
             everyone who has an account at the provider (`required_group` in the API, empty for none)",
        ));
    }
    // Keeping the stored secret would disclose it to the new issuer.
    if set.issuer.as_ref().is_some_and(|new| *new != provider.issuer) && set.client_secret.is_none()
    {
        return Err(Failure::invalid(
            "a new issuer needs its client secret, unless you declare the client public",
        ));
    }
    for (setting, new) in [
        (&mut provider.issuer, set.issuer),
        (&mut provider.client_id, set.client_id),
        (&mut provider.label, set.label),
        (&mut provider.scopes, set.scopes),
        (&mut provider.name_claim, set.name_claim),
        (&mut provider.groups_claim, set.groups_claim),
    ] {
        if let Some(new) = new {
            *setting = new;
        }
    }
    for (setting, new) in [
        (&mut provider.secrets.client_secret, set.client_secret.map(|secret| secret.0)),
        (&mut provider.required_group, set.required_group),
        (&mut provider.ca_cert, set.ca_cert),
    ] {
        if let Some(new) = new {
            *setting = (!new.is_empty()).then_some(new);
        }
    }
    provider.lifetime_ms = set.lifetime_ms.unwrap_or(provider.lifetime_ms);
    if let Some(mappings) = set.mappings {
        provider.mappings.clear();
        for OidcGroupMapping { provider_group, group } in mappings {
            let group = named(group.parse::<GroupName>())?;
            provider.mappings.insert(GroupMapping { provider_group, group });
        }
    }
    named(provider.validate())?;
    Ok(provider)
}

pub(super) async fn discover(api: &Api, provider: &OidcProvider) -> Result<Discovery, Fault> {
    ProviderClient::new(api, provider).await?.discover(&provider.issuer).await
}

/// While the provider is unreachable, the document has no advice about scopes.
async fn document(api: &Api, freshness: Freshness) -> Result<OidcSettings, Fault> {
    let (meta, env) = (api.node.meta(), api.node.env());
    let discovery = match meta.read(Freshness::Local, accounts::query::oidc_provider).await? {
        Some(provider) => {
            env.in_time(ADVICE_TIMEOUT, Box::pin(discover(api, &provider))).await.ok()
        }
        None => None,
    };
    let now = env.wall();
    let read = move |state: &dyn Source| status::document(state, discovery.as_ref(), now);
    meta.read(freshness, read).await
}
