//! `/api/v1/users`: accounts.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::{
    AccessOp, Op, Principal, Refusal, Role, Source, SourceError, User, UserName, accounts, query,
};

use super::{documents, limit_of, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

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

/// Creates a user, who is restricted unless the request says otherwise.
///
/// The name must differ from every other in more than case. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/users", request_body = api::NewUser,
    responses((status = 201, body = api::User)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(create): Json<api::NewUser>,
) -> Result<(StatusCode, Json<api::User>), Failure> {
    let name = named(UserName::new(&create.name))?;
    caller.must_be_admin()?;
    check_new_name(&api, name.clone()).await?;
    let op = match (create.admin, create.restricted) {
        (true, Some(true)) => {
            return Err(Failure::invalid("an administrator cannot be restricted"));
        }
        (true, _) => Op::CreateUser { name: name.clone(), role: Role::Admin },
        (false, Some(false)) => Op::CreateUser { name: name.clone(), role: Role::User },
        (false, _) => Op::Access(AccessOp::CreateRestrictedUser { name: name.clone() }),
    };
    proposed(&api, &caller, &headers, op).await?;
    Ok((StatusCode::CREATED, current(&api, name).await?))
}

/// Refuses a name that people would take for another user's, or that a URL cannot hold.
async fn check_new_name(api: &Api, name: UserName) -> Result<(), Failure> {
    if name.as_str().bytes().all(|byte| byte == b'.') {
        return Err(Failure::invalid("a user name cannot consist only of dots"));
    }
    let read = move |state: &dyn Source| {
        let mut names = query::user_names(state)?;
        // The command itself reports the same spelling, or recognises a retry.
        let is_new = !names.contains(&name);
        names.retain(|other| is_new && other.as_str().eq_ignore_ascii_case(name.as_str()));
        Ok(names.pop())
    };
    match api.node.meta().read(Freshness::Latest, read).await? {
        Some(user) => Err(Fault::from(Refusal::UserExists { user }).into()),
        None => Ok(()),
    }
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
