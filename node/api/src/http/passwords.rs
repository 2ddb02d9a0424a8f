//! `/api/v1/users/{name}/password` and `/api/v1/login`: sets passwords, and exchanges one for a
//! token that lasts until the logout.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use node_services::meta::Freshness;
use protocol_api::{self as api, SecretText};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::credential::{self, Secret};
use protocol_metadata::metadata::accounts::{AccountOp, AccountRefusal, LoginOp};
use protocol_metadata::metadata::{Op, Outcome, Principal, Source, UserName, query};
use utoipa_axum::router::OpenApiRouter;

use super::session::{self, Cookies, PASSWORD_SESSION_MS, WRONG_PASSWORD};
use super::{documents, named, proposed, tokens};
use crate::common::auth::{self, Caller, Credential, unauthorized};
use crate::common::client::context_of;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services, passwords};
use crate::token;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(set, remove)).routes(routes!(log_out))
}

/// Returns the routes that need no other credential.
pub(super) fn anonymous_routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(login))
}

/// Sets a user's password, and ends their sessions, other logins and invitation.
///
/// A reset, which is a change without the old password or a credential that was made with it, also
/// ends every such credential. Requires an administrator, or the user and their current password if they have one. A token that
/// expires cannot set a password. A browser that changes its own password gets a new session.
#[utoipa::path(put, path = "/api/v1/users/{name}/password", request_body = api::SetPassword,
    responses((status = 204), (status = 429, body = api::Problem)))]
async fn set(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(credential): Extension<Credential>,
    caller: Caller,
    Path(name): Path<String>,
    request: Parts,
    Json(set): Json<api::SetPassword>,
) -> Result<Response, Failure> {
    let user = named(UserName::new(&name))?;
    caller.must_be(&user)?;
    passwords::check_new(&set.password.0)?;
    let mut verified = None;
    if let Some(SecretText(current)) = &set.current_password {
        let given = (user.as_str(), current.as_str());
        let context = context_of(&request.extensions);
        let found = Caller::by_password(&api, &services, given, context, Freshness::Latest).await?;
        let found = found.ok_or_else(|| Fault::from(AccountRefusal::WrongPassword))?;
        verified = Some(found.credential_id());
    }
    let hash = services.passwords.hash(api.node.env(), &set.password.0).await?;
    let op = LoginOp::SetPassword { user: user.clone(), hash, verified };
    // A client's idempotency key is not used: each attempt has another salt.
    let outcome = proposed(&api, &caller, &HeaderMap::new(), Op::Login(op)).await?;
    if user != caller.user().name || matches!(credential, Credential::Token(_) | Credential::Socket)
    {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let (_, cookies) = sign_in_after(&api, &services, &request, user, outcome).await?;
    Ok((StatusCode::NO_CONTENT, cookies).into_response())
}

/// Opens a session with the password that a command has just set.
pub(super) async fn sign_in_after(
    api: &Arc<Api>,
    services: &Services,
    request: &Parts,
    user: UserName,
    outcome: Outcome,
) -> Result<(Caller, Cookies), Failure> {
    let id = outcome.created_id().ok_or_else(documents::unexpected_outcome)?;
    let conflict = || Fault::new(Kind::Conflict, "the user was changed by another request");
    let read = move |state: &dyn Source| Principal::named(state, &user);
    let principal = api.node.meta().read(Freshness::Since(id), read).await?.ok_or_else(conflict)?;
    let caller = Caller::new(principal, id).with_context(context_of(&request.extensions));
    let cookies = session::open(api, services, request, &caller, PASSWORD_SESSION_MS).await?;
    Ok((caller, cookies.ok_or_else(conflict)?))
}

/// Removes a user's password, and ends what a reset ends.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/users/{name}/password", responses((status = 204)))]
async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = LoginOp::RemovePassword { user: named(UserName::new(&name))? };
    proposed(&api, &caller, &headers, Op::Login(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Creates a token for a user who presents their password. The secret appears only in this response.
///
/// If the request's bearer token is a lasting login of that user, the response has that token again.
#[utoipa::path(post, path = "/api/v1/login", request_body = api::Login, security(()),
    params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 201, body = api::Secret), (status = 401, body = api::Problem),
        (status = 429, body = api::Problem)))]
async fn login(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
    body: Body,
) -> Result<Response, Failure> {
    let form =
        r#"{"user": "NAME", "password": "PASSWORD"}, and can add "label" and "expires_in_ms""#;
    let login: api::Login = session::anonymous_body(&api, &request, body, form).await?;
    let given = (login.user.as_str(), login.password.0.as_str());
    let context = context_of(&request.extensions);
    let caller = Caller::by_password(&api, &services, given, context, Freshness::Latest).await?;
    let Some(caller) = caller else { return Ok(unauthorized(WRONG_PASSWORD)) };
    let api::Login { label, expires_in_ms, .. } = login;
    let secret = match held_login(&api, &caller, &request.headers).await? {
        Some(held) if expires_in_ms.is_none() => held,
        Some(_) | None => {
            let new = api::NewToken { label, expires_in_ms, ..api::NewToken::default() };
            tokens::issue_bearer(&api, &caller, Secret::Login, new).await?
        }
    };
    Ok((StatusCode::CREATED, Json(secret)).into_response())
}

/// Returns the request's bearer token, if it is a login of the caller that does not expire.
async fn held_login(
    api: &Api,
    caller: &Caller,
    headers: &HeaderMap,
) -> Result<Option<api::Secret>, Fault> {
    let Some(token) = auth::bearer_token(headers).map(str::to_owned) else { return Ok(None) };
    let (hash, name) = (token::hash_of(&token), caller.user().name.clone());
    let read = move |state: &dyn Source| {
        let Some((user, id)) = query::user_of_token(state, &hash)? else { return Ok(None) };
        let is_lasting = query::token_expiry(state, id)?.is_none();
        Ok((user.name == name && is_lasting && credential::is_login(state, id)?).then_some(id))
    };
    let id = api.node.meta().read(Freshness::Local, read).await?;
    let user = caller.user().name.to_string();
    Ok(id.map(|id| api::Secret { id: id.to_string(), user, token, expires: None }))
}

/// Ends the password login that sends this request. What was made with it stays.
///
/// The status is 409 for any other kind of token.
#[utoipa::path(post, path = "/api/v1/logout",
    responses((status = 204), (status = 409, body = api::Problem)))]
async fn log_out(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    proposed(&api, &caller, &headers, AccountOp::LogOut.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}
