//! `/api/v1/sessions`: lists and revokes the sessions of signed-in browsers.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_runtime::env::Env;
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::accounts::{self, LoginOp, LoginSession};
use protocol_metadata::metadata::{Label, Op, Refusal, Source, UserName, query};
use utoipa_axum::router::OpenApiRouter;

use super::{documents, id_of, limit_of, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

/// Words of a `User-Agent` header and their meanings. Order matters, because a browser's header also names
/// browsers later in this list.
const BROWSERS: [(&str, &str); 7] = [
    ("Edg", "Edge"),
    ("OPR/", "Opera"),
    ("Firefox/", "Firefox"),
    ("FxiOS/", "Firefox"),
    ("CriOS/", "Chrome"),
    ("Chrome/", "Chrome"),
    ("Safari/", "Safari"),
];
const SYSTEMS: [(&str, &str); 7] = [
    ("Windows", "Windows"),
    ("iPhone", "iPhone"),
    ("iPad", "iPad"),
    ("Android", "Android"),
    ("CrOS", "ChromeOS"),
    ("Macintosh", "macOS"),
    ("Linux", "Linux"),
];

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(list, revoke_all)).routes(routes!(revoke))
}

/// Lists the caller's browser sessions, or all of them for an administrator.
///
/// Only an administrator can name another `user`. Sessions that only one peer knows are not listed.
#[utoipa::path(get, path = "/api/v1/sessions",
    params(("user" = Option<String>, Query), ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::BrowserSessions)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::BrowserSessions>, Failure> {
    let mut params = Params::new(query);
    let own = (!caller.is_admin()).then(|| caller.user().name.clone());
    let of = named_user(&caller, &mut params)?.or(own);
    let after = params.take("after")?.map(|text| id_of(&text, "a session")).transpose()?;
    let limit = limit_of(&mut params)?;
    let read = move |state: &dyn Source| {
        if let Some(user) = &of
            && query::user(state, user)?.is_none()
        {
            return Ok(Err(Refusal::NoUser { user: user.clone() }));
        }
        let mut found = Vec::new();
        for session in accounts::query::sessions(state, of.as_ref(), after, limit)? {
            // A password's sessions end with it, so any other session without a token is the provider's.
            let is_oidc = session.token.is_none()
                && accounts::query::password(state, &session.user)?.is_none();
            found.push((session, is_oidc));
        }
        Ok(Ok(found))
    };
    let found = api.node.meta().read(GUARDED, read).await?.map_err(Fault::from)?;
    let next = found.last().filter(|_| found.len() == limit).map(|(last, _)| last.id.to_string());
    let now = api.node.env().wall();
    let open = found.iter().filter(|(session, _)| now < session.expires);
    let sessions = open.map(|(session, is_oidc)| document(session, *is_oidc, &caller)).collect();
    Ok(Json(api::BrowserSessions { sessions, next }))
}

/// Ends all sessions of the caller, or of another `user` for an administrator.
#[utoipa::path(delete, path = "/api/v1/sessions", params(("user" = Option<String>, Query)),
    responses((status = 204)))]
async fn revoke_all(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let user = named_user(&caller, &mut Params::new(query))?;
    let user = user.unwrap_or_else(|| caller.user().name.clone());
    proposed(&api, &caller, &headers, Op::Login(LoginOp::CloseSessions { user })).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends one session.
///
/// Requires its user or an administrator.
#[utoipa::path(delete, path = "/api/v1/sessions/{id}", responses((status = 204)))]
async fn revoke(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = LoginOp::CloseSession { id: id_of(&id, "a session")? };
    proposed(&api, &caller, &headers, Op::Login(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Takes the `user` parameter, which must be the caller unless they are an administrator.
fn named_user(caller: &Caller, params: &mut Params) -> Result<Option<UserName>, Failure> {
    let Some(text) = params.take("user")? else { return Ok(None) };
    let user = named(UserName::new(&text))?;
    caller.must_be(&user)?;
    Ok(Some(user))
}

fn document(session: &LoginSession, oidc: bool, caller: &Caller) -> api::BrowserSession {
    api::BrowserSession {
        id: session.id.to_string(),
        user: session.user.to_string(),
        token: session.token.map(|id| id.to_string()),
        created: documents::time_text(session.created),
        expires: documents::time_text(session.expires),
        address: session.address.map(|address| address.to_string()),
        client: session.client.to_string(),
        current: session.id == caller.credential_id(),
        oidc,
    }
}

/// Shortens a `User-Agent` header to what lets a person recognise their device.
pub(super) fn describe_client(user_agent: &str) -> Label {
    let first = |names: &[(&str, &'static str)]| {
        names.iter().find(|(word, _)| user_agent.contains(*word)).map(|(_, name)| *name)
    };
    let product = user_agent.split([' ', '/']).next().unwrap_or_default();
    let browser = first(&BROWSERS).unwrap_or(product);
    let text =
        first(&SYSTEMS).map_or(browser.to_owned(), |system| format!("{browser} on {system}"));
    Label::new(&text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::describe_client;

    #[test]
    fn names_the_browser_and_the_system() {
        for (user_agent, expected) in [
            ("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox/140.0", "Firefox on Linux"),
            ("Mozilla/5.0 (Windows NT 10.0) Chrome/1 Safari/2 Edg/3", "Edge on Windows"),
            ("Mozilla/5.0 (Linux; Android 10) Chrome/1 Mobile Safari/2", "Chrome on Android"),
            ("Mozilla/5.0 (iPhone; CPU OS 18 like Mac OS X) Safari/1", "Safari on iPhone"),
            ("curl/8.0", "curl"),
            ("", ""),
        ] {
            assert_eq!(describe_client(user_agent).as_str(), expected);
        }
        assert_eq!(describe_client(&"x".repeat(1000)).as_str(), "");
    }
}
