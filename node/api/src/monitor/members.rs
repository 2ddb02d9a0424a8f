//! The member list, combined from local metadata, the failure detector and Raft.

use node_drivers::env::real::RealEnv;
use node_peer::cluster::all_members;
use node_peer::node::Node;
use node_services::meta::{Freshness, RaftId};
use protocol_api as api;
use protocol_base::Fault;
use protocol_base::membership::Liveness;
use protocol_metadata::metadata::{Member, MemberState, Source, query};

/// Returns the cluster as this peer sees it. Needs no quorum.
pub(crate) async fn cluster(node: &Node<RealEnv>) -> Result<api::Cluster, Fault> {
    let read = |state: &dyn Source| Ok((query::settings(state)?, all_members(state)?));
    let (settings, members) = node.meta().read(Freshness::Local, read).await?;
    let view = node.peers().view();
    let status = node.meta().status();
    let voters = &status.agreed_voters;
    let peer = |member: &Member| {
        let info = view.peers().get(&member.peer);
        let state = match (member.state, info.map(|info| view.liveness(info))) {
            (MemberState::Draining | MemberState::Drained, Some(Liveness::Alive)) => "draining",
            (_, Some(Liveness::Alive)) => "alive",
            (_, Some(Liveness::Suspect)) => "suspect",
            (_, Some(Liveness::Dead | Liveness::Left) | None) => "dead",
        };
        let addresses = match info {
            Some(info) if !info.addresses.is_empty() => &info.addresses,
            Some(_) | None => &member.addresses,
        };
        api::Peer {
            peer_id: member.peer.to_string(),
            name: member.name.to_string(),
            zone: member.zone.name().to_owned(),
            capacity: member.capacity_bytes,
            used: info.map_or(0, |info| info.used_bytes),
            state: state.to_owned(),
            raft: if voters.contains(&RaftId(member.raft_id)) { "voter" } else { "learner" }
                .to_owned(),
            drained: member.state == MemberState::Drained,
            resting: view.is_resting(member.peer),
            addrs: addresses.iter().map(|at| format!("{at}/p2p/{}", member.peer)).collect(),
        }
    };
    let mut peers: Vec<api::Peer> = members.iter().map(peer).collect();
    peers.sort_by(|a, b| a.peer_id.cmp(&b.peer_id));
    Ok(api::Cluster {
        id: node.cluster().to_string(),
        name: settings.map(|settings| settings.name.to_string()).unwrap_or_default(),
        epoch: view.placement().topology().epoch().0,
        leader: status.leader.and_then(|(_, peer)| peer).map(|peer| peer.to_string()),
        peers,
    })
}

/// Returns the voters for [`api::PeerDetails::voters`].
pub(super) fn own_voters(node: &Node<RealEnv>) -> (u64, Vec<String>) {
    let status = node.meta().status();
    let voters = status.members.iter().filter(|member| member.is_voter);
    (status.membership.index(), voters.map(|member| member.peer.to_string()).collect())
}

/// Marks the newest voters that any member knows. Without a leader, a member that was off cannot
/// learn that it has lost its vote, and would name the wrong machines to start.
pub(super) fn show_newest_voters<'a>(
    node: &Node<RealEnv>,
    peers: &mut [api::Peer],
    details: impl Iterator<Item = &'a api::PeerDetails>,
) {
    let newest = details.filter_map(|it| it.voters.as_ref()).max();
    let Some((_, voters)) = newest.filter(|it| it.0 > own_voters(node).0) else { return };
    for peer in peers {
        peer.raft = if voters.contains(&peer.peer_id) { "voter" } else { "learner" }.to_owned();
    }
}
