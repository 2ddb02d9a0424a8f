//! `shoal user`: manages users.

mod account;
mod handover;
mod invitation;
mod quota;
mod state;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{NewUser, SetDisplayName, SetQuota, SetUser, User, Users};
use reqwest::Method;

use crate::args::UserCommand;
use crate::common::suggest;

/// Runs a `shoal user` subcommand.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &UserCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        UserCommand::Create { name, admin, restricted } => {
            let restricted = Some(restricted.unwrap_or(!admin));
            let body = NewUser { name: name.clone(), admin: *admin, restricted };
            let request = ApiRequest::write(Method::POST, "users", format!("create user {name}"));
            show_changed(&request.json(&body).send(endpoints).await?, json)?;
            if json || !output::is_terminal() {
                return Ok(());
            }
            let invite = suggest::command(&["user", "invite", name]);
            output::suggestion(&format!("To get the invitation to send to {name}:"), &invite)
        }
        UserCommand::Add { name, admin } => {
            let body = NewUser { name: name.clone(), admin: *admin, restricted: Some(!admin) };
            let request = ApiRequest::write(Method::POST, "users", format!("create user {name}"));
            request.json(&body).execute(endpoints).await?;
            output::warning(&format!("created user {name}"));
            Box::pin(invitation::create(endpoints, name, None, json)).await
        }
        UserCommand::Set { name, display_name: Some(display_name), .. } => {
            let path = format!("users/{}/display-name", segment(name));
            let request = ApiRequest::write(Method::PUT, path, format!("change user {name}"));
            let body = SetDisplayName { display_name: display_name.clone() };
            let user: User = request.json(&body).send(endpoints).await?;
            if json {
                return output::json(&user);
            }
            let shown = user.display_name.as_ref().unwrap_or(name);
            output::line(&output::plain(&format!("user {name} is shown as {shown}")))
        }
        UserCommand::Set { name, restricted, .. } => {
            let (path, operation) =
                (format!("users/{}", segment(name)), format!("change user {name}"));
            let request = ApiRequest::write(Method::PATCH, path, operation);
            show_changed(
                &request.json(&SetUser { restricted: *restricted }).send(endpoints).await?,
                json,
            )
        }
        UserCommand::Quota { name, bytes, buckets } => {
            let [quota_bytes, quota_buckets] = [bytes, buckets].map(|set| set.map(|limit| limit.0));
            let change = SetQuota { quota_bytes, quota_buckets };
            quota::run(endpoints, name.as_deref(), change, json).await
        }
        UserCommand::Account(command) => account::run(endpoints, command, json).await,
        UserCommand::Ls => {
            let request = ApiRequest::get("users", "list users");
            let mut pages = Pages::new(endpoints, request, None, None);
            let mut users = Users { users: Vec::new(), next: None };
            while let Some(page) = pages.next::<Users>().await? {
                users.users.extend(page.users);
            }
            if json {
                return output::json(&users);
            }
            user_table(&users)
        }
        UserCommand::Rm { name, to: None } => handover::remove_user(endpoints, name, json).await,
        UserCommand::Rm { name, to: Some(to) } => {
            handover::hand_over(endpoints, name, to, json).await
        }
        UserCommand::Whoami => show(
            &ApiRequest::get("whoami", "identify the current user").send(endpoints).await?,
            json,
        ),
    }
}

/// The state and name columns appear only on a terminal or if someone is disabled, so that existing
/// scripts keep their columns.
fn user_table(users: &Users) -> Result<(), Failure> {
    let users = users.users.iter().map(|account| &account.user);
    let has_details = output::is_terminal() || users.clone().any(|it| it.disabled_by.is_some());
    let columns = if has_details { 5 } else { 3 };
    let row = |user: &User| {
        let state = if user.disabled_by.is_some() { "disabled" } else { "active" };
        let display_name = user.display_name.as_deref().unwrap_or("-");
        let created = output::time_text(&user.created);
        let cells = [&user.name, role(user), &created, state, display_name];
        cells.map(str::to_owned)[..columns].to_vec()
    };
    let headings = ["USER", "ROLE", "CREATED", "STATE", "NAME"];
    output::variable_table(&headings[..columns], &users.map(row).collect::<Vec<_>>())
}

pub(crate) fn role(user: &User) -> &str {
    if user.restricted { "restricted" } else { &user.role }
}

/// Also warns about how much a new or changed user can reach.
fn show_changed(user: &User, json: bool) -> Result<(), Failure> {
    show(user, json)?;
    let name = &user.name;
    match role(user) {
        "admin" => output::warning(&format!(
            "{name} can read and delete every file, and manage users and peers"
        )),
        "user" => output::warning(&format!(
            "{name} can read every bucket that is not private; to end that, run \
             `shoal user set {name} --restricted`"
        )),
        _ => {}
    }
    Ok(())
}

fn show(user: &User, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(user);
    }
    output::line(&output::plain(&format!("user {}  role {}", user.name, role(user))))
}
