//! `shoal user` and `shoal key`: manage users and tokens. A new token is printed once and not
//! stored.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{
    NewToken, NewUser, Secret, SetDisplayName, SetQuota, SetUser, Token, Tokens, User, Users,
};
use reqwest::Method;
use serde_json::json;

use super::{handover, invitation, suggest};
use crate::args::{KeyCommand, UserCommand};

/// Runs a `shoal user` subcommand.
pub(crate) async fn users(
    endpoints: &Endpoints,
    subcommand: &UserCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        UserCommand::Create { name, admin, restricted } => {
            let body = NewUser { name: name.clone(), admin: *admin, restricted: *restricted };
            let request = ApiRequest::write(Method::POST, "users", format!("create user {name}"));
            show_changed(&request.json(&body).send(endpoints).await?, json)?;
            if json || !output::is_terminal() {
                return Ok(());
            }
            let invite = suggest::command(&["user", "invite", name]);
            output::suggestion(&format!("To get the invitation to send to {name}:"), &invite)
        }
        UserCommand::Add { name, admin } => {
            let body = NewUser { name: name.clone(), admin: *admin, restricted: !admin };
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
            super::quota::run(endpoints, name.as_deref(), change, json).await
        }
        UserCommand::Account(command) => super::account::run(endpoints, command, json).await,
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

pub(super) fn role(user: &User) -> &str {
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
            "{name} can read every bucket, including those of other users but not their homes, and \
             any file whose CID they know, even after its share has ended; to limit them to their \
             own files and those shared with them, run `shoal user set {name} --restricted`"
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

/// Runs a `shoal key` subcommand.
pub(crate) async fn keys(
    endpoints: &Endpoints,
    subcommand: &KeyCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        KeyCommand::Create { user, label, expires, s3, keep_history } => {
            if let (Some(bucket), Some(user)) = (keep_history, user) {
                Box::pin(super::bucket_settings::keep_history(endpoints, bucket, user)).await?;
            }
            let expires_in_ms = expires.map(millis);
            let body = NewToken { user: user.clone(), label: label.clone(), expires_in_ms };
            if *s3 {
                return super::s3_key::create(endpoints, &body, json).await;
            }
            let request = ApiRequest::write(Method::POST, "tokens", "create a token");
            let secret: Secret = request.json(&body).send(endpoints).await?;
            if json {
                return output::json(&secret);
            }
            // Print only the token, so that a script can capture it.
            output::whole_line(&output::plain(&secret.token))
        }
        KeyCommand::Ls => {
            let request = ApiRequest::get("tokens", "list tokens");
            let mut pages = Pages::new(endpoints, request, None, None);
            let mut tokens = Tokens { tokens: Vec::new(), next: None };
            while let Some(page) = pages.next::<Tokens>().await? {
                tokens.tokens.extend(page.tokens);
            }
            if json {
                return output::json(&tokens);
            }
            token_table(tokens.tokens)
        }
        KeyCommand::Revoke { id } => {
            let (path, operation) =
                (format!("tokens/{}", segment(id)), format!("revoke token {id}"));
            ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
            if json {
                return output::json(&json!({ "id": id }));
            }
            output::line(&output::plain(&format!("revoked token {id}")))
        }
    }
}

/// The expiry and access key columns appear only if they are needed, so that existing scripts keep
/// their columns.
pub(super) fn token_table(tokens: Vec<Token>) -> Result<(), Failure> {
    let has_expiry = tokens.iter().any(|token| token.expires.is_some());
    let has_s3_key = tokens.iter().any(|token| token.access_key.is_some());
    let rows = tokens.into_iter().map(|token| {
        let Token { id, user, created, label, expires, expired, access_key, .. } = token;
        let (created, expires) =
            (output::time_text(&created), expires.as_deref().map(output::time_text));
        let expires = if expired { Some("expired".to_owned()) } else { expires };
        let access_key = access_key.unwrap_or_else(|| "-".to_owned());
        [id, user, created, expires.unwrap_or_else(|| "never".to_owned()), access_key, label]
    });
    if has_s3_key {
        let header = ["ID", "USER", "CREATED", "EXPIRES", "ACCESS-KEY", "LABEL"];
        output::narrowing_table(&header, &rows.collect::<Vec<_>>(), &["CREATED"])
    } else if has_expiry {
        let rows =
            rows.map(|[id, user, created, expires, _, label]| [id, user, created, expires, label]);
        output::table(["ID", "USER", "CREATED", "EXPIRES", "LABEL"], &rows.collect::<Vec<_>>())
    } else {
        let rows = rows.map(|[id, user, created, _, _, label]| [id, user, created, label]);
        output::table(["ID", "USER", "CREATED", "LABEL"], &rows.collect::<Vec<_>>())
    }
}
