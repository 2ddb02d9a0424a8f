//! The open connections, with the route and round-trip time of each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use protocol_api::Link;

use super::members::MemberSet;

/// Consecutive ping failures, about five minutes of them, after which a connection closes even
/// though another one to its peer works.
const PING_FAILURES_MAX: u32 = 20;

#[derive(Debug)]
struct Connection {
    peer: PeerId,
    endpoint: ConnectedPoint,
    rtt: Option<Duration>,
    opened: Instant,
    /// When the connection opened or last carried a successful ping.
    worked: Instant,
    ping_failures: u32,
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

/// The table of open connections. Clones share it, and only the swarm task changes it.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(Arc<Mutex<BTreeMap<ConnectionId, Connection>>>);

impl Connections {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ConnectionId, Connection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn insert(
        &self,
        id: ConnectionId,
        peer: PeerId,
        endpoint: ConnectedPoint,
        now: Instant,
    ) {
        let connection =
            Connection { peer, endpoint, rtt: None, opened: now, worked: now, ping_failures: 0 };
        self.lock().insert(id, connection);
    }

    pub(super) fn remove(&self, id: ConnectionId) {
        self.lock().remove(&id);
    }

    /// Records a successful ping. If it used a direct connection, returns the relayed connections
    /// to the same peer, which are no longer needed.
    pub(super) fn record_ping(
        &self,
        id: ConnectionId,
        rtt: Duration,
        now: Instant,
    ) -> Vec<ConnectionId> {
        let mut table = self.lock();
        let Some(connection) = table.get_mut(&id) else { return Vec::new() };
        (connection.rtt, connection.worked, connection.ping_failures) = (Some(rtt), now, 0);
        if connection.endpoint.is_relayed() {
            return Vec::new();
        }
        let peer = connection.peer;
        let relayed = table.iter().filter(|(_, c)| c.peer == peer && c.endpoint.is_relayed());
        relayed.map(|(id, _)| *id).collect()
    }

    /// Records a failed ping, and returns the connections to close.
    ///
    /// On a slow link, pings time out behind queued blocks. A connection therefore stays open while
    /// another one that ran alongside it still works. A newer one proves nothing, because the peer
    /// may have moved.
    pub(super) fn record_ping_failure(&self, id: ConnectionId) -> Vec<ConnectionId> {
        let mut table = self.lock();
        let Some(failed) = table.get_mut(&id) else { return Vec::new() };
        failed.ping_failures += 1;
        let peer = failed.peer;
        let worked = failed.worked;
        let failures = failed.ping_failures;
        let of_peer = || table.iter().filter(|(_, c)| c.peer == peer);
        let is_congested =
            of_peer().any(|(_, c)| c.ping_failures == 0 && c.rtt.is_some() && c.opened <= worked);
        if is_congested && failures < PING_FAILURES_MAX {
            return Vec::new();
        }
        of_peer().filter(|(_, c)| c.ping_failures > 0).map(|(id, _)| *id).collect()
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

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
mod tests {
    use super::*;

    const RTT: Duration = Duration::from_millis(300);

    /// Opens two connections to one peer. The second opens `gap` after the first one's last ping.
    fn pair(gap: Duration) -> (Connections, [ConnectionId; 2]) {
        let connections = Connections::default();
        let peer = PeerId::random();
        let start = Instant::now();
        let ids = [1, 2].map(ConnectionId::new_unchecked);
        for (id, now) in ids.into_iter().zip([start, start + gap]) {
            let local_addr = Multiaddr::empty();
            let send_back_addr = Multiaddr::empty();
            connections.insert(
                id,
                peer,
                ConnectedPoint::Listener { local_addr, send_back_addr },
                now,
            );
            connections.record_ping(id, RTT, now);
        }
        (connections, ids)
    }

    #[test]
    fn a_congested_connection_stays_open_for_a_limited_time() {
        let (connections, [bulk, _]) = pair(Duration::ZERO);
        for _ in 1..PING_FAILURES_MAX {
            assert_eq!(connections.record_ping_failure(bulk), []);
        }
        assert_eq!(connections.record_ping_failure(bulk), [bulk]);
    }

    #[test]
    fn all_connections_close_when_the_last_one_fails() {
        let (connections, [bulk, control]) = pair(Duration::ZERO);
        assert_eq!(connections.record_ping_failure(bulk), []);
        assert_eq!(connections.record_ping_failure(control), [bulk, control]);
    }

    #[test]
    fn a_newer_connection_does_not_keep_an_old_one_open() {
        let (connections, [old, _]) = pair(Duration::from_secs(1));
        assert_eq!(connections.record_ping_failure(old), [old]);
    }
}
