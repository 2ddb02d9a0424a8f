//! `/api/v1/tokens` and `/api/v1/s3-keys`: creates, lists and revokes credentials.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::credential::{self, NewCredential, Scope, Secret};
use protocol_metadata::metadata::accounts::dependents;
use protocol_metadata::metadata::accounts::maker::{self, Issued};
use protocol_metadata::metadata::{
    BucketName, Label, Op, Refusal, Role, S3AccessKey, S3Credentials, S3SecretKey, Source,
    SourceError, Token, UserName, query,
};
use utoipa_axum::router::OpenApiRouter;

use super::{documents, id_of, limit_of, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::token;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(create_s3_key))
        .routes(routes!(list_dependents))
        .routes(routes!(revoke))
}

/// Lists the caller's tokens and S3 keys, or all of them for an administrator.
#[utoipa::path(get, path = "/api/v1/tokens",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Tokens)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Tokens>, Failure> {
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| id_of(&text, "a token")).transpose()?;
    let limit = limit_of(&mut params)?;
    let now = api.node.env().wall();
    let of = (!caller.is_admin()).then(|| caller.user().name.clone());
    let read = move |state: &dyn Source| {
        describe(state, &query::tokens(state, of.as_ref(), after, limit)?, now)
    };
    let found = api.node.meta().read(GUARDED, read).await?;
    let next = found.last().filter(|_| found.len() == limit).map(|last| last.id.clone());
    Ok(Json(api::Tokens { tokens: found, next }))
}

/// Returns tokens without their secrets.
pub(super) fn describe(
    state: &dyn Source,
    tokens: &[Token],
    now: WallTime,
) -> Result<Vec<api::Token>, SourceError> {
    let document = |token: &Token| {
        let expires = query::token_expiry(state, token.id)?;
        let ancestors = maker::with_ancestors(state, token.id)?;
        Ok(api::Token {
            id: token.id.to_string(),
            user: token.user.to_string(),
            label: token.label.to_string(),
            created: documents::time_text(token.created),
            expires: expires.map(documents::time_text),
            expired: expires.is_some_and(|expires| now >= expires),
            access_key: query::s3_access_key(state, token.id)?.map(|key| key.to_string()),
            made_by: maker::of(state, Issued::Id(token.id))?.map(|maker| maker.user.into()),
            device: credential::is_device_password(state, token.id)?,
            login: credential::is_login(state, token.id)?,
            scope: credential::scope(state, token.id)?.map(|scope| match scope {
                Scope::Admin => "admin".to_owned(),
                Scope::OwnFiles => "own-files".to_owned(),
                Scope::Bucket(name) => format!("bucket:{name}"),
                Scope::Metrics => "metrics".to_owned(),
            }),
            ends_with: ancestors.into_iter().skip(1).last().map(|id| id.to_string()),
        })
    };
    tokens.iter().map(document).collect()
}

/// Creates a token. The secret appears only in this response.
///
/// A token that expires can create only tokens that expire no later. The tokens of a single sign-on
/// user also expire unless the provider keeps confirming that user.
#[utoipa::path(post, path = "/api/v1/tokens", request_body = api::NewToken,
    params(("device" = Option<bool>, Query, description = "Make a device password. It has no administrator's powers without `admin`, and revoking it also ends the credentials that were made with it")),
    responses((status = 201, body = api::Secret)))]
async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
    Json(create): Json<api::NewToken>,
) -> Result<(StatusCode, Json<api::Secret>), Failure> {
    let is_device = Params::new(query).parse("device", "true or false")?.unwrap_or(false);
    let kind = if is_device { Secret::Device } else { Secret::Token };
    Ok((StatusCode::CREATED, Json(issue_bearer(&api, &caller, kind, create).await?)))
}

/// Creates an S3 access key. The secret appears only in this response.
///
/// The key has the permissions of its user, but no administrator's powers without `admin`. It is
/// listed and revoked as a token.
#[utoipa::path(post, path = "/api/v1/s3-keys", request_body = api::NewToken,
    responses((status = 201, body = api::S3KeySecret)))]
async fn create_s3_key(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(create): Json<api::NewToken>,
) -> Result<(StatusCode, Json<api::S3KeySecret>), Failure> {
    let (mut access_key, mut secret_key) = (S3AccessKey([0; 9]), S3SecretKey::default());
    api.node.env().fill_secret(&mut access_key.0);
    api.node.env().fill_secret(&mut secret_key.0);
    let secret = Secret::S3(S3Credentials { access_key, secret_key });
    let api::Secret { id, user, expires, .. } = issue(&api, &caller, secret, create).await?;
    let (access_key, secret_key) = (access_key.to_string(), secret_key.expose());
    Ok((StatusCode::CREATED, Json(api::S3KeySecret { id, user, access_key, secret_key, expires })))
}

