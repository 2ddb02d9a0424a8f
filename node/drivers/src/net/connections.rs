//! The open connections, with the route and round-trip time of each.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::Route;
use parking_lot::{Mutex, MutexGuard};
use protocol_api::Link;
use protocol_base::address::is_public_ip;

use super::activity::Activity;
use super::addresses::{ip_of, is_quic, peer_of};
use super::identity::peer_from_libp2p;
use super::members::MemberSet;
use super::transport::numeric;

/// Consecutive ping failures, about five minutes of them, after which a connection closes even
/// though another one to its peer works.
const PING_FAILURES_MAX: u32 = 20;

/// A failed ping is ignored if bytes arrived this recently. A peer whose pings time out attempts
/// one at least every 15 s, and a dead one is reported after 25 s.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// In a large cluster, a pair of members keeps its second connection this long after its last block.
const BLOCK_PARTNER_TIME: Duration = Duration::from_secs(120);

/// How long a failure to punch a hole is reported, and for how many peers.
const UNPUNCHED_TIME: Duration = Duration::from_secs(300);
const UNPUNCHED_MAX: usize = 256;

type Table = BTreeMap<ConnectionId, Connection>;

/// A connection that the transport has set up, and that the swarm has yet to give an id.
type Unnumbered = (PeerId, Multiaddr, Weak<Activity>);

#[derive(Debug)]
struct Connection {
    peer: PeerId,
    endpoint: ConnectedPoint,
    rtt: Option<Duration>,
    opened: Instant,
    /// When the connection opened or last carried a successful ping.
    worked: Instant,
    ping_failures: u32,
    activity: Arc<Activity>,
    /// When another connection to the same peer last closed.
    sibling_closed: Option<Instant>,
    /// Whether this is a circuit whose relay allows only enough traffic to punch a hole.
    is_limited: bool,
}

impl Connection {
    fn is_idle(&self, time: Duration, now: Instant) -> bool {
        now > self.activity.last().transfer.unwrap_or(self.opened) + time
    }

    fn is_public(&self) -> bool {
        ip_of(self.endpoint.get_remote_address()).is_none_or(is_public_ip)
    }

    fn relay(&self, table: &Table) -> Option<PeerId> {
        let (ConnectedPoint::Dialer { address, .. }
        | ConnectedPoint::Listener { local_addr: address, .. }) = &self.endpoint;
        let length = address.iter().position(|part| part == Protocol::P2pCircuit)?;
        let relay: Multiaddr = address.iter().take(length).collect();
        // An inbound circuit does not name its relay if the relay dialled this peer.
        let carrier = || table.values().find(|c| *c.endpoint.get_remote_address() == relay);
        peer_of(&relay).or_else(|| carrier().map(|c| c.peer))
    }
}

