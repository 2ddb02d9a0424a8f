//! `shoal user disable` and `enable`, and what becomes of a user's keys when their password changes.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{Tokens, User, UserState};
use protocol_base::Fault;
use reqwest::Method;

use super::access::token_table;

/// `action` is `disable` or `enable`.
pub(super) async fn change(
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

pub(super) fn describe(user: &User) -> &'static str {
    match user.disabled_by.as_deref() {
        None => "active",
        Some("provider") => "disabled by the single sign-on provider",
        Some(_) => "disabled",
    }
}

/// Revokes a user's other keys, or says how to.
pub(super) async fn after_password_change(
    endpoints: &Endpoints,
    name: &str,
    revoke_keys: bool,
) -> Result<(), Fault> {
    if !revoke_keys {
        output::warning(&format!(
            "the logins, device passwords and keys of {name} still work; to end them, repeat this \
             with --revoke-keys, or choose from `shoal key ls`"
        ));
        return Ok(());
    }
    let path = format!("users/{}/tokens", segment(name));
    let request = ApiRequest::write(Method::DELETE, path, format!("revoke the keys of {name}"));
    let revoked: Tokens = request.send(endpoints).await?;
    for token in revoked.tokens {
        output::warning(&format!("revoked token {} {:?}", token.id, token.label));
    }
    Ok(())
}
