//! `/api/v1/users` and `/api/v1/tokens`: accounts and their credentials.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::maker::{self, Issued};
use protocol_metadata::metadata::{
    AccessOp, Label, Op, Outcome, Principal, Refusal, Role, Source, SourceError, Token, User,
    UserName, accounts, query,
};

use super::{documents, id_of, limit_of, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::token;

/// Returns the authenticated user.
#[utoipa::path(get, path = "/api/v1/whoami", responses((status = 200, body = api::User)))]
pub(super) async fn whoami(caller: Caller) -> Json<api::User> {
    Json(documents::user(&caller.principal))
}

/// Returns a secret with which the user's clients recognise what they wrote, such as symlinks.
///
/// It gives no access to the cluster.
#[utoipa::path(get, path = "/api/v1/whoami/key", responses((status = 200, body = api::UserKey)))]
pub(super) async fn key(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::UserKey>, Failure> {
    let read = move |state: &dyn Source| accounts::query::signing_key(state, &caller.user().name);
    let key = api.node.meta().read(GUARDED, read).await?;
    let key = key.ok_or_else(|| Fault::new(Kind::NotFound, "this cluster has no signing key"))?;
    Ok(Json(api::UserKey { key }))
}

/// Lists users.
///
/// Requires an administrator.
#[utoipa::path(get, path = "/api/v1/users",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Users)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Users>, Failure> {
    caller.must_be_admin()?;
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| named(UserName::new(&text))).transpose()?;
    let limit = limit_of(&mut params)?;
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        let users = query::users(state, after.as_ref(), limit)?.into_iter();
        users.map(|user| account(state, user, now)).collect::<Result<Vec<_>, _>>()
    };
    let users = api.node.meta().read(GUARDED, read).await?;
    let next = users.last().filter(|_| users.len() == limit).map(|last| last.user.name.clone());
    Ok(Json(api::Users { users, next }))
}

/// Returns a user, their groups, and whether they have a password or an invitation.
///
/// Requires that user or an administrator.
#[utoipa::path(get, path = "/api/v1/users/{name}", responses((status = 200, body = api::Account)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::Account>, Failure> {
    let name = named(UserName::new(&name))?;
    let now = api.node.env().wall();
    caller.must_be(&name)?;
    let missing = Fault::from(Refusal::NoUser { user: name.clone() });
    let read = move |state: &dyn Source| {
        query::user(state, &name)?.map(|user| account(state, user, now)).transpose()
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?.ok_or(missing)?))
}

fn account(state: &dyn Source, user: User, now: WallTime) -> Result<api::Account, SourceError> {
    let changed = accounts::query::password(state, &user.name)?.map(|password| password.changed);
    let expires = accounts::query::invitation_of(state, &user.name)?.map(|it| it.expires);
    let is_usable = accounts::query::may_accept_invitation(state, &user.name)?;
    let expires = expires.filter(|expires| is_usable && now < *expires);
    let groups = accounts::query::groups_of(state, &user.name)?;
    Ok(api::Account {
        user: documents::user(&Principal::of(state, user)?),
        password_changed: changed.map(documents::time_text),
        invitation_expires: expires.map(documents::time_text),
        groups: groups.iter().map(ToString::to_string).collect(),
    })
}

/// Creates a user.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/users", request_body = api::NewUser,
    responses((status = 201, body = api::User)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(create): Json<api::NewUser>,
) -> Result<(StatusCode, Json<api::User>), Failure> {
    let name = named(UserName::new(&create.name))?;
    let op = match (create.admin, create.restricted) {
        (true, true) => return Err(Failure::invalid("an administrator cannot be restricted")),
        (true, false) => Op::CreateUser { name: name.clone(), role: Role::Admin },
        (false, false) => Op::CreateUser { name: name.clone(), role: Role::User },
        (false, true) => Op::Access(AccessOp::CreateRestrictedUser { name: name.clone() }),
    };
    proposed(&api, &caller, &headers, op).await?;
    Ok((StatusCode::CREATED, current(&api, name).await?))
}

/// Restricts a user or lifts the restriction.
///
/// Takes effect for all of the user's tokens and sessions. Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/users/{name}", request_body = api::SetUser,
    responses((status = 200, body = api::User)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(set): Json<api::SetUser>,
) -> Result<Json<api::User>, Failure> {
    let name = named(UserName::new(&name))?;
    let op = AccessOp::SetRestricted { name: name.clone(), restricted: set.restricted };
    proposed(&api, &caller, &headers, Op::Access(op)).await?;
    current(&api, name).await
}

pub(super) async fn current(api: &Api, name: UserName) -> Result<Json<api::User>, Failure> {
    let read = move |state: &dyn Source| Principal::named(state, &name);
    let found = api.node.meta().read(Freshness::Latest, read).await?;
    let found = found
        .ok_or_else(|| Fault::new(Kind::Conflict, "the user was removed by another request"))?;
    Ok(Json(documents::user(&found)))
}

