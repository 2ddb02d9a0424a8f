//! One-time links with which users set their own password.
//!
//! The secret is in the link's fragment and then in request bodies, so no log has it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use node_peer::objects::{new_request, propose};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::{self as api, SecretText};
use protocol_base::Fault;
use protocol_base::limits::INVITATION_TTL_MS;
use protocol_metadata::metadata::accounts::{self, AccountRefusal, Invitation, LoginOp};
use protocol_metadata::metadata::{Actor, Op, Source, UserName};
use utoipa_axum::router::OpenApiRouter;

use super::passwords::sign_in_after;
use super::{documents, named, proposed, session};
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services, passwords};
use crate::token;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(create, revoke))
}

/// Returns the routes for which the invitation is the credential.
pub(super) fn anonymous_routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(check)).routes(routes!(accept))
}

/// Creates a one-time link with which a user sets their password. It appears only in this response.
///
/// It replaces the user's earlier invitation. Their current password works until the link is used.
/// Requires an administrator whose token does not expire.
#[utoipa::path(post, path = "/api/v1/users/{name}/invitation", request_body = api::NewInvitation,
    responses((status = 201, body = api::InvitationLink)))]
async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    Json(create): Json<api::NewInvitation>,
) -> Result<(StatusCode, Json<api::InvitationLink>), Failure> {
    let user = named(UserName::new(&name))?;
    let secret = session::new_secret(&api);
    let secret_hash = token::hash_of(&secret);
    let ttl_ms = create.expires_in_ms.unwrap_or(INVITATION_TTL_MS);
    let op = LoginOp::Invite { user: user.clone(), secret_hash, ttl_ms };
    // A client's idempotency key is not used: a replay would return a secret that was not stored.
    proposed(&api, &caller, &HeaderMap::new(), Op::Login(op)).await?;
    let invitation = document(&stored(&api, secret_hash).await?);
    let path = SecretText(format!("/#/invitation?secret={secret}"));
    let read = move |state: &dyn Source| accounts::query::password(state, &user);
    let is_reset = api.node.meta().read(Freshness::Local, read).await?.is_some();
    let link = api::InvitationLink { invitation, secret: SecretText(secret), path, is_reset };
    Ok((StatusCode::CREATED, Json(link)))
}

/// Revokes a user's invitation.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/users/{name}/invitation", responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = LoginOp::RevokeInvitation { user: named(UserName::new(&name))? };
    proposed(&api, &caller, &headers, Op::Login(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the user whom an invitation is for, without using it up.
#[utoipa::path(post, path = "/api/v1/invitation/check", request_body = api::CheckInvitation,
    security(()), params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 200, body = api::Invitation), (status = 403, body = api::Problem)))]
async fn check(
    State(api): State<Arc<Api>>,
    request: Parts,
    body: Body,
) -> Result<Json<api::Invitation>, Failure> {
    let form = r#"{"secret": "SECRET"}"#;
    let check: api::CheckInvitation = session::anonymous_body(&api, &request, body, form).await?;
    Ok(Json(document(&unexpired(&api, &check.secret).await?)))
}

/// Uses an invitation: sets the user's password and signs them in.
#[utoipa::path(post, path = "/api/v1/invitation/accept", request_body = api::AcceptInvitation,
    security(()), params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 200, body = api::User), (status = 403, body = api::Problem)))]
async fn accept(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
    body: Body,
) -> Result<Response, Failure> {
    let form = r#"{"secret": "SECRET", "password": "PASSWORD"}"#;
    let accept: api::AcceptInvitation = session::anonymous_body(&api, &request, body, form).await?;
    // Without a valid secret, a client causes neither hashing nor a log entry.
    let Invitation { user, secret_hash, .. } = unexpired(&api, &accept.secret).await?;
    passwords::check_new(&accept.password.0)?;
    let hash = services.passwords.hash(api.node.env(), &accept.password.0).await?;
    let op = Op::Login(LoginOp::AcceptInvitation { user: user.clone(), secret_hash, hash });
    let outcome = propose(api.node.meta(), new_request(api.node.env()), op, Actor::System).await?;
    let (caller, cookies) = sign_in_after(&api, &services, &request, user, outcome).await?;
    Ok((cookies, Json(documents::user(&caller.principal))).into_response())
}

async fn stored(api: &Api, secret_hash: [u8; 32]) -> Result<Invitation, Fault> {
    let read = move |state: &dyn Source| {
        let Some(found) = accounts::query::invitation(state, &secret_hash)? else {
            return Ok(None);
        };
        Ok(accounts::query::may_accept_invitation(state, &found.user)?.then_some(found))
    };
    let found = api.node.meta().read(Freshness::Latest, read).await?;
    found.ok_or_else(|| AccountRefusal::InvalidInvitation.into())
}

async fn unexpired(api: &Api, SecretText(secret): &SecretText) -> Result<Invitation, Fault> {
    let invitation = stored(api, token::hash_of(secret.trim())).await?;
    if api.node.env().wall() >= invitation.expires {
        return Err(AccountRefusal::InvalidInvitation.into());
    }
    Ok(invitation)
}

fn document(invitation: &Invitation) -> api::Invitation {
    let expires = documents::time_text(invitation.expires);
    api::Invitation { user: invitation.user.to_string(), expires }
}
