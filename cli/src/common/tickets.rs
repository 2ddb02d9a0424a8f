//! Lists and revokes the tickets that admit a machine or a friend.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::Invites;
use reqwest::Method;
use serde_json::json;

/// Lists the unused tickets of the collection at `path`.
pub(crate) async fn list_tickets(
    endpoints: &Endpoints,
    path: &str,
    json: bool,
) -> Result<(), Failure> {
    let invites: Invites = ApiRequest::get(path, "list tickets").send(endpoints).await?;
    if json {
        return output::json(&invites);
    }
    let rows =
        invites.invites.into_iter().map(|it| [it.id, output::time_text(&it.expires), it.label]);
    output::table(["ID", "EXPIRES", "LABEL"], &rows.collect::<Vec<_>>())
}

pub(crate) async fn revoke_ticket(
    endpoints: &Endpoints,
    path: &str,
    id: &str,
    json: bool,
) -> Result<(), Failure> {
    let path = format!("{path}/{}", segment(id));
    let request = ApiRequest::write(Method::DELETE, path, format!("revoke ticket {id}"));
    request.execute(endpoints).await?;
    if json {
        return output::json(&json!({ "id": id }));
    }
    output::line(&output::plain(&format!("revoked ticket {id}")))
}