/// The table of open connections. Clones share it, and only the swarm task adds and removes them.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    open: Arc<Mutex<Table>>,
    unnumbered: Arc<Mutex<Vec<Unnumbered>>>,
    /// The connected relays that have announced small limits.
    limited_relays: Arc<Mutex<BTreeSet<PeerId>>>,
    /// When a request to each peer last failed because it had only a limited circuit.
    unpunched: Arc<Mutex<BTreeMap<PeerId, Instant>>>,
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.open.lock()
    }

    /// Returns the record in which the transport notes a new connection's activity.
    pub(super) fn track(&self, peer: PeerId, remote: Multiaddr) -> Arc<Activity> {
        let activity = Arc::new(Activity::default());
        let mut unnumbered = self.unnumbered.lock();
        unnumbered.retain(|(.., activity)| activity.strong_count() > 0);
        unnumbered.push((peer, remote, Arc::downgrade(&activity)));
        activity
    }

    pub(super) fn insert(
        &self,
        id: ConnectionId,
        peer: PeerId,
        endpoint: ConnectedPoint,
        now: Instant,
    ) {
        let activity = self
            .unnumbered
            .lock()
            .extract_if(.., |(other, at, _)| *other == peer && at == endpoint.get_remote_address())
            .find_map(|(.., activity)| activity.upgrade())
            .unwrap_or_default();
        let mut connection = Connection {
            peer,
            endpoint,
            rtt: None,
            opened: now,
            worked: now,
            ping_failures: 0,
            activity,
            sibling_closed: None,
            is_limited: false,
        };
        let mut table = self.lock();
        connection.is_limited = connection.relay(&table).is_some_and(|it| self.is_limiting(&it));
        if !connection.is_limited {
            self.unpunched.lock().remove(&peer);
        }
        table.values().filter(|c| c.peer == peer).for_each(|c| c.activity.in_use.notify_waiters());
        table.insert(id, connection);
    }

    pub(super) fn remove(&self, id: ConnectionId, now: Instant) {
        let mut table = self.lock();
        let Some(closed) = table.remove(&id) else { return };
        for sibling in table.values_mut().filter(|c| c.peer == closed.peer) {
            sibling.sibling_closed = Some(now);
        }
        if table.values().all(|c| c.peer != closed.peer) {
            self.limited_relays.lock().remove(&closed.peer);
        }
    }

    /// Marks the circuits that open through `relay` from now on as limited.
    pub(super) fn set_limiting(&self, relay: PeerId) {
        self.limited_relays.lock().insert(relay);
    }

    pub(super) fn is_limiting(&self, relay: &PeerId) -> bool {
        self.limited_relays.lock().contains(relay)
    }

    /// Returns whether a limited circuit to `peer` opened less than `time` ago.
    pub(super) fn is_punching(&self, peer: PeerId, time: Duration, now: Instant) -> bool {
        self.lock().values().any(|c| c.peer == peer && c.is_limited && now < c.opened + time)
    }

    /// Returns whether `peer` is connected through limited circuits only, and if so remembers that.
    pub(super) fn note_if_unpunched(&self, peer: PeerId, now: Instant) -> bool {
        let table = self.lock();
        let mut of_peer = table.values().filter(|c| c.peer == peer).peekable();
        let is_unpunched = of_peer.peek().is_some() && of_peer.all(|c| c.is_limited);
        let mut unpunched = self.unpunched.lock();
        unpunched.retain(|_, at| now < *at + UNPUNCHED_TIME);
        if is_unpunched && unpunched.len() < UNPUNCHED_MAX {
            unpunched.insert(peer, now);
        }
        is_unpunched
    }

    /// Returns the peers to which no hole could be punched recently.
    pub(super) fn unpunched(&self, now: Instant) -> Vec<protocol_base::PeerId> {
        let unpunched = self.unpunched.lock();
        let recent = unpunched.iter().filter(|(_, at)| now < **at + UNPUNCHED_TIME);
        recent.filter_map(|(peer, _)| peer_from_libp2p(peer)).collect()
    }

    /// Returns how long ago the newest connection to `peer` opened.
    pub(super) fn newest_age(&self, peer: PeerId, now: Instant) -> Option<Duration> {
        let opened = self.lock().values().filter(|c| c.peer == peer).map(|c| c.opened).max();
        opened.map(|opened| now.saturating_duration_since(opened))
    }

    /// Returns the connections that duplicate the direct connection `id`: those to the same peer
    /// that opened later, and have carried no transfer for `time`.
    pub(super) fn idle_duplicates(
        &self,
        id: ConnectionId,
        time: Duration,
        now: Instant,
    ) -> Vec<ConnectionId> {
        let table = self.lock();
        let Some(kept) = table.get(&id).filter(|c| !c.endpoint.is_relayed()) else {
            return Vec::new();
        };
        let later = table.iter().filter(|(_, c)| c.peer == kept.peer && c.opened > kept.opened);
        later.filter(|(_, c)| c.is_idle(time, now)).map(|(id, _)| *id).collect()
    }

    /// Returns the peers to which an open connection has recently carried blocks.
    pub(super) fn block_partners(&self, now: Instant) -> BTreeSet<PeerId> {
        let is_recent = |at: Instant| now < at + BLOCK_PARTNER_TIME;
        let table = self.lock();
        let used = table.values().filter(|c| c.activity.last().block.is_some_and(is_recent));
        used.map(|c| c.peer).collect()
    }

    pub(super) fn count(&self, peer: PeerId) -> usize {
        self.lock().values().filter(|c| c.peer == peer).count()
    }

    /// Returns whether one connection to `peer` has closed since `time` while another stayed open.
    pub(super) fn has_switched(&self, peer: PeerId, time: Instant) -> bool {
        self.lock().values().any(|c| c.peer == peer && c.sibling_closed >= Some(time))
    }

    pub(super) fn route_to(&self, peer: PeerId) -> Option<Route> {
        let table = self.lock();
        let usable = table.values().filter(|c| c.peer == peer && !c.is_limited);
        let best = usable.min_by_key(|c| c.endpoint.is_relayed())?;
        let mut route = Route::default();
        if best.endpoint.is_relayed() {
            route.relay = Some(peer_from_libp2p(&best.relay(&table)?)?);
        }
        Some(route)
    }

    /// Returns the IP address of the newest direct connection to `peer`.
    pub(super) fn remote_ip(&self, peer: PeerId) -> Option<IpAddr> {
        let table = self.lock();
        let direct = table.values().filter(|c| c.peer == peer && !c.endpoint.is_relayed());
        ip_of(&numeric(direct.max_by_key(|c| c.opened)?.endpoint.get_remote_address())?)
    }

    /// Returns whether a circuit to `peer` uses a relay on a private network. The circuit's own
    /// address is no evidence, because `peer` may have chosen it.
    pub(super) fn has_private_relay(&self, peer: PeerId) -> bool {
        let table = self.lock();
        let mut relays = table.values().filter(|c| c.peer == peer).filter_map(|c| c.relay(&table));
        relays.any(|relay| {
            table.values().any(|c| c.peer == relay && !c.endpoint.is_relayed() && !c.is_public())
        })
    }

    /// Returns whether a peer has connected from a public IPv4 address without punching a hole.
    /// Neighbours on one LAN also have public IPv6 addresses, so those prove nothing.
    pub(super) fn has_public_inbound(&self) -> bool {
        self.lock().values().any(|c| {
            let remote = c.endpoint.get_remote_address();
            let is_ipv4 = ip_of(remote).is_some_and(|ip| ip.is_ipv4());
            c.endpoint.is_listener() && is_ipv4 && c.is_public() && !is_quic(remote)
        })
    }

    /// Returns the relayed connections that have carried no transfer for `time`.
    pub(super) fn idle_circuits(
        &self,
        time: Duration,
        now: Instant,
    ) -> Vec<(ConnectionId, PeerId)> {
        let table = self.lock();
        let idle = table.iter().filter(|(_, c)| c.is_idle(time, now) && c.endpoint.is_relayed());
        idle.map(|(id, c)| (*id, c.peer)).collect()
    }

    /// Records a successful ping. Returns the worse circuits to the same peer, which are no longer
    /// needed: all of them if the connection is direct, and otherwise the limited ones.
    pub(super) fn record_ping(
        &self,
        id: ConnectionId,
        rtt: Duration,
        now: Instant,
    ) -> Vec<ConnectionId> {
        let mut table = self.lock();
        let Some(connection) = table.get_mut(&id) else { return Vec::new() };
        (connection.rtt, connection.worked, connection.ping_failures) = (Some(rtt), now, 0);
        let rank = |c: &Connection| (c.endpoint.is_relayed(), c.is_limited);
        let (peer, working) = (connection.peer, rank(connection));
        let worse = table.iter().filter(|(_, c)| c.peer == peer && rank(c) > working);
        worse.map(|(id, _)| *id).collect()
    }

    /// Returns the shortest round trip of the pings to `peer` that were sent after `time`. If there
    /// is none yet, its connections ping at once.
    pub(super) fn rtt_since(&self, peer: PeerId, time: Instant) -> Option<Duration> {
        let table = self.lock();
        let of_peer = || table.values().filter(|c| c.peer == peer);
        let rtt = of_peer().filter_map(|c| c.rtt.filter(|rtt| c.worked >= time + *rtt)).min();
        if rtt.is_none() {
            of_peer().for_each(|c| c.activity.ping_wanted.notify_one());
        }
        rtt
    }

    /// Makes the connections to `peer` ping at once.
    pub(super) fn ping(&self, peer: PeerId) {
        let table = self.lock();
        table.values().filter(|c| c.peer == peer).for_each(|c| c.activity.ping_wanted.notify_one());
    }

    /// Makes every connection ping at once.
    pub(super) fn ping_all(&self) {
        self.lock().values().for_each(|c| c.activity.ping_wanted.notify_one());
    }

    /// Returns the connections that have received nothing since `time`.
    pub(super) fn silent_since(&self, time: Instant) -> Vec<ConnectionId> {
        let is_silent = |c: &Connection| c.worked < time && c.activity.last().read < Some(time);
        self.lock().iter().filter(|(_, c)| is_silent(c)).map(|(id, _)| *id).collect()
    }

    /// Records a failed ping, and returns the connections to close.
    ///
    /// On a slow link, pings time out behind queued blocks. A connection therefore stays open while
    /// it receives bytes, or another one that ran alongside it still works. A newer one proves
    /// nothing, because the peer may have moved.
    pub(super) fn record_ping_failure(&self, id: ConnectionId, now: Instant) -> Vec<ConnectionId> {
        let mut table = self.lock();
        let Some(failed) = table.get_mut(&id) else { return Vec::new() };
        if failed.activity.last().read.is_some_and(|read| now < read + SILENCE_MAX) {
            return Vec::new();
        }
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

    /// Returns the record of a connection's activity, so that its block sockets can add to it.
    pub(super) fn activity(&self, id: ConnectionId) -> Arc<Activity> {
        self.lock().get(&id).map(|c| Arc::clone(&c.activity)).unwrap_or_default()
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
            relay: c.relay(&table).map(|relay| relay.to_string()),
            rtt_ms: c.rtt.map(|rtt| rtt.as_micros() as f64 / 1000.0),
        });
        links.collect()
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tests need an arbitrary instant")]
mod tests {
    use super::*;
    use crate::net::activity::BLOCK_BYTES_MIN;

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
            assert_eq!(connections.record_ping_failure(bulk, Instant::now()), []);
        }
        assert_eq!(connections.record_ping_failure(bulk, Instant::now()), [bulk]);
    }

    #[test]
    fn a_lone_connection_survives_failed_pings_while_bytes_arrive() {
        let (connections, [id, other]) = pair(Duration::ZERO);
        let now = Instant::now();
        connections.remove(other, now);
        connections.lock()[&id].activity.record_read(1, now);
        assert_eq!(connections.record_ping_failure(id, now + SILENCE_MAX / 2), []);
        assert_eq!(connections.record_ping_failure(id, now + SILENCE_MAX), [id]);
    }

    #[test]
    fn all_connections_close_when_the_last_one_fails() {
        let (connections, [bulk, control]) = pair(Duration::ZERO);
        assert_eq!(connections.record_ping_failure(bulk, Instant::now()), []);
        assert_eq!(connections.record_ping_failure(control, Instant::now()), [bulk, control]);
    }

    #[test]
    fn only_the_later_of_two_idle_connections_is_a_duplicate() {
        let (connections, [old, new]) = pair(RTT);
        let (idle, now) = (Duration::from_secs(60), Instant::now());
        assert_eq!(connections.idle_duplicates(old, idle, now), []);
        assert_eq!(connections.idle_duplicates(old, idle, now + 2 * idle), [new]);
        assert_eq!(connections.idle_duplicates(new, idle, now + 2 * idle), []);
    }

    #[test]
    fn a_peer_is_a_block_partner_for_a_limited_time() {
        let (connections, [id, _]) = pair(Duration::ZERO);
        let now = Instant::now();
        for (bytes, partners) in [(BLOCK_BYTES_MIN - 1, 0), (BLOCK_BYTES_MIN, 1)] {
            connections.activity(id).record_transfer(bytes, now);
            assert_eq!(connections.block_partners(now).len(), partners);
        }
        assert!(connections.block_partners(now + BLOCK_PARTNER_TIME).is_empty());
    }

    #[test]
    fn only_a_ping_that_was_sent_later_shows_that_a_peer_is_reachable() {
        let (connections, [id, _]) = pair(Duration::ZERO);
        let (peer, stalled) = (connections.lock()[&id].peer, Instant::now());
        connections.record_ping(id, RTT, stalled + RTT / 2);
        assert_eq!(connections.rtt_since(peer, stalled), None);
        let activity = connections.activity(id);
        assert!(futures::FutureExt::now_or_never(activity.ping_wanted.notified()).is_some());
        connections.record_ping(id, RTT, stalled + RTT);
        assert_eq!(connections.rtt_since(peer, stalled), Some(RTT));
    }

    #[test]
    fn a_newer_connection_does_not_keep_an_old_one_open() {
        let (connections, [old, _]) = pair(Duration::from_secs(1));
        assert_eq!(connections.record_ping_failure(old, Instant::now()), [old]);
    }
}
