//! The state of the simulated network: addresses, connections and partitions.
//!
//! Each end tracks a connection separately, so a connection can be half-open, as after a power cut.
//! The `link` module carries the frames.
#![expect(clippy::disallowed_methods, reason = "network tasks belong to no simulated process")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Gossip, GuestProtocol, GuestRequest, Inbound, NetEvent};
use parking_lot::Mutex;
use protocol_base::wire::{Class, Frame};
use protocol_base::{PeerId, Prng};
use tokio::sync::mpsc;

use super::endpoint::{Admission, Endpoint, Process};
use super::link::{LinkProfile, Stream};
use crate::machine::SimProcess;
use crate::rng::SharedRng;
use crate::world::World;

/// Maximum time to detect that the other end of a connection is silent.
const DETECTION_DELAY_MAX: Duration = Duration::from_secs(10);
/// Maximum time to detect that the other end has closed or reset a connection.
const RESET_DELAY_MAX: Duration = Duration::from_millis(50);

/// The network of a run. It belongs to the run's [`World`].
#[derive(Debug)]
pub struct Network {
    rng: SharedRng,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    endpoints: BTreeMap<PeerId, Endpoint>,
    profile: BTreeMap<(PeerId, PeerId), LinkProfile>,
    /// Directed links that drop all traffic.
    cut: BTreeSet<(PeerId, PeerId)>,
    /// Dials that admission rejected. Each pair connects as soon as both sides admit each other.
    refused: BTreeSet<(PeerId, PeerId)>,
    connections: u64,
    uplinks: BTreeMap<PeerId, SharedUplink>,
    /// Bytes sent over each directed link, except control traffic.
    block_bytes: BTreeMap<(PeerId, PeerId), u64>,
    tamperer: Option<Arc<dyn Tamperer>>,
}

/// Sees every response to a non-member, and may replace it. This turns an honest peer into a liar.
pub(crate) trait Tamperer: std::fmt::Debug + Send + Sync {
    fn response(&self, responder: PeerId, request: &Bytes, response: Bytes) -> Bytes;
}

/// A bandwidth limit that all links from one peer share.
#[derive(Debug)]
struct SharedUplink {
    bytes_per_second: u64,
    /// When the frames accepted so far will have left, in nanoseconds.
    free_at: u64,
}

impl State {
    fn process(&mut self, peer: PeerId) -> Option<&mut Process> {
        self.endpoints.get_mut(&peer)?.process.as_mut()
    }

    fn is_cut(&self, a: PeerId, b: PeerId) -> bool {
        self.cut.contains(&(a, b)) || self.cut.contains(&(b, a))
    }

    /// Connects two processes if they can reach and admit each other. Returns whether they are
    /// connected.
    fn connect(&mut self, from: PeerId, to: PeerId) -> bool {
        let addresses = [from, to].map(|peer| {
            self.endpoints.get(&peer).map(|endpoint| endpoint.address.clone()).unwrap_or_default()
        });
        let reachable = self.process(from).is_some_and(|process| {
            process.known.get(&to).is_some_and(|known| known.contains(&addresses[1]))
        });
        let outbound = self.process(from).and_then(|process| process.connection(to));
        let inbound = self.process(to).map(|process| process.connection(from));
        let Some(inbound) = inbound else { return false };
        if from == to || !reachable || self.is_cut(from, to) {
            return false;
        }
        let Some(cluster) = self.process(from).and_then(|process| process.admits(to)) else {
            return false;
        };
        if self.process(to).and_then(|process| process.admits(from)) != Some(cluster) {
            self.refused.insert((from, to));
            return false;
        }
        if outbound.is_none() || outbound != inbound {
            self.connections += 1;
            let number = self.connections;
            for (at, other, address) in [(from, to, &addresses[1]), (to, from, &addresses[0])] {
                if let Some(process) = self.process(at) {
                    process.connect(other, number, address);
                }
            }
        }
        true
    }
}

