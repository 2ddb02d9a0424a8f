//! `/api/v1/session`: browser sign-in and sign-out.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use axum::{Extension, Json};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::{self as api, SecretText};
use protocol_base::limits::LOGIN_TTL_MS_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::{self, LoginOp};
use protocol_metadata::metadata::{Label, Op, Source};
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tracing::warn;

use super::{browser_sessions, documents};
use crate::common::auth::{Caller, Credential, INVALID_TOKEN, LOCAL_FIRST, unauthorized};
use crate::common::client::context_of;
use crate::common::problem::Failure;
use crate::common::session_store::LocalSession;
use crate::common::{Api, Services, body, cookie};
use crate::token;

/// Limits on a body that is read before the client is authenticated.
const BODY_BYTES_MAX: usize = 8192;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

const TOKEN_SESSION_MS: u64 = 7 * 86_400_000;
pub(super) const PASSWORD_SESSION_MS: u64 = LOGIN_TTL_MS_MAX;

/// How long signing in waits for the leader before it opens a peer-local session instead.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long signing out, or looking up a session that this peer does not know, waits for the leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) const WRONG_PASSWORD: &str = "the user name or the password is wrong";

/// The `Set-Cookie` headers of a response.
pub(super) type Cookies = AppendHeaders<Vec<(HeaderName, String)>>;

/// Signs in: exchanges a token, or a user name and password, for a session cookie.
///
/// The session is valid on every peer, for 30 days with a password and seven with a token. Without
/// quorum, it is valid only on this peer, until the peer restarts.
/// This request, and every write that uses the cookie, must send `X-Shoal-CSRF: 1`.
#[utoipa::path(post, path = "/api/v1/session", request_body = api::SignIn, security(()),
    params(("X-Shoal-CSRF" = String, Header)),
    responses((status = 200, body = api::User), (status = 401, body = api::Problem),
        (status = 429, body = api::Problem)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
    body: Body,
) -> Result<Response, Failure> {
    let form = r#"{"token": "TOKEN"} or {"user": "NAME", "password": "PASSWORD"}"#;
    let sign_in: api::SignIn = anonymous_body(&api, &request, body, form).await?;
    let context = context_of(&request.extensions);
    let (caller, lifetime_ms, rejection) = match (sign_in.token, sign_in.user, sign_in.password) {
        (Some(SecretText(token)), None, None) => {
            let token = Credential::Token(token::hash_of(token.trim()));
            let caller = token.caller(&api, &services, attempts(&api)).await?;
            (caller.map(|caller| caller.with_context(context)), TOKEN_SESSION_MS, INVALID_TOKEN)
        }
        (None, Some(user), Some(SecretText(password))) => {
            let freshness = if has_quorum(&api) { Freshness::Latest } else { Freshness::Local };
            let given = (user.as_str(), password.as_str());
            let caller = Caller::by_password(&api, &services, given, context, freshness).await?;
            (caller, PASSWORD_SESSION_MS, WRONG_PASSWORD)
        }
        _ => return Err(invalid_body(form)),
    };
    let Some(caller) = caller else { return Ok(unauthorized(rejection)) };
    Ok(match open(&api, &services, &request, &caller, lifetime_ms).await? {
        Some(cookies) => (cookies, Json(documents::user(&caller.principal))).into_response(),
        None => unauthorized(rejection),
    })
}

/// Returns the signed-in user, or null. Works without quorum.
#[utoipa::path(get, path = "/api/v1/session", security(()), responses((status = 200, body = api::Session)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    headers: HeaderMap,
) -> Result<Json<api::Session>, Failure> {
    let caller = match Credential::of(&services, &Method::GET, &headers)? {
        Some(credential) => find(&api, &services, credential).await?,
        None => None,
    };
    Ok(Json(api::Session { user: caller.map(|caller| documents::user(&caller.principal)) }))
}

/// Signs out: ends the session and clears its cookie.
///
/// Without quorum, the session ends on this peer at once, and on the others when the quorum returns.
#[utoipa::path(delete, path = "/api/v1/session", security(()),
    params(("X-Shoal-CSRF" = String, Header)), responses((status = 204)))]
pub(super) async fn delete(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    request: Parts,
) -> Result<Response, Failure> {
    cookie::check_csrf(&request.method, &request.headers)?;
    close(&api, &services, &request.headers).await?;
    let names = [&services.cookie_names.cluster, &services.cookie_names.peer];
    let cookies = names.map(|name| cookie::set(&request, name, "", Duration::ZERO));
    Ok((StatusCode::NO_CONTENT, AppendHeaders(cookies)).into_response())
}

/// Reads the JSON body of a request that carries its own secret. `form` shows a valid body.
pub(super) async fn anonymous_body<T: DeserializeOwned>(
    api: &Api,
    request: &Parts,
    body: Body,
    form: &str,
) -> Result<T, Failure> {
    let env = api.node.env();
    let pieces = body::pieces(env.clone(), body);
    cookie::check_csrf(&request.method, &request.headers)?;
    let json = env.within(BODY_TIMEOUT, body::whole(pieces, BODY_BYTES_MAX)).await;
    let json = json.ok_or_else(|| Failure::invalid("timed out reading the request body"))??;
    // The parser's own message could quote the secret.
    serde_json::from_slice(&json).map_err(|_| invalid_body(form))
}

fn invalid_body(form: &str) -> Failure {
    Failure::invalid(format!("the request body must be {form}"))
}

