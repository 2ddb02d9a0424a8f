//! The receivers of alerts about the cluster's health. They need feature level 5.

use serde::{Deserialize, Serialize};

use super::https::SecretBytes;
use super::notification::keys;
use super::source::{Source, SourceError};
use super::table;

/// The most receivers in a cluster. A peer may send to all of them at once.
pub const RECEIVERS_MAX: usize = 16;

/// The maximum encoded size of a receiver, most of which is for its CA certificate.
pub const RECEIVER_BYTES_MAX: usize = 16 << 10;

/// Where alerts are sent. The state machine does not interpret these fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    /// A description without secrets, for lists and logs.
    pub label: String,
    /// The name of the message format.
    pub format: String,
    pub url: SecretBytes,
    /// PEM certificates to trust instead of the system's roots.
    pub ca_cert: Option<String>,
}

/// A command for administrators. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlertOp {
    /// Adds a receiver, whose id is the command's log index. An equal receiver keeps its id.
    Add(Box<Receiver>),
    Remove {
        id: u64,
    },
}

impl AlertOp {
    /// Returns the action and description of the audit entry at `index`.
    pub(super) fn describe(&self, index: u64) -> (&'static str, String) {
        match self {
            Self::Add(new) => ("alert.add", format!("add alert receiver {index} ({})", new.label)),
            Self::Remove { id } => ("alert.remove", format!("remove alert receiver {id}")),
        }
    }
}

/// Returns all receivers with their ids, oldest first.
pub fn receivers(source: &dyn Source) -> Result<Vec<(u64, Receiver)>, SourceError> {
    Ok(table::values(source, &keys::alert_receivers().end(), None, RECEIVERS_MAX)?)
}