impl Network {
    pub(crate) fn new(prng: Prng) -> Self {
        Self { rng: SharedRng::new(prng), state: Mutex::default() }
    }

    pub(super) fn rng(&self) -> &SharedRng {
        &self.rng
    }

    /// Registers a machine's address.
    pub(crate) fn register(&self, peer: PeerId, address: String) {
        self.state.lock().endpoints.insert(peer, Endpoint { address, process: None });
    }

    /// Attaches a new process at its machine's address.
    pub(super) fn attach(&self, owner: &Arc<SimProcess>) {
        let mut state = self.state.lock();
        if let Some(endpoint) = state.endpoints.get_mut(&owner.peer()) {
            let process = Process::new(owner);
            process.emit(NetEvent::Listening(vec![endpoint.address.clone()]));
            endpoint.process = Some(process);
        }
    }

    /// Detaches a process. Its peers detect the disconnection after a delay.
    pub(crate) fn detach(&self, world: &World, peer: PeerId) {
        let process = {
            let mut state = self.state.lock();
            state.refused.retain(|(from, to)| *from != peer && *to != peer);
            state.endpoints.get_mut(&peer).and_then(|endpoint| endpoint.process.take())
        };
        let Some(process) = process else { return };
        // A killed process resets its connections promptly. A power cut is detected only by a
        // timeout.
        let within = if self.rng.below(2) == 0 { RESET_DELAY_MAX } else { DETECTION_DELAY_MAX };
        for (other, connection) in process.connected() {
            self.disconnect_later(world, other, peer, connection, within);
        }
    }

    /// Sets the peers that a process admits. Excluded peers are disconnected at once and detect it
    /// shortly after. Previously rejected peers that are now admitted are connected.
    pub(super) fn admit(&self, world: &World, at: PeerId, admission: Admission) {
        let mut state = self.state.lock();
        let Some(process) = state.process(at) else { return };
        world.record(format_args!("admission {at} {admission}"), &[]);
        process.admission = admission;
        let mut excluded = process.connected();
        excluded.retain(|(peer, _)| process.admits(*peer).is_none());
        for (peer, connection) in &excluded {
            process.disconnect(*peer, *connection);
        }
        let waiting: Vec<_> = state.refused.iter().copied().collect();
        for (from, to) in waiting.into_iter().filter(|(from, to)| *from == at || *to == at) {
            state.refused.remove(&(from, to));
            state.connect(from, to);
        }
        drop(state);
        for (peer, connection) in excluded {
            self.disconnect_later(world, peer, at, connection, RESET_DELAY_MAX);
        }
    }

    /// Returns the queue for non-member requests at an address, or `None` if the peer is not
    /// reachable there.
    pub(super) fn request_queue(
        &self,
        from: PeerId,
        to: PeerId,
        protocol: GuestProtocol,
        address: &str,
    ) -> Option<mpsc::Sender<GuestRequest>> {
        let mut state = self.state.lock();
        let has_address =
            state.endpoints.get(&to).is_some_and(|endpoint| endpoint.address == address);
        if from == to || !has_address || state.is_cut(from, to) {
            return None;
        }
        state.process(to)?.request_queue(protocol)
    }

    /// Returns the gossip queue of every peer that `from` can reach.
    pub(super) fn gossip_queues(&self, from: PeerId) -> Vec<(PeerId, mpsc::Sender<Gossip>)> {
        let state = self.state.lock();
        let reachable =
            state.endpoints.iter().filter(|(to, _)| **to != from && !state.is_cut(from, **to));
        let of =
            |(to, endpoint): (&PeerId, &Endpoint)| Some((*to, endpoint.process.as_ref()?.gossip()));
        reachable.filter_map(of).collect()
    }

