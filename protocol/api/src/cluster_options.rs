//! HTTP API types for the cluster's options.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Audience;

/// Response to `GET cluster/options`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ClusterOptions {
    /// The base URL of share links and invitations; null if clients use the one they connect to.
    pub url: Option<String>,
    /// Whether uploads continue with one copy while only one storage peer is online.
    pub degraded_writes: bool,
    /// Whether uploads wait for a slow zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_zones: Option<bool>,
    /// Who can search and fetch what is published.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audience: Option<Audience>,
    /// True until someone chooses the audience, which the first publication needs; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub audience_pending: bool,
    /// Whether the users whom an administrator added can list each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub list_people: Option<bool>,
    /// True while no alert or webhook is sent, as after a recovery; otherwise omitted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub hold_deliveries: bool,
}

/// Body of `PATCH cluster/options`. Absent fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetClusterOptions {
    /// A URL without a path, or the empty string to remove it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Whether uploads continue with one copy while only one storage peer is online.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub degraded_writes: Option<bool>,
    /// Whether uploads wait for a slow zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_for_zones: Option<bool>,
    /// Who can search and fetch what is published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience: Option<Audience>,
    /// Whether the users whom an administrator added can list each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list_people: Option<bool>,
    /// Whether to hold alerts and webhooks. Webhook events wait, up to their backlog's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_deliveries: Option<bool>,
}
