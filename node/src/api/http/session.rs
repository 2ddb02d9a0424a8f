//! `/api/v1/session`: browser sign-in and sign-out.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use protocol::api;

use super::documents;
use super::server::Tls;
use crate::api::common::auth::{Credential, INVALID_TOKEN, LOCAL_FIRST, unauthorized};
use crate::api::common::cookie::{check_csrf, from_cookie};
use crate::api::common::problem::Failure;
use crate::api::common::session_store::SESSION_LIFETIME;
use crate::api::common::{Api, Services, body};
use crate::api::token;
use crate::env::Env;

/// Limits on the sign-in body, which is read before the client is authenticated.
const BODY_BYTES_MAX: usize = 4096;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Signs in: exchanges a token for a session cookie.
///
/// Works without quorum. The session is valid on this peer for seven days, or until the peer restarts
/// or the token expires.
/// This request, and every write that uses the cookie, must send `X-Shoal-CSRF: 1`.
#[utoipa::path(post, path = "/api/v1/session", request_body = api::CreateSession, security(()),
    params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 200, body = api::UserDetails), (status = 401, body = api::Problem)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
    body: axum::body::Body,
) -> Result<Response, Failure> {
    let env = api.node.env();
    let pieces = body::pieces(env.clone(), body);
    check_csrf(&request.method, &request.headers)?;
    let json = env.within(BODY_TIMEOUT, body::whole(pieces, BODY_BYTES_MAX)).await;
    let json = json.ok_or_else(|| Failure::invalid("timed out reading the request body"))??;
    // The parser's own message could quote the token.
    let api::CreateSession { token } = serde_json::from_slice(&json)
        .map_err(|_| Failure::invalid(r#"the request body must be {"token": "TOKEN"}"#))?;
    let token = token::hash_of(token.trim());
    let credential = Credential::Token(token);
    let caller = if api.node.meta().check_quorum_contact().is_ok() {
        credential.caller(&api, &services, LOCAL_FIRST).await?
    } else {
        credential.local_caller(&api, &services).await?
    };
    let Some(caller) = caller else { return Ok(unauthorized(INVALID_TOKEN)) };
    end_session(&services, &request.headers);
    let mut secret = [0; 16];
    env.fill_secret(&mut secret);
    let id = format!("{:032x}", u128::from_le_bytes(secret));
    services.sessions().insert(token::hash_of(&id), token, env.now());
    let cookie = set_cookie(&services, &request, &id, SESSION_LIFETIME);
    Ok(([cookie], Json(documents::user(&caller.principal))).into_response())
}

/// Returns the signed-in user, or null. Works without quorum.
#[utoipa::path(get, path = "/api/v1/session", security(()), responses((status = 200, body = api::SessionDetails)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    headers: HeaderMap,
) -> Result<Json<api::SessionDetails>, Failure> {
    let caller = match Credential::of(&services, &Method::GET, &headers)? {
        Some(credential) => credential.local_caller(&api, &services).await?,
        None => None,
    };
    Ok(Json(api::SessionDetails { user: caller.map(|caller| documents::user(&caller.principal)) }))
}

/// Signs out: invalidates the session and clears its cookie.
#[utoipa::path(delete, path = "/api/v1/session", security(()),
    params(("X-Shoal-CSRF" = String, Header)), responses((status = 204)))]
pub(super) async fn delete(
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
) -> Result<Response, Failure> {
    check_csrf(&request.method, &request.headers)?;
    end_session(&services, &request.headers);
    let cookie = set_cookie(&services, &request, "", Duration::ZERO);
    Ok((StatusCode::NO_CONTENT, [cookie]).into_response())
}

fn end_session(services: &Services, headers: &HeaderMap) {
    if let Some(session) = from_cookie(services, headers) {
        services.sessions().remove(&session);
    }
}

fn set_cookie(
    services: &Services,
    request: &Parts,
    id: &str,
    lifetime: Duration,
) -> (HeaderName, String) {
    let (name, seconds) = (&services.cookie_name, lifetime.as_secs());
    let secure = if is_https(request) { "; Secure" } else { "" };
    let cookie =
        format!("{name}={id}; Path=/api/v1; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
    (header::SET_COOKIE, cookie)
}

/// Proxy headers need no trust here: forging one only restricts the sender's own cookie.
fn is_https(request: &Parts) -> bool {
    let header = |name: &str| {
        let value = request.headers.get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_ascii_lowercase().replace('"', "")
    };
    request.extensions.get::<Tls>().is_some()
        || header("origin").starts_with("https://")
        || header("x-forwarded-proto").starts_with("https")
        || header("forwarded").contains("proto=https")
}
