//! `/api/v1/session`: browser sign-in, the session cookie and CSRF protection.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use protocol::{Fault, Kind, PeerId, api};

use super::auth::{Credential, INVALID_TOKEN, LOCAL_FIRST, unauthorized};
use super::problem::Failure;
use super::server::Tls;
use super::session_store::{SESSION_LIFETIME, SecretHash};
use super::{Api, Services, body, documents};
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
    let caller = if api.node.meta().in_touch().is_ok() {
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

/// Returns a peer's cookie name. Browsers share cookies between the ports of a host.
pub(super) fn cookie_name(peer: PeerId) -> String {
    let id = peer.to_string();
    format!("shoal_session_{}", &id[id.len() - 12..])
}

/// Returns the session that a request's cookie names.
pub(super) fn from_cookie(services: &Services, headers: &HeaderMap) -> Option<SecretHash> {
    headers.get_all(header::COOKIE).iter().find_map(|line| {
        // Cookies of other applications on this host need not be ASCII.
        let line = String::from_utf8_lossy(line.as_bytes());
        let mut cookies = line.split(';').filter_map(|cookie| cookie.trim().split_once('='));
        cookies.find(|(name, _)| *name == services.cookie_name).map(|(_, id)| token::hash_of(id))
    })
}

/// Rejects a request that another origin could have made the browser send.
///
/// `SameSite` is not enough, because other ports and subdomains count as the same site. They cannot
/// add a custom header without a CORS preflight, which this server never grants.
pub(super) fn check_csrf(method: &Method, headers: &HeaderMap) -> Result<(), Fault> {
    let site = headers.get("sec-fetch-site");
    let detail = if site.is_some_and(|site| site != "same-origin" && site != "none") {
        "a session cannot be used from another origin; open the console or send a bearer token"
    } else if !method.is_safe() && !headers.contains_key("x-shoal-csrf") {
        "session requests other than GET and HEAD require the header X-Shoal-CSRF: 1"
    } else {
        return Ok(());
    };
    Err(Fault::new(Kind::Denied, detail))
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
