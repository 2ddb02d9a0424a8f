//! `/api/v1/webhooks`: the receivers of bucket notifications.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_drivers::env::check_webhook;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::{self as api, NewWebhook, SecretText, SetWebhook};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::notification::query::{self, Status};
use protocol_metadata::metadata::notification::{
    Authorization, BACKLOG_DEFAULT, NotificationOp, Webhook, WebhookChange, WebhookName,
    WebhookSecret,
};
use protocol_metadata::metadata::{Op, Source};
use utoipa_axum::router::OpenApiRouter;

use super::{named, proposed};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list_webhooks, create_webhook))
        .routes(routes!(set_webhook, remove_webhook))
}

/// Lists webhooks.
///
/// Every user sees the names, to choose among them. Only administrators see the status.
#[utoipa::path(get, path = "/api/v1/webhooks", responses((status = 200, body = api::WebhookList)))]
async fn list_webhooks(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::WebhookList>, Failure> {
    let webhooks = describe_all(&api, Freshness::Latest, caller.is_admin()).await?;
    Ok(Json(api::WebhookList { webhooks }))
}

pub(super) async fn describe_all(
    api: &Api,
    freshness: Freshness,
    is_admin: bool,
) -> Result<Vec<api::WebhookInfo>, Fault> {
    let statuses = api.node.meta().read(freshness, query::statuses).await?;
    let now = api.node.env().wall();
    let info = |status: Status| api::WebhookInfo {
        name: status.webhook.name.to_string(),
        arn: status.webhook.name.arn(),
        status: is_admin.then(|| document(status, now)),
    };
    Ok(statuses.into_iter().map(info).collect())
}

/// Defines a webhook. Its signing secret appears only in this response.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/webhooks", request_body = NewWebhook,
    responses((status = 201, body = api::SavedWebhook)))]
async fn create_webhook(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(new): Json<NewWebhook>,
) -> Result<(StatusCode, Json<api::SavedWebhook>), Failure> {
    caller.must_be_admin()?;
    let name = named(new.name.parse::<WebhookName>())?;
    let secret = new_secret(&api);
    named(check_webhook(Some(&new.url), new.ca_cert.as_deref()))?;
    let webhook = Box::new(Webhook {
        name: name.clone(),
        url: new.url,
        ca_cert: new.ca_cert,
        secret,
        batch_size: new.batch_size.unwrap_or(1),
        max_backlog: new.max_backlog.unwrap_or(BACKLOG_DEFAULT),
    });
    let op = match new.authorization.map(|value| Authorization::new(value.0)) {
        Some(authorization) => NotificationOp::CreateAuthorized { webhook, authorization },
        None => NotificationOp::Create(webhook),
    };
    // A client's idempotency key is not used: a replay would return a secret that was not stored.
    proposed(&api, &caller, &HeaderMap::new(), Op::Notification(op)).await?;
    Ok((StatusCode::CREATED, saved(&name, Some(secret))))
}

/// Changes a webhook. Waiting events go to the new URL, signed with the new secret.
///
/// Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/webhooks/{name}", request_body = SetWebhook,
    responses((status = 200, body = api::SavedWebhook)))]
async fn set_webhook(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(set): Json<SetWebhook>,
) -> Result<Json<api::SavedWebhook>, Failure> {
    caller.must_be_admin()?;
    let name = named(name.parse::<WebhookName>())?;
    let ca_cert = set.ca_cert.map(|pem| Some(pem).filter(|pem| !pem.is_empty()));
    named(check_webhook(set.url.as_deref(), ca_cert.as_ref().and_then(Option::as_deref)))?;
    if let (Some(url), None) = (&set.url, &set.authorization) {
        keep_authorization_at_home(&api, name.clone(), url).await?;
    }
    let secret = set.rotate_secret.then(|| new_secret(&api));
    let change = Box::new(WebhookChange {
        url: set.url,
        ca_cert,
        secret,
        batch_size: set.batch_size,
        max_backlog: set.max_backlog,
        reset_dropped: set.reset_dropped,
    });
    let headers = if secret.is_some() { HeaderMap::new() } else { headers };
    let op = match set.authorization {
        Some(SecretText(value)) => {
            let authorization = (!value.is_empty()).then(|| Authorization::new(value));
            NotificationOp::ChangeAuthorized { name: name.clone(), change, authorization }
        }
        None => NotificationOp::Change { name: name.clone(), change },
    };
    proposed(&api, &caller, &headers, Op::Notification(op)).await?;
    Ok(saved(&name, secret))
}

/// Refuses a new URL that would send a stored `Authorization` header to another server.
async fn keep_authorization_at_home(
    api: &Api,
    name: WebhookName,
    url: &str,
) -> Result<(), Failure> {
    let read = move |state: &dyn Source| {
        Ok(query::authorization(state, &name)?.and(query::webhook(state, &name)?))
    };
    let Some(old) = api.node.meta().read(Freshness::Latest, read).await? else { return Ok(()) };
    let origin = |url: &str| reqwest::Url::parse(url).ok().map(|url| url.origin());
    if origin(&old.url) == origin(url) {
        return Ok(());
    }
    Err(Failure::invalid(
        "the stored Authorization header is for another server; give it again with the new URL, or remove it",
    ))
}

/// Removes a webhook.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/webhooks/{name}",
    params(("force" = Option<bool>, Query, description = "Also remove the rules that name it and its undelivered events")),
    responses((status = 204)))]
async fn remove_webhook(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    let force = Params::new(query).flag("force")?.unwrap_or(false);
    let op = NotificationOp::Remove { name: named(name.parse::<WebhookName>())?, force };
    proposed(&api, &caller, &headers, Op::Notification(op)).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn new_secret(api: &Api) -> WebhookSecret {
    let mut secret = WebhookSecret::default();
    api.node.env().fill_secret(&mut secret.0);
    secret
}

fn saved(name: &WebhookName, secret: Option<WebhookSecret>) -> Json<api::SavedWebhook> {
    let secret = secret.map(|secret| SecretText(secret.expose()));
    Json(api::SavedWebhook { name: name.to_string(), arn: name.arn(), secret })
}

fn document(Status { webhook, outbox, oldest, .. }: Status, now: WallTime) -> api::WebhookStatus {
    let age = |at: WallTime| now.as_unix_millis().saturating_sub(at.as_unix_millis());
    api::WebhookStatus {
        url: webhook.url,
        ca_cert: webhook.ca_cert,
        batch_size: webhook.batch_size,
        max_backlog: webhook.max_backlog,
        rules: outbox.rules,
        delivered: outbox.first,
        backlog: outbox.backlog(),
        oldest_ms: oldest.map_or(0, age),
        dropped: outbox.dropped,
        error: outbox.error,
    }
}
