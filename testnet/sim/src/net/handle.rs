//! Implements [`node_runtime::env::Net`] for one process on top of the simulated network.
//!
//! Once the process has ended, its handle returns [`NetError::Stopped`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{
    Gossip, GossipVerdict, GuestProtocol, GuestRequest, Inbound, Membership, Net, NetError,
    NetEvent, Route,
};
use protocol_base::PeerId;
use protocol_base::limits::{
    JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX, NON_MEMBER_REQUEST_TIMEOUT,
    OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX,
};
use protocol_base::wire::{Class, Frame};
use protocol_federation::catalog::ProviderKey;
use tokio::sync::{mpsc, oneshot};

use super::endpoint::Admission;
use super::network::Network;
use crate::machine::SimProcess;

/// Minimum and maximum time until an unanswered dial times out.
const DIAL_TIMEOUT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// A process's handle to the network.
#[derive(Clone, Debug)]
pub struct SimNet {
    process: Arc<SimProcess>,
}

impl SimNet {
    /// Connects `process` to the network and returns its handle.
    pub(crate) fn attach(process: &Arc<SimProcess>) -> Self {
        process.world().network().attach(process);
        Self { process: Arc::clone(process) }
    }

    fn network(&self) -> &Network {
        self.process.world().network()
    }

    /// Connects to a peer if necessary. Returns whether there is a connection.
    async fn connect(&self, to: PeerId) -> bool {
        let local = self.local_peer();
        let network = self.network();
        if network.is_connected(local, to) {
            return true;
        }
        if !network.has_address(local, to) {
            return false;
        }
        let (min, max) = network.profile(local, to).delay;
        self.process.clock().sleep(2 * network.rng().between(min, max)).await;
        if !self.process.is_running() {
            return false;
        }
        if network.connect(local, to) {
            return true;
        }
        if !network.refuses_at_once(local, to) || network.rng().chance_ppm(300_000) {
            let (min, max) = DIAL_TIMEOUT;
            self.process.clock().sleep(network.rng().between(min, max)).await;
        }
        false
    }

    /// Waits for a message's latency. Returns false if the message is lost.
    async fn transmit(&self, from: PeerId, to: PeerId, bytes: &Bytes) -> bool {
        let profile = self.network().profile(from, to);
        let (min, max) = profile.delay;
        let clock = self.process.clock();
        let queued = self.network().occupy_uplink(clock.nanos(), from, bytes.len() as u64);
        clock.sleep(Duration::from_nanos(queued) + self.network().rng().between(min, max)).await;
        self.process.record(format_args!("guest {from} {to}"), &[bytes]);
        !self.network().rng().chance_ppm(profile.losses)
    }

    /// Sends a non-member request to one address. Never returns if the request or response is lost.
    async fn request_at(
        &self,
        protocol: GuestProtocol,
        to: PeerId,
        address: &str,
        request: &Bytes,
    ) -> Option<Bytes> {
        let local = self.local_peer();
        let (request_max, response_max) = match protocol {
            GuestProtocol::Join => (JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX),
            GuestProtocol::Overlay => (OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX),
        };
        if request.len() > request_max {
            return None;
        }
        if !self.transmit(local, to, request).await {
            return std::future::pending().await;
        }
        let (sender, receiver) = oneshot::channel();
        let incoming = GuestRequest { from: local, payload: request.clone(), reply: sender };
        self.network().request_queue(local, to, protocol, address)?.try_send(incoming).ok()?;
        let mut response = receiver.await.ok().filter(|a| a.len() <= response_max)?;
        if let Some(tamperer) = self.network().tamperer() {
            response = tamperer.response(to, request, response);
        }
        let arrives = self.transmit(to, local, &response).await;
        if !arrives || self.network().request_queue(local, to, protocol, address).is_none() {
            return std::future::pending().await;
        }
        Some(response)
    }
}

impl Net for SimNet {
    fn local_peer(&self) -> PeerId {
        self.process.peer()
    }

