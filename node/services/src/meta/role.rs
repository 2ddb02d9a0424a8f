//! The current leader and term, for tasks that wait for an election.
//!
//! openraft's metrics change several times per log entry. Waiting on a [`Role`] instead keeps those
//! tasks asleep while the cluster serves requests.

use protocol_base::PeerId;

use super::types::Metrics;
use super::watch::FairReceiver;

/// What this peer knows about the leadership of its Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Role {
    pub(super) term: u64,
    pub(super) is_leader: bool,
    /// The leader, if both its Raft id and its peer are known.
    pub(super) leader: Option<(u64, PeerId)>,
}

impl Role {
    pub(super) fn of(metrics: &Metrics) -> Self {
        let members = metrics.membership_config.membership();
        Self {
            term: metrics.current_term,
            is_leader: metrics.state.is_leader(),
            leader: metrics.current_leader.and_then(|id| Some((id, members.get_node(&id)?.peer))),
        }
    }
}

/// Follows this peer's [`Role`]. `Meta::status` is never older than the role.
#[derive(Clone, Debug)]
pub(super) struct RoleWatch(pub(super) FairReceiver<Role>);

impl RoleWatch {
    pub(super) fn get(&self) -> Role {
        *self.0.value()
    }

    /// Returns the first role that satisfies `wanted`, or `None` once Raft has stopped. Cancel-safe.
    pub(super) async fn until(&self, wanted: impl Fn(&Role) -> bool) -> Option<Role> {
        let mut changes = self.0.clone();
        loop {
            let role = *changes.value();
            if wanted(&role) {
                return Some(role);
            }
            changes.next().await.ok()?;
        }
    }

    /// Waits until the known leader changes. Never returns once Raft has stopped.
    pub(super) async fn leader_changed(&self) {
        let before = self.get().leader;
        if self.until(|role| role.leader != before).await.is_none() {
            std::future::pending().await
        }
    }
}
