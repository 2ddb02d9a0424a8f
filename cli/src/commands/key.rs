//! `shoal key`: manages tokens and S3 keys. A new secret is printed once and not stored.

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{Dependents, NewToken, S3KeySecret, Secret, Token, Tokens};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::KeyCommand;

/// Runs a `shoal key` subcommand.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &KeyCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        KeyCommand::Create { user, label, expires, s3, bucket, admin, metrics, keep_history } => {
            if let (Some(bucket), Some(user)) = (keep_history, user) {
                Box::pin(super::bucket_settings::keep_history(endpoints, bucket, user)).await?;
            }
            let body = NewToken {
                user: user.clone(),
                label: label.clone(),
                expires_in_ms: expires.map(millis),
                admin: *admin,
                bucket: bucket.clone(),
                metrics: *metrics,
            };
            if *s3 {
                return create_s3_key(endpoints, &body, json).await;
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
            let tokens = Tokens { tokens: list(endpoints).await?, next: None };
            if json {
                return output::json(&tokens);
            }
            token_table(tokens.tokens)
        }
        KeyCommand::Revoke { id, dry_run } => revoke(endpoints, id, *dry_run, json).await,
    }
}

/// Prints the new key as the environment variables that S3 clients read.
async fn create_s3_key(endpoints: &Endpoints, body: &NewToken, json: bool) -> Result<(), Failure> {
    let request = ApiRequest::write(Method::POST, "s3-keys", "create an S3 key");
    let key: S3KeySecret = request.json(body).send(endpoints).await?;
    if json {
        return output::json(&key);
    }
    output::whole_line(&output::plain(&format!("AWS_ACCESS_KEY_ID={}", key.access_key)))?;
    output::whole_line(&output::plain(&format!("AWS_SECRET_ACCESS_KEY={}", key.secret_key)))
}

/// Returns the caller's tokens, or everyone's for an administrator.
pub(super) async fn list(endpoints: &Endpoints) -> Result<Vec<Token>, Fault> {
    let mut pages = Pages::new(endpoints, ApiRequest::get("tokens", "list tokens"), None, None);
    let mut tokens = Vec::new();
    while let Some(page) = pages.next::<Tokens>().await? {
        tokens.extend(page.tokens);
    }
    Ok(tokens)
}

async fn revoke(endpoints: &Endpoints, id: &str, dry_run: bool, json: bool) -> Result<(), Failure> {
    let (path, operation) = (format!("tokens/{}", segment(id)), format!("revoke token {id}"));
    let made = match ApiRequest::get(format!("{path}/dependents"), &operation).send(endpoints).await
    {
        // Version 0.5 lacks the route. The revocation itself reports a missing token.
        Err(fault) if fault.kind == Kind::NotFound && !dry_run => Dependents::default(),
        made => made?,
    };
    for ending in made.tokens.iter().map(describe).chain(made.others.iter().cloned()) {
        output::warning(&format!("this also ends {ending}"));
    }
    for key in &made.staying {
        output::warning(&format!("{} was made with it, and stays valid", describe(key)));
    }
    if !dry_run {
        ApiRequest::write(Method::DELETE, path, operation).execute(endpoints).await?;
    }
    if json {
        return output::json(&json!({ "id": id, "dependents": made }));
    }
    let verb = if dry_run { "would revoke" } else { "revoked" };
    output::line(&output::plain(&format!("{verb} token {id}")))
}

pub(super) fn describe(token: &Token) -> String {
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
pub(super) fn token_table(tokens: Vec<Token>) -> Result<(), Failure> {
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
