//! Webhooks, which receive the events of buckets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::SecretText;

/// Body of `POST webhooks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewWebhook {
    /// 1 to 64 letters, digits, `_` and `-`.
    pub name: String,
    /// The `http://` or `https://` URL that events are posted to.
    pub url: String,
    /// PEM certificates to trust instead of the system's roots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_cert: Option<String>,
    /// The value of the `Authorization` header to send. No response contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<SecretText>,
    /// The most events in one request, up to 100. By default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_size: Option<u32>,
    /// The most events that wait. By default 1,000,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_backlog: Option<u64>,
}

/// Body of `PATCH webhooks/{name}`. An absent field keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetWebhook {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// An empty text returns to the system's roots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_cert: Option<String>,
    /// An empty text removes the `Authorization` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorization: Option<SecretText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_size: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_backlog: Option<u64>,
    /// Replaces the signing secret.
    pub rotate_secret: bool,
    /// Sets the count of dropped events to zero.
    pub reset_dropped: bool,
}

/// Response to the creation or change of a webhook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SavedWebhook {
    pub name: String,
    /// The ARN by which notification rules refer to this webhook.
    pub arn: String,
    /// The signing secret, if it is new. No other response has it.
    pub secret: Option<SecretText>,
}

/// Response to `GET webhooks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct WebhookList {
    pub webhooks: Vec<WebhookInfo>,
}

/// One webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WebhookInfo {
    pub name: String,
    /// The ARN by which notification rules refer to this webhook.
    pub arn: String,
    /// Null unless the caller is an administrator.
    pub status: Option<WebhookStatus>,
}

/// A webhook's settings and the state of its deliveries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WebhookStatus {
    pub url: String,
    pub ca_cert: Option<String>,
    pub batch_size: u32,
    pub max_backlog: u64,
    /// The number of notification rules that refer to this webhook.
    pub rules: u64,
    /// Events that the receiver has accepted.
    pub delivered: u64,
    /// Events queued for delivery.
    pub backlog: u64,
    /// The age of the oldest queued event in milliseconds, or 0.
    pub oldest_ms: u64,
    /// Events that did not fit the backlog, since the count was last reset.
    pub dropped: u64,
    /// Why the last request failed, until one succeeds.
    pub error: Option<String>,
}
