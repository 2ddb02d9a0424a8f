//! `shoal user show`, `passwd` and `invite`: how users sign in.

use cli_base::failure::Failure;
use cli_base::target::segment;
use cli_base::{address, output};
use cli_client::endpoint::Endpoints;
use cli_client::home::whoami;
use cli_client::request::ApiRequest;
use protocol_api::{Account, SecretText, SetPassword};
use protocol_base::Fault;
use reqwest::Method;

use super::{invitation, role, state};
use crate::args::AccountCommand;
use crate::common::secret;
use crate::render::done;

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &AccountCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        AccountCommand::Show { name } => {
            let name = match name {
                Some(name) => name.clone(),
                None => whoami(endpoints).await?.name,
            };
            show(&read(endpoints, &name).await?, json)
        }
        AccountCommand::Passwd { name: Some(name), remove: true, revoke_keys } => {
            let path = format!("users/{}/password", segment(name));
            let operation = format!("remove the password of {name}");
            let request = ApiRequest::write(Method::DELETE, path, operation);
            state::change_password(endpoints, name, request, *revoke_keys).await?;
            done(name, &format!("removed the password of {name}"), json)
        }
        AccountCommand::Passwd { name, revoke_keys, .. } => {
            set_password(endpoints, name.as_deref(), *revoke_keys, json).await
        }
        AccountCommand::Disable { name } => state::change(endpoints, name, "disable", json).await,
        AccountCommand::Enable { name } => state::change(endpoints, name, "enable", json).await,
        AccountCommand::Invite { name, revoke: true, .. } => {
            let path = format!("users/{}/invitation", segment(name));
            let operation = format!("revoke the invitation of {name}");
            ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
            done(name, &format!("revoked the invitation of {name}"), json)
        }
        AccountCommand::Invite { name, expires, .. } => {
            invitation::create(endpoints, name, *expires, json).await
        }
    }
}

async fn read(endpoints: &Endpoints, name: &str) -> Result<Account, Fault> {
    let request = ApiRequest::get(format!("users/{}", segment(name)), format!("read user {name}"));
    request.send(endpoints).await
}

fn show(account: &Account, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(account);
    }
    let or_none = |prefix: &str, text: Option<&String>| {
        text.map_or("none".to_owned(), |text| format!("{prefix}{text}"))
    };
    let time = |time: &Option<String>| time.as_deref().map(output::time_text);
    let groups = account.groups.join(", ");
    output::fields(&[
        ("user", account.user.name.clone()),
        ("role", role(&account.user).to_owned()),
        ("created", output::time_text(&account.user.created)),
        ("password", or_none("set ", time(&account.password_changed).as_ref())),
        ("invitation", or_none("expires ", time(&account.invitation_expires).as_ref())),
        ("groups", or_none("", Some(&groups).filter(|groups| !groups.is_empty()))),
        ("name", or_none("", account.user.display_name.as_ref())),
        ("state", state::describe(&account.user).to_owned()),
    ])
}

async fn set_password(
    endpoints: &Endpoints,
    name: Option<&str>,
    revoke_keys: bool,
    json: bool,
) -> Result<(), Failure> {
    let caller = whoami(endpoints).await?;
    let name = name.unwrap_or(&caller.name);
    // This also fails for a wrong name, before anything is typed.
    let has_password = read(endpoints, name).await?.password_changed.is_some();
    let peer = endpoints.last_used();
    let url = peer.url_of("");
    if url.scheme() == "http" && !address::is_loopback(&url) {
        output::warning(&format!("the password is sent to {peer} unencrypted; prefer https://"));
    }
    let (current, new) =
        secret::password_change(name, has_password && caller.role != "admin").await?;
    let body = SetPassword { password: SecretText(new), current_password: current.map(SecretText) };
    let path = format!("users/{}/password", segment(name));
    let request = ApiRequest::write(Method::PUT, path, format!("set the password of {name}"));
    let request = request.with_password().json(&body);
    state::change_password(endpoints, name, request, revoke_keys).await?;
    done(name, &format!("set the password of {name} and ended their browser sessions"), json)
}
