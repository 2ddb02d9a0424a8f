//! Alerts about the cluster's health: their HTTP API types, and the policy for sending them.
//!
//! Alerts must go out without a quorum, so only their receivers are in Raft. Every peer records the
//! lasting findings of [`crate::doctor`] in a ledger, which it merges with those
//! of the peers that it reaches. The first of these by id sends at once. Each later one sends what
//! is still undelivered when its turn comes, so a failure causes a duplicate instead of silence.

mod ledger;
mod message;
#[cfg(test)]
pub(crate) mod tests;
mod tracker;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SecretText;

pub use message::Message;
pub use tracker::{CHECK_INTERVAL, Sent, Tracker};

/// What the owner of one machine must know about its alerts.
pub const LONE_MACHINE: &str = "A machine cannot report its own death. For that, create a check at an uptime monitor, and add its URL with `shoal alert add --format heartbeat`.";

/// Body of `POST alerts`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAlertReceiver {
    /// An `http`, `https`, `smtp` or `smtps` URL. No response contains it.
    pub url: SecretText,
    /// `text`, `slack`, `discord`, `heartbeat` or `email`. By default the URL selects it.
    pub format: Option<String>,
    /// PEM certificates to trust instead of the system's roots.
    pub ca_cert: Option<String>,
}

/// A receiver of alerts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AlertReceiver {
    pub id: String,
    /// `text`, `slack`, `discord`, `heartbeat` or `email`.
    pub format: String,
    /// The server, and the recipients of e-mail.
    pub label: String,
    /// Why the last attempt failed, and on which machines.
    pub error: Option<String>,
    /// What this receiver cannot report.
    #[serde(default)]
    pub notice: Option<String>,
    /// The result on each machine. Only the response to a test has it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<AlertTest>,
}

/// The result of one machine's test message.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AlertTest {
    pub machine: String,
    /// Null if the machine could not be tested.
    pub is_sent: Option<bool>,
    /// Why it failed or could not be tested.
    pub reason: Option<String>,
}

/// Response to `GET alerts`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AlertReceivers {
    pub receivers: Vec<AlertReceiver>,
}