/// Returns 256 random bits in hexadecimal.
pub(super) fn new_secret(api: &Api) -> String {
    let mut secret = [0_u8; 32];
    api.node.env().fill_secret(&mut secret);
    hex::encode(secret)
}

fn has_quorum(api: &Api) -> bool {
    api.node.meta().check_quorum_contact().is_ok()
}

fn attempts(api: &Api) -> &'static [Freshness] {
    if has_quorum(api) { LOCAL_FIRST } else { &[Freshness::Local] }
}

/// Looks up a credential. Waits only briefly for one that another peer may just have created.
async fn find(
    api: &Api,
    services: &Services,
    credential: Credential,
) -> Result<Option<Caller>, Fault> {
    let caller = credential.local_caller(api, services).await?;
    if caller.is_some() || !has_quorum(api) {
        return Ok(caller);
    }
    let timeout = api.node.meta().timeouts().scale(LEADER_TIMEOUT);
    let latest = credential.caller(api, services, &[Freshness::Latest]);
    Ok(api.node.env().within(timeout, latest).await.and_then(Result::ok).flatten())
}

/// Replaces the browser's session with one for `caller`, who presented a token or a password.
/// Returns `None` if that has been revoked.
pub(super) async fn open(
    api: &Arc<Api>,
    services: &Services,
    request: &Parts,
    caller: &Caller,
    lifetime_ms: u64,
) -> Result<Option<Cookies>, Failure> {
    let user = caller.user().name.clone();
    let read = move |state: &dyn Source| accounts::query::signed_out(state, &user);
    let signed_out = api.node.meta().read(Freshness::Local, read).await?;
    let mut replicated = None;
    if has_quorum(api) {
        match replicate(api, &request.headers, caller, lifetime_ms).await {
            Ok(secret) => replicated = Some(secret),
            Err(fault) if fault.kind == Kind::Denied => return Ok(None),
            Err(fault) => warn!(err = %fault, "a new session is valid only on this peer"),
        }
    }
    close(api, services, &request.headers).await?;
    let names = &services.cookie_names;
    let lifetime = Duration::from_millis(lifetime_ms);
    let (name, unused, secret) = match replicated {
        Some(secret) => (&names.cluster, &names.peer, secret),
        None => {
            let secret = new_secret(api);
            let user = caller.user().name.clone();
            let credential = caller.credential_id();
            let expires = api.now().after(lifetime);
            let session = LocalSession { user, credential, signed_out, expires };
            services.sessions().insert(token::hash_of(&secret), session);
            (&names.peer, &names.cluster, secret)
        }
    };
    let mut cookies = vec![cookie::set(request, name, &secret, lifetime)];
    if cookie::secret_in(&request.headers, unused).is_some() {
        cookies.push(cookie::set(request, unused, "", Duration::ZERO));
    }
    Ok(Some(AppendHeaders(cookies)))
}

/// Commits a new session, and returns its secret.
async fn replicate(
    api: &Api,
    headers: &HeaderMap,
    caller: &Caller,
    ttl_ms: u64,
) -> Result<String, Fault> {
    let meta = caller.meta(api);
    let secret = new_secret(api);
    let client = client_of(headers);
    let op = LoginOp::OpenSession { secret_hash: token::hash_of(&secret), ttl_ms, client };
    let outcome = meta.propose(Op::Login(op), caller.actor(), SIGN_IN_TIMEOUT).await?;
    let id = outcome.created_id().ok_or_else(documents::unexpected_outcome)?;
    // Routes that work without quorum look only at this peer's copy.
    meta.reach(Freshness::Since(id)).await?;
    Ok(secret)
}

/// Describes the browser that sent a request.
pub(super) fn client_of(headers: &HeaderMap) -> Label {
    let user_agent = headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok());
    browser_sessions::describe_client(user_agent.unwrap_or_default())
}

/// Ends the sessions in a request's cookies.
pub(super) async fn close(
    api: &Arc<Api>,
    services: &Services,
    headers: &HeaderMap,
) -> Result<(), Fault> {
    if let Some(secret) = cookie::secret_in(headers, &services.cookie_names.peer) {
        services.sessions().remove(&secret);
    }
    let Some(secret) = cookie::secret_in(headers, &services.cookie_names.cluster) else {
        return Ok(());
    };
    let Some(caller) = find(api, services, Credential::Session(secret)).await? else {
        return Ok(());
    };
    if !services.sessions().close(secret) {
        return Ok(());
    }
    // Each session starts this task once, so the limits on sessions bound the tasks.
    let (weak, meta, (done, committed)) =
        (Arc::downgrade(api), caller.meta(api), oneshot::channel());
    api.node.env().spawn("http.sign_out", async move {
        while weak.upgrade().is_some_and(|api| !api.is_stopping()) {
            let op = Op::Login(LoginOp::CloseSession { id: caller.credential_id() });
            let result = meta.propose(op, caller.actor(), SIGN_IN_TIMEOUT).await;
            if !result.is_err_and(|fault| fault.kind == Kind::Unavailable) {
                break;
            }
            meta.env().sleep_until(meta.env().now().after(LEADER_TIMEOUT)).await;
        }
        // The request may have stopped waiting.
        done.send(()).ok();
    });
    if has_quorum(api) {
        let timeout = api.node.meta().timeouts().scale(LEADER_TIMEOUT);
        api.node.env().within(timeout, committed).await;
    }
    Ok(())
}
