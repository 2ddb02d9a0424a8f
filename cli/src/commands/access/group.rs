//! `shoal group`: manages groups and their members.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Group, Groups, NewGroup};
use reqwest::Method;
use serde_json::json;

use crate::args::{GroupCommand, Members};

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &GroupCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        GroupCommand::Create { name } => {
            let request = ApiRequest::write(Method::POST, "groups", format!("create group {name}"));
            let body = NewGroup { name: name.clone() };
            let group: Group = request.json(&body).send(endpoints).await?;
            if json {
                return output::json(&group);
            }
            output::line(&output::plain(&format!("created group {name}")))
        }
        GroupCommand::Ls => {
            let groups: Groups = ApiRequest::get("groups", "list groups").send(endpoints).await?;
            if json {
                return output::json(&groups);
            }
            let row = |group: Group| {
                [group.name, group.member_count.to_string(), output::time_text(&group.created)]
            };
            let rows: Vec<_> = groups.groups.into_iter().map(row).collect();
            output::table(["GROUP", "MEMBERS", "CREATED"], &rows)
        }
        GroupCommand::Show { name } => show(endpoints, name, json).await,
        GroupCommand::AddUser(members) => change(endpoints, members, true, json).await,
        GroupCommand::RemoveUser(members) => change(endpoints, members, false, json).await,
        GroupCommand::Rm { name } => {
            let (path, operation) =
                (format!("groups/{}", segment(name)), format!("remove group {name}"));
            ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
            if json {
                return output::json(&json!({ "name": name }));
            }
            output::line(&output::plain(&format!("removed group {name}")))
        }
    }
}

async fn show(endpoints: &Endpoints, name: &str, json: bool) -> Result<(), Failure> {
    let request =
        ApiRequest::get(format!("groups/{}", segment(name)), format!("read group {name}"));
    let group: Group = request.send(endpoints).await?;
    if json {
        return output::json(&group);
    }
    let rows: Vec<_> = group.members.into_iter().flatten().map(|member| [member]).collect();
    output::table(["MEMBER"], &rows)
}

/// Adds or removes members in order, and stops at the first error.
async fn change(
    endpoints: &Endpoints,
    Members { name, users }: &Members,
    is_adding: bool,
    json: bool,
) -> Result<(), Failure> {
    let (method, verb, past, preposition) = match is_adding {
        true => (Method::PUT, "add", "added", "to"),
        false => (Method::DELETE, "remove", "removed", "from"),
    };
    for user in users {
        let path = format!("groups/{}/members/{}", segment(name), segment(user));
        let what = format!("{user} {preposition} group {name}");
        ApiRequest::write(method.clone(), path, format!("{verb} {what}"))
            .execute(endpoints)
            .await?;
        if !json {
            output::line(&output::plain(&format!("{past} {what}")))?;
        }
    }
    if json { show(endpoints, name, true).await } else { Ok(()) }
}