    async fn send(&self, to: PeerId, class: Class, frame: Frame) -> Result<(), NetError> {
        if !self.process.is_running() {
            return Err(NetError::Stopped);
        }
        let unreachable = Err(NetError::Unreachable { peer: to });
        if !self.connect(to).await {
            if self.network().has_address(self.local_peer(), to) {
                self.network().report_unreachable(self.local_peer(), to);
            }
            return unreachable;
        }
        let Some(outbox) = self.network().outbox(self.local_peer(), to, class) else {
            return unreachable;
        };
        match outbox.send(frame).await {
            Ok(()) => Ok(()),
            Err(_closed) => unreachable,
        }
    }

    fn dial(&self, peer: PeerId, addresses: Vec<String>) {
        self.network().add_addresses(self.local_peer(), peer, addresses);
        let net = self.clone();
        self.process.spawn("dial", async move {
            if !net.connect(peer).await {
                net.network().report_unreachable(net.local_peer(), peer);
            }
        });
    }

    fn take_inbox(&self, class: Class) -> Option<mpsc::Receiver<Inbound>> {
        self.network().take_inbox(self.local_peer(), class)
    }

    fn take_events(&self) -> Option<mpsc::Receiver<NetEvent>> {
        self.network().take_events(self.local_peer())
    }

    fn set_membership(&self, membership: Option<Membership>) {
        let admission = membership.map_or(Admission::Closed, Admission::Members);
        self.network().admit(self.process.world(), self.local_peer(), admission);
    }

    async fn ask_guest(
        &self,
        protocol: GuestProtocol,
        addresses: Vec<String>,
        request: Bytes,
    ) -> Result<(PeerId, Bytes), NetError> {
        for full_address in &addresses {
            if !self.process.is_running() {
                return Err(NetError::Stopped);
            }
            let Some((address, peer)) = full_address.rsplit_once("/p2p/") else { continue };
            let Ok(peer) = peer.parse() else { continue };
            let response = tokio::select! {
                biased; // a response wins over a simultaneous timeout
                response = self.request_at(protocol, peer, address, &request) => response,
                () = self.process.clock().sleep(NON_MEMBER_REQUEST_TIMEOUT) => None,
            };
            if let Some(response) = response {
                return Ok((peer, response));
            }
        }
        Err(NetError::Unanswered { addresses: addresses.len() })
    }

    fn take_guests(&self, protocol: GuestProtocol) -> Option<mpsc::Receiver<GuestRequest>> {
        self.network().take_guests(self.local_peer(), protocol)
    }

    /// Sends the message directly to every reachable peer, subject to loss. Forwarding is libp2p's
    /// job and is not simulated.
    fn gossip(&self, bytes: Bytes) {
        let local = self.local_peer();
        for (to, queue) in self.network().gossip_queues(local) {
            let (net, bytes) = (self.clone(), bytes.clone());
            self.process.spawn("gossip", async move {
                if !net.transmit(local, to, &bytes).await {
                    return;
                }
                let (verdict, validation) = oneshot::channel();
                if queue.try_send(Gossip { from: local, bytes, verdict }).is_ok()
                    && validation.await == Ok(GossipVerdict::Reject)
                {
                    net.process.world().fail(format!("{to} blames {local} for gossip"));
                }
            });
        }
    }

    fn take_gossip(&self) -> Option<mpsc::Receiver<Gossip>> {
        self.network().take_gossip(self.local_peer())
    }

    /// Kademlia is libp2p's job and is not simulated, so no provider is ever stored or found.
    async fn provide(&self, _name: ProviderKey) -> bool {
        false
    }

    fn providers(&self, _name: ProviderKey) -> mpsc::Receiver<String> {
        mpsc::channel(1).1
    }

    fn strangers(&self) -> Vec<String> {
        self.network().non_members_of(self.local_peer())
    }

    /// Relays are not simulated, so a peer is reached directly or not at all.
    fn route_to(&self, peer: PeerId) -> Option<Route> {
        let reachable = self.network().gossip_queues(self.local_peer());
        reachable.iter().any(|(to, _)| *to == peer).then(Route::default)
    }
}
