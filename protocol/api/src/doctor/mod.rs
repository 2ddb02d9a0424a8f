//! The health checks that `shoal doctor` prints and that the daemon sends alerts about.

mod capacity;
mod checks;
mod classes;
mod disks;
mod follows;
mod https;
mod links;
#[cfg(test)]
pub(crate) mod tests;
pub mod text;
mod timeouts;

use serde::{Deserialize, Serialize};

use crate::{Peer, Status};

pub use checks::{all as check_cluster, storage_peers};
pub use follows::check as check_follows;

/// A kind of problem that raises an alert, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Concern {
    LostFiles,
    Quorum,
    Machine,
    Disk,
    Space,
    Certificate,
    Follow,
}

/// Identifies a problem while the figures in its message change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic {
    pub concern: Concern,
    /// The id of the affected member, unless the whole cluster is affected.
    pub peer: Option<String>,
    /// The affected disk, certificate or folder, or else empty.
    pub item: String,
}

/// The cluster as one endpoint sees it.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub endpoint: String,
    pub status: Status,
    /// Whether the peer is too old to report statistics and its replication factor.
    pub is_legacy: bool,
}

impl Snapshot {
    pub fn has_single_copies(&self) -> bool {
        self.status.safety.as_ref().is_some_and(|safety| safety.single_copies)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Ok,
    /// The check lacks data for some peers.
    Unknown,
    Warning,
    Failure,
}

#[derive(Debug, Serialize)]
pub struct Finding {
    pub check: &'static str,
    pub severity: Severity,
    pub message: String,
    /// Absent only for [`Severity::Ok`].
    pub remedy: Option<String>,
    /// What the owner is alerted about if the finding lasts.
    #[serde(skip)]
    pub topics: Vec<Topic>,
}

/// Collects the findings of one check.
#[derive(Debug)]
pub struct Check {
    name: &'static str,
    pub findings: Vec<Finding>,
}

impl Check {
    pub fn new(name: &'static str) -> Self {
        Self { name, findings: Vec::new() }
    }

    pub fn report(&mut self, severity: Severity, message: impl Into<String>, remedy: &str) {
        let (message, remedy) = (message.into(), Some(remedy.to_owned()));
        self.findings.push(Finding {
            check: self.name,
            severity,
            message,
            remedy,
            topics: Vec::new(),
        });
    }

    /// Makes the finding that was reported last raise an alert. The arguments are those of a [`Topic`].
    fn alert(&mut self, concern: Concern, peer: Option<&Peer>, item: &str) {
        if let Some(finding) = self.findings.last_mut() {
            let peer = peer.map(|peer| peer.peer_id.clone());
            finding.topics.push(Topic { concern, peer, item: item.to_owned() });
        }
    }

    /// Returns the findings, or a pass with `message` if there are none.
    pub fn or_pass(self, message: impl Into<String>) -> Vec<Finding> {
        if !self.findings.is_empty() {
            return self.findings;
        }
        vec![Finding {
            check: self.name,
            severity: Severity::Ok,
            message: message.into(),
            remedy: None,
            topics: Vec::new(),
        }]
    }
}
