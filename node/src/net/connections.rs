//! The open connections, with the route and round-trip time of each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use protocol::api::Link;

use super::members::MemberSet;

#[derive(Debug)]
struct Connection {
    peer: PeerId,
    endpoint: ConnectedPoint,
    rtt: Option<Duration>,
}

impl Connection {
    fn relay(&self) -> Option<PeerId> {
        let (ConnectedPoint::Dialer { address, .. }
        | ConnectedPoint::Listener { local_addr: address, .. }) = &self.endpoint;
        let mut pairs = address.iter().zip(address.iter().skip(1));
        pairs.find_map(|pair| match pair {
            (Protocol::P2p(relay), Protocol::P2pCircuit) => Some(relay),
            _ => None,
        })
    }
}

/// Clones share one table, which only the swarm task changes.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<ConnectionId, Connection>>>);

impl Connections {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ConnectionId, Connection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn insert(&self, id: ConnectionId, peer: PeerId, endpoint: ConnectedPoint) {
        self.lock().insert(id, Connection { peer, endpoint, rtt: None });
    }

    pub(super) fn remove(&self, id: ConnectionId) {
        self.lock().remove(&id);
    }

    /// Records a successful ping. If it used a direct connection, returns the relayed connections
    /// to the same peer, which are no longer needed.
    pub(super) fn record_ping(&self, id: ConnectionId, rtt: Duration) -> Vec<ConnectionId> {
        let mut table = self.lock();
        let Some(connection) = table.get_mut(&id) else { return Vec::new() };
        connection.rtt = Some(rtt);
        if connection.endpoint.is_relayed() {
            return Vec::new();
        }
        let peer = connection.peer;
        let relayed = table.iter().filter(|(_, c)| c.peer == peer && c.endpoint.is_relayed());
        relayed.map(|(id, _)| *id).collect()
    }

    /// Returns the remote address of a direct connection that this peer dialled.
    pub(super) fn dialled_directly(&self, id: ConnectionId) -> Option<Multiaddr> {
        let table = self.lock();
        let endpoint = &table.get(&id)?.endpoint;
        (endpoint.is_dialer() && !endpoint.is_relayed())
            .then(|| endpoint.get_remote_address().clone())
    }

    /// Returns each peer that has a relayed connection, once.
    pub(super) fn relayed_peers(&self) -> Vec<PeerId> {
        let table = self.lock();
        let mut peers: Vec<PeerId> =
            table.values().filter(|c| c.endpoint.is_relayed()).map(|c| c.peer).collect();
        peers.sort_unstable();
        peers.dedup();
        peers
    }

    /// Returns one link per connected member: relayed links first, then the slowest.
    pub(super) fn links(&self, members: &MemberSet) -> Vec<Link> {
        let table = self.lock();
        let mut connections: Vec<&Connection> =
            table.values().filter(|c| members.contains(&c.peer)).collect();
        // A link counts as relayed until its last circuit closes. Its fastest connection is the one
        // that does not queue behind blocks.
        connections
            .sort_by_cached_key(|c| (c.peer, !c.endpoint.is_relayed(), c.rtt.is_none(), c.rtt));
        connections.dedup_by_key(|c| c.peer);
        connections.sort_by_cached_key(|c| (c.endpoint.is_relayed(), c.rtt));
        let links = connections.into_iter().rev().map(|c| Link {
            peer_id: c.peer.to_string(),
            relayed: c.endpoint.is_relayed(),
            relay: c.relay().map(|relay| relay.to_string()),
            rtt_ms: c.rtt.map(|rtt| rtt.as_micros() as f64 / 1000.0),
        });
        links.collect()
    }
}
