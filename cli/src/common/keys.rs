//! Lists and describes a user's tokens and S3 keys.

use cli_base::failure::Failure;
use cli_base::output;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use protocol_api::{Token, Tokens};
use protocol_base::Fault;

/// Returns the caller's tokens, or everyone's for an administrator.
pub(crate) async fn list(endpoints: &Endpoints) -> Result<Vec<Token>, Fault> {
    let mut pages = Pages::new(endpoints, ApiRequest::get("tokens", "list tokens"), None, None);
    let mut tokens = Vec::new();
    while let Some(page) = pages.next::<Tokens>().await? {
        tokens.extend(page.tokens);
    }
    Ok(tokens)
}

pub(crate) fn describe(token: &Token) -> String {
    let kind = match token {
        Token { login: true, .. } => "login",
        Token { device: true, .. } => "device password",
        Token { access_key: Some(_), .. } => "S3 key",
        Token { .. } => "token",
    };
    format!("{kind} {} {:?} of {}", token.id, token.label, token.user)
}

/// The expiry and access key columns appear only if they are needed, so that existing scripts keep
/// their columns.
pub(crate) fn token_table(tokens: Vec<Token>) -> Result<(), Failure> {
    let has_expiry = tokens.iter().any(|token| token.expires.is_some());
    let has_s3_key = tokens.iter().any(|token| token.access_key.is_some());
    let rows = tokens.into_iter().map(|token| {
        let kind = [
            token.login.then_some("login"),
            token.device.then_some("device"),
            token.scope.as_deref(),
        ];
        let kind = kind.into_iter().flatten().filter(|_| output::is_terminal());
        let label = kind.fold(token.label.clone(), |label, it| format!("{label} [{it}]"));
        let Token { id, user, created, expires, expired, access_key, .. } = token;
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