/// Removes a user with their password, sessions, tokens, grants and group memberships.
///
/// The user must not own a bucket. Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/users/{name}", responses((status = 204)))]
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let name = named(UserName::new(&name))?;
    proposed(&api, &caller, &headers, Op::RemoveUser { name }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the caller's tokens and S3 keys, or all of them for an administrator.
#[utoipa::path(get, path = "/api/v1/tokens",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Tokens)))]
pub(super) async fn tokens(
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
        let tokens = query::tokens(state, of.as_ref(), after, limit)?;
        tokens.iter().map(|token| token_document(state, token, now)).collect::<Result<Vec<_>, _>>()
    };
    let found = api.node.meta().read(GUARDED, read).await?;
    let next = found.last().filter(|_| found.len() == limit).map(|last| last.id.clone());
    Ok(Json(api::Tokens { tokens: found, next }))
}

/// Returns a token without its secret.
pub(super) fn token_document(
    state: &dyn Source,
    token: &Token,
    now: WallTime,
) -> Result<api::Token, SourceError> {
    let expires = query::token_expiry(state, token.id)?;
    Ok(api::Token {
        id: token.id.to_string(),
        user: token.user.to_string(),
        label: token.label.to_string(),
        created: documents::time_text(token.created),
        expires: expires.map(documents::time_text),
        expired: expires.is_some_and(|expires| now >= expires),
        access_key: query::s3_access_key(state, token.id)?.map(|key| key.to_string()),
        made_by: maker::of(state, Issued::Id(token.id))?.map(|maker| maker.user.into()),
        device: maker::is_device_password(state, token.id)?,
        ends_with: maker::ends_with(state, token.id)?.map(|id| id.to_string()),
    })
}

/// Creates a token. The secret appears only in this response.
///
/// A token that expires can create only tokens that expire no later. The tokens of a single sign-on
/// user also expire unless the provider keeps confirming that user.
#[utoipa::path(post, path = "/api/v1/tokens", request_body = api::NewToken,
    params(("device" = Option<bool>, Query, description = "Make a device password. Revoking it also ends the credentials that were made with it")),
    responses((status = 201, body = api::Secret)))]
pub(super) async fn create_token(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
    Json(create): Json<api::NewToken>,
) -> Result<(StatusCode, Json<api::Secret>), Failure> {
    let user = match create.user {
        Some(name) => named(UserName::new(&name))?,
        None => caller.user().name.clone(),
    };
    let label = named(Label::new(&create.label))?;
    let is_device = Params::new(query).parse("device", "true or false")?.unwrap_or(false);
    let ttl_ms = create.expires_in_ms;
    let secret = if is_device {
        let op = |user, hash| AccountOp::CreateDevicePassword { user, hash, label, ttl_ms }.into();
        issue(&api, &caller, user, op).await?
    } else {
        issue_token(&api, &caller, user, label, ttl_ms).await?
    };
    Ok((StatusCode::CREATED, Json(secret)))
}

pub(super) async fn issue_token(
    api: &Api,
    caller: &Caller,
    user: UserName,
    label: Label,
    expires_in_ms: Option<u64>,
) -> Result<api::Secret, Failure> {
    let op = |user, hash| match expires_in_ms {
        Some(ttl_ms) => Op::Access(AccessOp::CreateExpiringToken { user, hash, label, ttl_ms }),
        None => Op::CreateToken { user, hash, label },
    };
    issue(api, caller, user, op).await
}

/// Makes a secret, and proposes the `command` that stores its hash.
async fn issue(
    api: &Api,
    caller: &Caller,
    user: UserName,
    command: impl FnOnce(UserName, [u8; 32]) -> Op,
) -> Result<api::Secret, Failure> {
    let mut secret = [0; 32];
    api.node.env().fill_secret(&mut secret);
    let token = token::text_of(&secret);
    let owner = user.to_string();
    let op = command(user, token::hash_of(&token));
    let outcome = proposed(api, caller, &HeaderMap::new(), op).await?;
    let Outcome::TokenCreated { id } = outcome else {
        return Err(documents::unexpected_outcome().into());
    };
    let read = move |state: &dyn Source| query::token_expiry(state, id);
    let expires = api.node.meta().read(Freshness::Since(id), read).await?.map(documents::time_text);
    Ok(api::Secret { id: id.to_string(), user: owner, token, expires })
}

/// Revokes a token or an S3 key.
#[utoipa::path(delete, path = "/api/v1/tokens/{id}", responses((status = 204)))]
pub(super) async fn revoke_token(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = Op::RevokeToken { id: id_of(&id, "a token")? };
    proposed(&api, &caller, &headers, op).await?;
    Ok(StatusCode::NO_CONTENT)
}
