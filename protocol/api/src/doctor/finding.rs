//! The result of a check, and the collector through which a check reports it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Alerts, Input, RULES, Rule};
use crate::Peer;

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
    /// Any other finding. The topic's item starts with the name of its check.
    Other,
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

impl Topic {
    /// Returns the check and the subject of a [`Concern::Other`] or a [`Concern::Follow`].
    pub(crate) fn source(&self) -> Option<(&str, &str)> {
        if self.concern == Concern::Other {
            return self.item.split_once(' ');
        }
        (self.concern == Concern::Follow).then_some(("follows", &self.item))
    }
}

/// How serious a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The check passed, or has a note that needs no action.
    Ok,
    /// The check could not run, or lacks data for some peers.
    Unknown,
    Warning,
    Failure,
}

/// Orders the findings of one severity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// Repair alone will not restore every copy.
    Urgent,
    /// One failure could lose files.
    Exposed,
    #[default]
    Normal,
    /// The owner may have chosen this layout, so it must not hide a fault.
    Layout,
}

/// A fact that several checks notice. Only the check that owns it reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    FewMachines,
    OfflineMachine,
    /// Part-time machines are off, and the cluster does not work without them.
    RestingMachines,
    LostBlocks,
    /// A disk is short of space, and deleting the cluster's files would not help.
    FullDisk,
}

/// How a clause of the status sentence ends if it has no remedy of its own.
pub const SEE_DOCTOR: &str = ", so run `shoal doctor`";

/// The result of a health check for one subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// The name of the check.
    pub check: String,
    pub severity: Severity,
    /// The id of the affected member; null if it is the whole cluster.
    pub peer_id: Option<String>,
    /// The affected disk, certificate, folder or receiver; empty if there is none.
    pub subject: String,
    /// Since when the responding peer has seen the problem, in Unix milliseconds.
    pub since_ms: Option<u64>,
    pub message: String,
    /// What to do, starting with the harmless step. Null only if the severity is `ok`.
    pub remedy: Option<String>,
    #[serde(skip)]
    pub(crate) rank: Rank,
    /// The clause for the status sentence.
    #[serde(skip)]
    advice: Option<String>,
    #[serde(skip)]
    pub(crate) endangers_files: bool,
    #[serde(skip)]
    concern: Option<Concern>,
    #[serde(skip)]
    pub(super) cause: Option<Cause>,
    #[serde(skip)]
    pub(super) effect_of: Option<Cause>,
    /// A user who may read a private finding.
    #[serde(skip)]
    pub(super) owner: Option<String>,
}

impl Finding {
    pub(super) fn on(&mut self, peer: &Peer) -> &mut Self {
        self.peer_id = Some(peer.peer_id.clone());
        self
    }

    /// Sets the subject, which must stay the same while the problem lasts.
    pub(super) fn about(&mut self, subject: &str) -> &mut Self {
        subject.clone_into(&mut self.subject);
        self
    }

    /// Sets the clause that ends the status sentence. Every user can read it.
    pub(super) fn advise(&mut self, rank: Rank, clause: impl Into<String>) -> &mut Self {
        (self.rank, self.advice) = (rank, Some(clause.into()));
        self
    }

    /// Keeps the status from calling the files safe.
    pub(super) const fn endanger_files(&mut self) -> &mut Self {
        self.endangers_files = true;
        self
    }

    /// Makes this finding stand for those that [follow from](Self::follows_from) `cause`.
    pub(super) const fn causes(&mut self, cause: Cause) -> &mut Self {
        self.cause = Some(cause);
        self
    }

    /// Omits this finding if another one reports `cause`.
    pub(super) const fn follows_from(&mut self, cause: Cause) -> &mut Self {
        self.effect_of = Some(cause);
        self
    }

    /// Raises an alert under a topic that every peer shares, whatever the severity is.
    pub(super) const fn alert_as(&mut self, concern: Concern) -> &mut Self {
        self.concern = Some(concern);
        self
    }

    pub(crate) fn rule(&self) -> Option<&'static Rule> {
        RULES.iter().find(|rule| rule.name == self.check)
    }

    /// Describes the kind of problem without naming its subject.
    pub(crate) fn problem(&self) -> &'static str {
        Rule::problem_of(&self.check)
    }

    /// Returns the clause that ends the status sentence.
    pub(crate) fn advice(&self) -> String {
        match (&self.advice, self.severity) {
            (Some(advice), _) => advice.clone(),
            (None, Severity::Unknown) => format!("a check could not finish{SEE_DOCTOR}"),
            (None, _) => format!("{}{SEE_DOCTOR}", self.problem()),
        }
    }

    /// Returns what the owner is alerted about if the finding lasts.
    pub fn topic(&self) -> Option<Topic> {
        let peer = self.peer_id.clone();
        if let Some(concern) = self.concern {
            return Some(Topic { concern, peer, item: self.subject.clone() });
        }
        let Alerts::From(least, _) = self.rule()?.alerts else { return None };
        let item = format!("{} {}", self.check, self.subject);
        (self.severity >= least).then_some(Topic { concern: Concern::Other, peer, item })
    }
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

    pub fn report(
        &mut self,
        severity: Severity,
        message: impl Into<String>,
        remedy: &str,
    ) -> &mut Finding {
        let index = self.findings.len();
        self.findings.push(Finding {
            check: self.name.to_owned(),
            severity,
            peer_id: None,
            subject: String::new(),
            since_ms: None,
            message: message.into(),
            remedy: (severity != Severity::Ok).then(|| remedy.to_owned()),
            rank: Rank::Normal,
            advice: None,
            endangers_files: false,
            concern: None,
            cause: None,
            effect_of: None,
            owner: None,
        });
        &mut self.findings[index]
    }

    /// Adds information that needs no action.
    pub fn note(&mut self, message: impl Into<String>) {
        self.report(Severity::Ok, message, "");
    }

    /// Records a pass with `message`, unless the check has reported something.
    pub fn or_pass(&mut self, message: impl Into<String>) {
        if self.findings.is_empty() {
            self.note(message);
        }
    }

    /// Returns an input, and reports the check as unknown if that could not be read.
    pub(super) fn read<'a, T>(&mut self, input: &'a Input<T>) -> Option<&'a T> {
        let remedy = "Run `shoal doctor` again once the peers respond.";
        let unknown = |reason: &&String| {
            self.report(Severity::Unknown, *reason, remedy);
        };
        input.as_ref()?.as_ref().inspect_err(unknown).ok()
    }
}