    /// Returns the addresses of all peers that `at` does not admit as members.
    pub(super) fn non_members_of(&self, at: PeerId) -> Vec<String> {
        let state = self.state.lock();
        let Some(process) = state.endpoints.get(&at).and_then(|endpoint| endpoint.process.as_ref())
        else {
            return Vec::new();
        };
        let others = state.endpoints.iter().filter(|(peer, _)| **peer != at);
        let non_members = others.filter(|(peer, _)| process.admits(**peer).is_none());
        non_members.map(|(peer, endpoint)| format!("{}/p2p/{peer}", endpoint.address)).collect()
    }

    pub(crate) fn set_tamperer(&self, tamperer: Arc<dyn Tamperer>) {
        self.state.lock().tamperer = Some(tamperer);
    }

    pub(super) fn tamperer(&self) -> Option<Arc<dyn Tamperer>> {
        self.state.lock().tamperer.clone()
    }

    /// Sets how one direction of a link behaves.
    pub fn set_profile(&self, from: PeerId, to: PeerId, profile: LinkProfile) {
        self.state.lock().profile.insert((from, to), profile);
    }

    /// Limits the total rate at which a peer sends. Control traffic is exempt, as under fair queueing.
    pub fn limit_uplink(&self, peer: PeerId, bytes_per_second: u64) {
        self.state.lock().uplinks.insert(peer, SharedUplink { bytes_per_second, free_at: 0 });
    }

    /// Returns the bytes that one peer has sent to another, except control traffic.
    #[must_use]
    pub fn block_bytes(&self, from: PeerId, to: PeerId) -> u64 {
        self.state.lock().block_bytes.get(&(from, to)).copied().unwrap_or(0)
    }

    /// Counts a frame, and returns the nanoseconds until it has passed its sender's uplink.
    pub(super) fn transmit(&self, now: u64, stream: Stream, bytes: u64) -> u64 {
        if stream.class == Class::Control {
            return 0;
        }
        *self.state.lock().block_bytes.entry((stream.from, stream.to)).or_default() += bytes;
        self.occupy_uplink(now, stream.from, bytes)
    }

    /// Returns the nanoseconds until `bytes` have passed a peer's uplink.
    pub(super) fn occupy_uplink(&self, now: u64, from: PeerId, bytes: u64) -> u64 {
        let mut state = self.state.lock();
        let Some(uplink) = state.uplinks.get_mut(&from) else { return 0 };
        let occupied = bytes.saturating_mul(1_000_000_000) / uplink.bytes_per_second.max(1);
        uplink.free_at = uplink.free_at.max(now) + occupied;
        uplink.free_at - now
    }

    /// Returns how one direction of a link behaves.
    #[must_use]
    pub fn profile(&self, from: PeerId, to: PeerId) -> LinkProfile {
        self.state.lock().profile.get(&(from, to)).copied().unwrap_or_default()
    }

    /// Drops all traffic from one peer to another. The reverse direction still delivers frames.
    pub fn cut(&self, world: &World, from: PeerId, to: PeerId) {
        world.record(format_args!("cut {from} {to}"), &[]);
        self.state.lock().cut.insert((from, to));
        // Pings fail in both directions, so each end closes the connection after its own delay.
        for (at, other) in [(from, to), (to, from)] {
            let delay = self.rng.between(Duration::ZERO, DETECTION_DELAY_MAX);
            let world = world.clone();
            tokio::spawn(async move {
                world.clock().sleep(delay).await;
                let mut state = world.network().state.lock();
                if state.is_cut(at, other)
                    && let Some(process) = state.process(at)
                    && let Some(connection) = process.connection(other)
                {
                    process.disconnect(other, connection);
                }
            });
        }
    }

    /// Restores traffic from one peer to another.
    pub fn restore(&self, world: &World, from: PeerId, to: PeerId) {
        world.record(format_args!("mend {from} {to}"), &[]);
        self.state.lock().cut.remove(&(from, to));
    }

    /// Restores every link and resets it to the fault-free default.
    pub fn clear_faults(&self, world: &World) {
        world.record(format_args!("calm"), &[]);
        let mut state = self.state.lock();
        state.cut.clear();
        state.profile.clear();
        state.uplinks.clear();
    }