/// Makes a bearer token, and stores its hash as a credential of the given `kind`.
pub(super) async fn issue_bearer(
    api: &Api,
    caller: &Caller,
    kind: fn([u8; 32]) -> Secret,
    request: api::NewToken,
) -> Result<api::Secret, Failure> {
    let mut secret = [0; 32];
    api.node.env().fill_secret(&mut secret);
    let token = token::text_of(&secret);
    let issued = issue(api, caller, kind(token::hash_of(&token)), request).await?;
    Ok(api::Secret { token, ..issued })
}

/// Stores a credential, and returns all but its secret.
async fn issue(
    api: &Api,
    caller: &Caller,
    secret: Secret,
    request: api::NewToken,
) -> Result<api::Secret, Failure> {
    let user = match &request.user {
        Some(name) => named(UserName::new(name))?,
        None => caller.user().name.clone(),
    };
    caller.must_be(&user)?;
    let name = user.clone();
    let read = move |state: &dyn Source| Ok((query::level(state)?, query::user(state, &name)?));
    let (level, holder) = api.node.meta().read(Freshness::Latest, read).await?;
    let holder = holder.ok_or_else(|| Fault::from(Refusal::NoUser { user: user.clone() }))?;
    let scope = scope_of(&request, &secret, holder.role)?;
    let (label, ttl_ms) = (named(Label::new(&request.label))?, request.expires_in_ms);
    let op = NewCredential { user, secret, label, ttl_ms, scope }.into_command(level);
    let op = op.ok_or_else(|| {
        let detail = format!(
            "at feature level {level}, this key would have all the powers of {}; upgrade every \
             machine and run `shoal cluster upgrade`, or make a plain key for a restricted user",
            holder.name
        );
        Fault::new(Kind::Conflict, detail)
    })?;
    // A client's idempotency key is not used: a replay would return a secret that was not stored.
    let outcome = proposed(api, caller, &HeaderMap::new(), op).await?;
    let id = outcome.created_id().ok_or_else(documents::unexpected_outcome)?;
    let read = move |state: &dyn Source| query::token_expiry(state, id);
    let expires = api.node.meta().read(Freshness::Since(id), read).await?.map(documents::time_text);
    Ok(api::Secret { id: id.to_string(), user: holder.name.into(), token: String::new(), expires })
}

fn scope_of(
    request: &api::NewToken,
    secret: &Secret,
    role: Role,
) -> Result<Option<Scope>, Failure> {
    let is_for_files = matches!(secret, Secret::Device(_) | Secret::S3(_));
    Ok(match (request.admin, &request.bucket, request.metrics) {
        (false, None, false) => (is_for_files && role == Role::Admin).then_some(Scope::OwnFiles),
        (true, None, false) if role == Role::Admin => is_for_files.then_some(Scope::Admin),
        (true, None, false) => return Err(Failure::invalid("that user is not an administrator")),
        (false, Some(name), false) => Some(Scope::Bucket(named(BucketName::new(name))?)),
        (false, None, true) => Some(Scope::Metrics),
        _ => return Err(Failure::invalid("give only one of admin, bucket and metrics")),
    })
}

/// Lists what revoking a token would also end, and the keys that it made for others, which stay.
///
/// Only a password login or a device password has any. Requires its user or an administrator.
#[utoipa::path(get, path = "/api/v1/tokens/{id}/dependents",
    responses((status = 200, body = api::Dependents)))]
async fn list_dependents(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<Json<api::Dependents>, Failure> {
    let (id, now) = (id_of(&id, "a token")?, api.node.env().wall());
    let read = move |state: &dyn Source| {
        let token = query::token(state, id)?.filter(|it| caller.must_be(&it.user).is_ok());
        let Some(token) = token else { return Ok(None) };
        let found = dependents::of(state, &token, now)?;
        Ok(Some(api::Dependents {
            tokens: describe(state, &found.tokens, now)?,
            others: found.others,
            staying: describe(state, &found.staying, now)?,
        }))
    };
    let found = api.node.meta().read(GUARDED, read).await?;
    Ok(Json(found.ok_or_else(|| Fault::from(Refusal::NoToken { id }))?))
}

/// Revokes a token or an S3 key, with its dependents.
#[utoipa::path(delete, path = "/api/v1/tokens/{id}", responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::RevokeToken { id: id_of(&id, "a token")? };
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}
