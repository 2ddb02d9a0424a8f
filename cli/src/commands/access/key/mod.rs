//! `shoal key`: manages tokens and S3 keys. A new secret is printed once and not stored.

mod history;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::{ApiRequest, millis};
use protocol_api::{Dependents, NewToken, S3KeySecret, Secret, Tokens};
use protocol_base::Kind;
use reqwest::Method;
use serde_json::json;

use crate::args::KeyCommand;
use crate::common::keys::{describe, list, token_table};

/// Runs a `shoal key` subcommand.
pub(crate) async fn run(
    endpoints: &Endpoints,
    subcommand: &KeyCommand,
    json: bool,
) -> Result<(), Failure> {
    match subcommand {
        KeyCommand::Create { user, label, expires, s3, bucket, admin, metrics, keep_history } => {
            if let (Some(bucket), Some(user)) = (keep_history, user) {
                Box::pin(history::keep_history(endpoints, bucket, user)).await?;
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
