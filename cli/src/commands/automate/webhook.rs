//! `shoal webhook`: manages the receivers of bucket notifications.

use std::path::Path;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::segment;
use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use protocol_api::{NewWebhook, SavedWebhook, SecretText, SetWebhook, WebhookInfo, WebhookList};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde_json::json;

use crate::args::webhook::{WebhookChanges, WebhookCommand};
use crate::common::local_text::{read_ca, read_text};

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &WebhookCommand,
    json: bool,
) -> Result<(), Failure> {
    match command {
        WebhookCommand::Create { name, url, options } => {
            let new = NewWebhook {
                name: name.clone(),
                url: url.clone(),
                ca_cert: options.receiver_ca.as_deref().map(read_ca).transpose()?,
                authorization: options
                    .authorization_file
                    .as_deref()
                    .map(read_authorization)
                    .transpose()?,
                batch_size: options.batch_size,
                max_backlog: options.max_backlog,
            };
            let operation = format!("create webhook {name}");
            let request = ApiRequest::write(Method::POST, "webhooks", operation).json(&new);
            report(&request.send(endpoints).await?, "created", json)
        }
        WebhookCommand::Ls => list(endpoints, json).await,
        WebhookCommand::Set(changes) => set(endpoints, changes, json).await,
        WebhookCommand::Rm { name, force } => {
            ApiRequest::write(Method::DELETE, path(name), format!("remove webhook {name}"))
                .parameter_if("force", force.then_some(true))
                .execute(endpoints)
                .await?;
            if json {
                return output::json(&json!({ "name": name }));
            }
            output::line(&output::plain(&format!("removed webhook {name}")))
        }
    }
}

async fn set(endpoints: &Endpoints, changes: &WebhookChanges, json: bool) -> Result<(), Failure> {
    let WebhookChanges { name, url, options, .. } = changes;
    let ca_cert = options.receiver_ca.as_deref().map(read_ca).transpose()?;
    let authorization =
        options.authorization_file.as_deref().map(read_authorization).transpose()?;
    let body = SetWebhook {
        url: url.clone(),
        ca_cert: ca_cert.or_else(|| changes.no_receiver_ca.then(String::new)),
        authorization: authorization
            .or_else(|| changes.no_authorization.then(|| SecretText(String::new()))),
        batch_size: options.batch_size,
        max_backlog: options.max_backlog,
        rotate_secret: changes.rotate_secret,
        reset_dropped: changes.reset_dropped,
    };
    let request = ApiRequest::write(Method::PATCH, path(name), format!("change webhook {name}"));
    report(&request.json(&body).send(endpoints).await?, "changed", json)
}

async fn list(endpoints: &Endpoints, json: bool) -> Result<(), Failure> {
    let list: WebhookList = ApiRequest::get("webhooks", "list webhooks").send(endpoints).await?;
    if json {
        return output::json(&list);
    }
    if list.webhooks.iter().any(|webhook| webhook.status.is_none()) {
        let rows: Vec<_> = list.webhooks.into_iter().map(|it| [it.name, it.arn]).collect();
        return output::table(["WEBHOOK", "ARN"], &rows);
    }
    let row = |WebhookInfo { name, status, .. }: WebhookInfo| {
        let status = status.unwrap_or_default();
        let [rules, delivered, backlog, dropped] =
            [status.rules, status.delivered, status.backlog, status.dropped].map(|n| n.to_string());
        let error = status.error.unwrap_or_else(|| "-".to_owned());
        [name, status.url, rules, delivered, backlog, dropped, error]
    };
    let rows: Vec<_> = list.webhooks.into_iter().map(row).collect();
    let headings = ["WEBHOOK", "URL", "RULES", "DELIVERED", "BACKLOG", "DROPPED", "ERROR"];
    output::narrowing_table(&headings, &rows, &["RULES"])
}

/// Prints a new secret alone on standard output, so that a script can capture it.
fn report(saved: &SavedWebhook, verb: &str, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(saved);
    }
    let done = output::plain(&format!("{verb} webhook {} ({})", saved.name, saved.arn));
    let Some(secret) = &saved.secret else { return output::line(&done) };
    output::warning(&format!("{done}; its signing secret is shown only once"));
    output::whole_line(&output::plain(&secret.0))
}

fn path(name: &str) -> String {
    format!("webhooks/{}", segment(name))
}

fn read_authorization(file: &Path) -> Result<SecretText, Fault> {
    let text = read_text(file)?;
    let value = text.trim_start_matches('\u{feff}').trim();
    if value.is_empty() || value.contains('\n') {
        let detail = format!("{} must hold one line, such as `Bearer TOKEN`", file.display());
        return Err(Fault::new(Kind::Invalid, detail));
    }
    Ok(SecretText(value.to_owned()))
}
