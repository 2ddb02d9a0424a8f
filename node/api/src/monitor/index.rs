//! Watches for corruption: saves the disks' error counts, and stops a peer whose block index needs a rebuild.

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use protocol_metadata::metadata::voters::may_leave;

use super::INTERVAL;
use super::disk_errors::ErrorFile;

pub(super) async fn watch(
    node: Node<RealEnv>,
    mut errors: ErrorFile,
    is_stopping: impl Fn() -> bool,
) {
    let env = node.env();
    while !is_stopping() {
        let corruption = env.disk().index_corruption();
        // The read that found the corruption may have been counted, so save before stopping.
        errors.save().await;
        if let Some(reason) = corruption.filter(|_| may_stop(&node)) {
            return node.objects().store.fail(reason);
        }
        env.sleep_until(env.now().after(INTERVAL)).await;
    }
}

/// Returns whether the peer may stop for an index rebuild. A rebuild reads every segment before the peer
/// votes again. The peer therefore waits for offline voters if the quorum depends on this peer meanwhile.
fn may_stop(node: &Node<RealEnv>) -> bool {
    let status = node.meta().status();
    let view = node.peers().view();
    let online = status.members.iter().filter(|member| view.is_online(member.peer));
    let online = online.map(|member| member.raft_id.0).collect();
    let voters = status.voters().iter().map(|voter| voter.0).collect();
    may_leave(status.raft_id.0, &online, &voters) || voters.is_subset(&online)
}
