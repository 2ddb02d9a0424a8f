//! This peer's local view of the Raft group, and a watcher for changes to it.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol_base::timeouts::TimeoutPreset;
use protocol_base::{Instant, PeerId};
use protocol_metadata::raft::{self, quorum_silence};

use super::convert;
use super::types::{LogId, Metrics};
use super::watch::FairReceiver;

/// The unique random id that a data directory gets when it is initialised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RaftId(pub u64);

impl std::fmt::Display for RaftId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Identifies one version of the membership. Every change produces a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipAt(pub(super) Option<raft::LogId>);

impl MembershipAt {
    /// Returns the log index of the change.
    #[must_use]
    pub fn index(self) -> u64 {
        self.0.map_or(0, |id| id.index)
    }
}

/// One member of the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftMember {
    pub raft_id: RaftId,
    pub peer: PeerId,
    pub is_voter: bool,
    /// The number of the leader's entries that the member lacks. Known only on the leader.
    pub lag: Option<u64>,
    /// The time since the member last responded to the leader. Known only on the leader.
    pub silent_for: Option<Duration>,
}

/// This peer's view of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaStatus {
    /// This peer's id.
    pub raft_id: RaftId,
    /// The leader, if one is known.
    pub leader: Option<(RaftId, Option<PeerId>)>,
    /// Whether this peer believes that it leads. A partitioned leader may do so for a while.
    pub is_leader: bool,
    pub term: u64,
    /// Index of the last entry that this peer has applied.
    pub applied: Option<u64>,
    /// Index of the last entry in this peer's log.
    pub last: Option<u64>,
    /// Index of the last entry that this peer has purged.
    pub purged: Option<u64>,
    /// The voters of the committed membership. In a joint configuration, only those in both sets.
    pub agreed_voters: BTreeSet<RaftId>,
    /// All voters and learners.
    pub members: Vec<RaftMember>,
    /// The version of this membership.
    pub membership: MembershipAt,
    /// Whether the membership is a joint configuration, in transition between two sets of voters.
    pub is_joint: bool,
    /// Whether the membership is known to be committed.
    pub is_membership_committed: bool,
}

impl MetaStatus {
    #[must_use]
    pub fn voters(&self) -> BTreeSet<RaftId> {
        self.members.iter().filter(|member| member.is_voter).map(|member| member.raft_id).collect()
    }

    #[must_use]
    pub fn learners(&self) -> BTreeSet<RaftId> {
        self.members.iter().filter(|member| !member.is_voter).map(|member| member.raft_id).collect()
    }

    /// Returns the time since a majority of voters last responded, if this peer leads and one has.
    pub(super) fn quorum_silence(&self) -> Option<Duration> {
        let voters = self.members.iter().filter(|member| member.is_voter);
        quorum_silence(voters.map(|member| member.silent_for)).filter(|_| self.is_leader)
    }

    /// `now` is in Raft time, which runs at the rate of `preset`.
    pub(super) fn of(metrics: &Metrics, now: Instant, preset: TimeoutPreset) -> Self {
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let is_leader = metrics.state.is_leader();
        let last = metrics.last_log_index;
        let members = membership.nodes().map(|(id, member)| {
            let is_self = *id == metrics.id;
            let matched = metrics.replication.as_ref().and_then(|of| of.get(id).copied());
            let lag = matched.map(|matched: Option<LogId>| {
                let end = last.map_or(0, |last| last + 1);
                end.saturating_sub(matched.map_or(0, |matched| matched.index + 1))
            });
            let last_contact =
                metrics.heartbeat.as_ref().and_then(|of| of.get(id).copied().flatten());
            let silent_for =
                last_contact.map(|last_contact| preset.scale(now.since(last_contact.get())));
            RaftMember {
                raft_id: RaftId(*id),
                peer: member.peer,
                is_voter: voters.contains(id),
                lag: if is_leader && is_self { Some(0) } else { lag },
                silent_for: if is_leader && is_self { Some(Duration::ZERO) } else { silent_for },
            }
        });
        let at = metrics.membership_config.log_id().map(convert::stored_log_id);
        let committed = &metrics.committed_membership_config;
        let parts = committed.membership().get_joint_config().iter();
        let agreed = parts.cloned().reduce(|all, part| &all & &part).unwrap_or_default();
        let committed = committed.log_id().map(convert::stored_log_id);
        Self {
            raft_id: RaftId(metrics.id),
            leader: metrics
                .current_leader
                .map(|id| (RaftId(id), membership.get_node(&id).map(|member| member.peer))),
            is_leader,
            term: metrics.current_term,
            applied: metrics.last_applied.map(|at| at.index),
            last,
            purged: metrics.purged.map(|at| at.index),
            members: members.collect(),
            agreed_voters: agreed.into_iter().map(RaftId).collect(),
            membership: MembershipAt(at),
            is_joint: membership.get_joint_config().len() > 1,
            is_membership_committed: at == committed,
        }
    }
}

/// Waits for changes of the [`MetaStatus`]. Watchers wake in the order they began to wait.
#[derive(Clone, Debug)]
pub struct StatusWatch {
    metrics: FairReceiver<Metrics>,
}

impl StatusWatch {
    pub(super) fn new(metrics: FairReceiver<Metrics>) -> Self {
        Self { metrics }
    }

    /// Waits until the status may have changed since the last call. Returns `false` once Raft has
    /// stopped. Cancel-safe.
    pub async fn changed(&mut self) -> bool {
        self.metrics.next().await.is_ok()
    }
}
