//! Routes that disable and enable a user, set their display name and revoke all their keys.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::{self, AccountOp, maker};
use protocol_metadata::metadata::{Label, Op, Refusal, Source, UserName, query};
use utoipa_axum::router::OpenApiRouter;

use super::users::current;
use super::{id_of, named, proposed, tokens};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::route::routes;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(disable))
        .routes(routes!(enable))
        .routes(routes!(set_display_name))
        .routes(routes!(revoke_keys))
}

/// Stops a user's credentials, links, invitations, tickets, follows and webhooks.
///
/// Their shares with other users, and the keys that they issued to others, keep working. Requires an
/// administrator, and another one who can sign in.
#[utoipa::path(post, path = "/api/v1/users/{name}/disable",
    responses((status = 200, body = api::UserState), (status = 409, body = api::Problem)))]
async fn disable(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<api::UserState>, Failure> {
    let user = named(UserName::new(&name))?;
    proposed(&api, &caller, &headers, AccountOp::Disable { user: user.clone() }.into()).await?;
    state_of(&api, user).await
}

/// Resumes a disabled user's access.
///
/// A user whom the single sign-on provider refuses stays disabled. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/users/{name}/enable",
    responses((status = 200, body = api::UserState), (status = 409, body = api::Problem)))]
async fn enable(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<api::UserState>, Failure> {
    let user = named(UserName::new(&name))?;
    proposed(&api, &caller, &headers, AccountOp::Enable { user: user.clone() }.into()).await?;
    state_of(&api, user).await
}

async fn state_of(api: &Api, name: UserName) -> Result<Json<api::UserState>, Failure> {
    let Json(user) = current(api, name.clone()).await?;
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        tokens::describe(state, &maker::issued_tokens(state, &name)?, now)
    };
    let mut issued_keys = api.node.meta().read(Freshness::Local, read).await?;
    issued_keys.retain(|key| !key.expired);
    Ok(Json(api::UserState { user, issued_keys }))
}

/// Sets or removes a user's display name.
///
/// Requires that user or an administrator.
#[utoipa::path(put, path = "/api/v1/users/{name}/display-name", request_body = api::SetDisplayName,
    responses((status = 200, body = api::User)))]
async fn set_display_name(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(set): Json<api::SetDisplayName>,
) -> Result<Json<api::User>, Failure> {
    let user = named(UserName::new(&name))?;
    let name = Label::new(set.display_name.trim()).map_err(|_| {
        Failure::invalid("a display name has at most 128 bytes and no control characters")
    })?;
    let op = AccountOp::SetDisplayName { user: user.clone(), name };
    proposed(&api, &caller, &headers, op.into()).await?;
    current(&api, user).await
}

/// Revokes a user's tokens, device passwords and S3 keys, and returns them.
///
/// The token of this request stays valid. If the cluster's last administrator token is among the
/// others, it stays too and the status is 409. Requires that user or an administrator.
#[utoipa::path(delete, path = "/api/v1/users/{name}/tokens",
    responses((status = 200, body = api::Tokens), (status = 409, body = api::Problem)))]
async fn revoke_keys(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::Tokens>, Failure> {
    let user = named(UserName::new(&name))?;
    caller.must_be(&user)?;
    let now = api.node.env().wall();
    let credential = caller.credential_id();
    let read = move |state: &dyn Source| {
        if query::user(state, &user)?.is_none() {
            return Ok(Err(Refusal::NoUser { user: user.clone() }));
        }
        let opener = accounts::query::session(state, credential)?.and_then(|it| it.token);
        let in_use = maker::with_ancestors(state, opener.unwrap_or(credential))?;
        let mut others = query::tokens(state, Some(&user), None, usize::MAX)?;
        others.retain(|token| !in_use.contains(&token.id));
        tokens::describe(state, &others, now).map(Ok)
    };
    let tokens = api.node.meta().read(Freshness::Latest, read).await?.map_err(Fault::from)?;
    let mut conflict = None;
    // The newest go first, so that an administrator token that must stay is the oldest.
    for token in tokens.iter().rev() {
        let op = Op::RevokeToken { id: id_of(&token.id, "a token")? };
        match proposed(&api, &caller, &HeaderMap::new(), op).await {
            Err(Failure(fault)) if fault.kind == Kind::Conflict => {
                let detail = format!("revoked all keys but token {}: {}", token.id, fault.detail);
                conflict = Some(Failure(Fault { detail, ..fault }));
            }
            Err(Failure(fault)) if fault.kind != Kind::NotFound => return Err(Failure(fault)),
            Ok(_) | Err(_) => {}
        }
    }
    conflict.map_or(Ok(Json(api::Tokens { tokens, next: None })), Err)
}
