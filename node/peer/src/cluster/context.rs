//! The services that membership management depends on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node_runtime::env::Env;
use node_services::meta::Meta;
use node_services::peers::Peers;
use protocol_metadata::metadata::voters::may_leave;

/// Service handles for membership management. Clones share the same services.
#[derive(Clone, Debug)]
pub struct ClusterContext<E: Env> {
    pub(crate) env: E,
    pub(crate) meta: Meta<E>,
    pub(crate) peers: Peers,
    /// Whether the metadata marks this peer as holding the only copy of a degraded write.
    pub(crate) holds_single_copies: Arc<AtomicBool>,
}

impl<E: Env> ClusterContext<E> {
    /// Returns whether this peer can stop safely: blocks are replicated, another storage peer is
    /// online, and the remaining voters form a quorum.
    pub(crate) fn can_stop_safely(&self) -> bool {
        let view = self.peers.view();
        let topology = view.placement().topology();
        let others = topology.peers().iter().filter(|peer| peer.id != view.own());
        let mut holders = others.filter(|peer| peer.capacity_bytes > 0 && view.is_online(peer.id));
        let status = self.meta.status();
        let online = status.members.iter().filter(|member| view.is_online(member.peer));
        let live = online.map(|member| member.raft_id.0).collect();
        let voters = status.voters().iter().map(|voter| voter.0).collect();
        topology.copies().get() > 1
            && !self.holds_single_copies.load(Ordering::Relaxed)
            && holders.next().is_some()
            && may_leave(status.raft_id.0, &live, &voters)
    }
}