    /// Resets a lane's connection at both ends, after a short delay.
    pub(super) fn break_connection(&self, world: &World, stream: Stream) {
        self.disconnect_later(world, stream.from, stream.to, stream.connection, RESET_DELAY_MAX);
        self.disconnect_later(world, stream.to, stream.from, stream.connection, RESET_DELAY_MAX);
    }

    fn disconnect_later(
        &self,
        world: &World,
        at: PeerId,
        other: PeerId,
        connection: u64,
        within: Duration,
    ) {
        let delay = self.rng.between(Duration::ZERO, within);
        let world = world.clone();
        tokio::spawn(async move {
            world.clock().sleep(delay).await;
            if let Some(process) = world.network().state.lock().process(at) {
                process.disconnect(other, connection);
            }
        });
    }

    /// Returns the destination inbox for a frame on this lane, or `None` if the frame is dropped.
    pub(super) fn inbox_of(&self, world: &World, stream: Stream) -> Option<mpsc::Sender<Inbound>> {
        let mut state = self.state.lock();
        if state.cut.contains(&(stream.from, stream.to)) {
            return None;
        }
        let process = state.process(stream.to)?;
        if process.connection(stream.from) == Some(stream.connection) {
            return process.inbox(stream.class);
        }
        drop(state);
        // A process resets a connection that it does not know.
        self.disconnect_later(world, stream.from, stream.to, stream.connection, RESET_DELAY_MAX);
        None
    }

    pub(super) fn add_addresses(&self, at: PeerId, peer: PeerId, addresses: Vec<String>) {
        if let Some(process) = self.state.lock().process(at) {
            process.known.entry(peer).or_default().extend(addresses);
        }
    }

    /// Reports a peer as unreachable, unless it has connected in the meantime. The process would
    /// otherwise consider it disconnected, and no later event would correct that.
    pub(super) fn report_unreachable(&self, at: PeerId, peer: PeerId) {
        if let Some(process) = self.state.lock().process(at)
            && process.connection(peer).is_none()
        {
            process.emit(NetEvent::Unreachable(peer));
        }
    }

    pub(super) fn is_connected(&self, at: PeerId, peer: PeerId) -> bool {
        self.state.lock().process(at).is_some_and(|process| process.connection(peer).is_some())
    }

    pub(super) fn connect(&self, from: PeerId, to: PeerId) -> bool {
        self.state.lock().connect(from, to)
    }

    /// Returns whether a failed dial is refused at once, as opposed to timing out.
    pub(super) fn refuses_at_once(&self, from: PeerId, to: PeerId) -> bool {
        !self.state.lock().is_cut(from, to)
    }

    pub(super) fn has_address(&self, at: PeerId, peer: PeerId) -> bool {
        self.state.lock().process(at).is_some_and(|process| process.known.contains_key(&peer))
    }

    pub(super) fn outbox(
        &self,
        at: PeerId,
        to: PeerId,
        class: Class,
    ) -> Option<mpsc::Sender<Frame>> {
        self.state.lock().process(at)?.outbox(to, class)
    }

    pub(super) fn take_inbox(&self, at: PeerId, class: Class) -> Option<mpsc::Receiver<Inbound>> {
        self.state.lock().process(at)?.take_inbox(class)
    }

    pub(super) fn take_guests(
        &self,
        at: PeerId,
        protocol: GuestProtocol,
    ) -> Option<mpsc::Receiver<GuestRequest>> {
        self.state.lock().process(at)?.take_guests(protocol)
    }

    pub(super) fn take_gossip(&self, at: PeerId) -> Option<mpsc::Receiver<Gossip>> {
        self.state.lock().process(at)?.take_gossip()
    }

    pub(super) fn take_events(&self, at: PeerId) -> Option<mpsc::Receiver<NetEvent>> {
        self.state.lock().process(at)?.take_events()
    }
}
