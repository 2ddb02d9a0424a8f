//! `shoal user disable` and `enable`, and what becomes of a user's keys when their password changes.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{User, UserState};
use protocol_base::Fault;
use reqwest::Method;

use crate::common::keys;
use crate::common::keys::token_table;

/// `action` is `disable` or `enable`.
pub(crate) async fn change(
    endpoints: &Endpoints,
    name: &str,
    action: &str,
    json: bool,
) -> Result<(), Failure> {
    let path = format!("users/{}/{action}", segment(name));
    let request = ApiRequest::write(Method::POST, path, format!("{action} user {name}"));
    let state: UserState = request.send(endpoints).await?;
    if json {
        return output::json(&state);
    }
    output::line(&output::plain(&format!("user {name} is {}", describe(&state.user))))?;
    if state.user.disabled_by.is_none() || state.issued_keys.is_empty() {
        return Ok(());
    }
    let id = if output::is_terminal() { state.issued_keys[0].id.as_str() } else { "ID" };
    output::line(&output::plain(&format!(
        "the keys that they issued to others still work; end one with `shoal key revoke {id}`"
    )))?;
    token_table(state.issued_keys)
}

pub(crate) fn describe(user: &User) -> &'static str {
    match user.disabled_by.as_deref() {
        None => "active",
        Some("provider") => "disabled by the single sign-on provider",
        Some(_) => "disabled",
    }
}

/// Sends a request that changes a user's password, and reports which of their keys have ended.
pub(crate) async fn change_password(
    endpoints: &Endpoints,
    name: &str,
    request: ApiRequest,
    revoke_keys: bool,
) -> Result<(), Fault> {
    let before = keys::list(endpoints).await?;
    request.execute(endpoints).await?;
    if revoke_keys {
        let path = format!("users/{}/tokens", segment(name));
        let operation = format!("revoke the keys of {name} after changing their password");
        ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
    }
    // Removing one's own password can end the login in use.
    let Ok(after) = keys::list(endpoints).await else { return Ok(()) };
    for token in before.iter().filter(|token| after.iter().all(|it| it.id != token.id)) {
        output::warning(&format!("ended {}", keys::describe(token)));
    }
    if !revoke_keys && after.iter().any(|it| it.user == name && !it.login && !it.expired) {
        output::warning(&format!(
            "other keys of {name} still work; to end them, repeat this with --revoke-keys, or choose \
             from `shoal key ls`"
        ));
    }
    Ok(())
}
