//! Finds out whether this peer lacks a quorum because it was removed from its cluster.
//!
//! The members close their sessions with a removed peer, so to that peer they only seem offline.

use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_peer::cluster::was_removed;
use node_peer::node::Node;
use node_runtime::env::Env;
use protocol_api::Health;
use tracing::error;

/// The pause between two probes. It stays within the members' rate limit for non-members.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

const REMEDY: &str = "turn it off, or restart it with --rejoin TICKET and a ticket from `shoal cluster invite` on a member";

/// Returns the explanation for clients, if this peer is known to have been removed.
pub(crate) fn removal_reason(node: &Node<RealEnv>) -> Option<String> {
    node.meta().is_removed().then(|| format!("this peer was removed from the cluster; {REMEDY}"))
}

/// Returns the summary of a removed peer. The usual ones would ask the operator to start the others.
pub(super) fn summary(node: &Node<RealEnv>) -> Option<String> {
    node.meta().is_removed().then(|| format!("{}; {REMEDY}.", Health::REMOVED))
}

/// Probes the other members for as long as this peer has no quorum.
pub(super) async fn watch(node: Node<RealEnv>, is_stopping: impl Fn() -> bool) {
    let meta = node.meta();
    let mut round = 0_usize;
    while !is_stopping() {
        node.env().sleep_until(node.env().now().after(PROBE_INTERVAL)).await;
        if meta.check_quorum_if_silent().is_err()
            && !meta.is_removed()
            && was_removed(meta, round).await == Ok(true)
        {
            meta.note_removal();
            error!("this peer was removed from the cluster; {REMEDY}");
        }
        round = round.wrapping_add(1);
    }
}
