//! `shoal session`: lists and ends sign-ins.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::home::whoami;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{BrowserSession, BrowserSessions};
use reqwest::Method;
use serde_json::json;

use crate::args::SessionCommand;
use crate::render::done;

/// Runs a `shoal session` subcommand.
pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &SessionCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        SessionCommand::Ls { user } => list_sessions(endpoints, user.as_deref(), json).await,
        SessionCommand::Revoke { id: Some(id), .. } => {
            let (path, operation) =
                (format!("sessions/{}", segment(id)), format!("revoke session {id}"));
            ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
            if json {
                return output::json(&json!({ "id": id }));
            }
            output::line(&output::plain(&format!("revoked session {id}")))
        }
        SessionCommand::Revoke { id: None, user, .. } => {
            let user = match user {
                Some(user) => user.clone(),
                None => whoami(endpoints).await?.name,
            };
            let operation = format!("revoke the sessions of {user}");
            let request = ApiRequest::write(Method::DELETE, "sessions", operation);
            request.parameter("user", &user).execute(endpoints).await?;
            done(&user, &format!("revoked all sessions of {user}"), json)
        }
    }
}

async fn list_sessions(
    endpoints: &Endpoints,
    user: Option<&str>,
    json: bool,
) -> Result<(), Failure> {
    let request = ApiRequest::get("sessions", "list sessions").parameter_if("user", user);
    let mut pages = Pages::new(endpoints, request, None, None);
    let mut all = BrowserSessions { sessions: Vec::new(), next: None };
    while let Some(page) = pages.next::<BrowserSessions>().await? {
        all.sessions.extend(page.sessions);
    }
    if json {
        return output::json(&all);
    }
    let row = |session: BrowserSession| {
        let BrowserSession { id, user, token, created, expires, address, client, oidc, .. } =
            session;
        let without_token = if oidc { "oidc" } else { "password" };
        let method = token.map_or(without_token.to_owned(), |id| format!("token:{id}"));
        let [created, expires] = [created, expires].map(|time| output::time_text(&time));
        [id, user, method, created, expires, address.unwrap_or_else(|| "-".to_owned()), client]
    };
    let rows: Vec<_> = all.sessions.into_iter().map(row).collect();
    let headings = ["ID", "USER", "METHOD", "CREATED", "EXPIRES", "ADDRESS", "CLIENT"];
    output::narrowing_table(&headings, &rows, &["EXPIRES"])
}
