//! Alerts about the cluster's health: their HTTP API types, and the policy for sending them.
//!
//! Alerts must go out without a quorum, so only their receivers are in Raft. Every peer runs the
//! checks of [`crate::doctor`] and records lasting problems in a ledger, which it merges with those
//! of the peers that it reaches. The first of these by id sends at once. Each later one sends what
//! is still undelivered when its turn comes, so a failure causes a duplicate instead of silence.

mod ledger;
mod message;
#[cfg(test)]
mod tests;
mod tracker;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SecretText;

pub use message::Message;
pub use tracker::{CHECK_INTERVAL, Tracker};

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
    /// Why sending fails.
    pub error: Option<String>,
}

/// Response to `GET alerts`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AlertReceivers {
    pub receivers: Vec<AlertReceiver>,
}
