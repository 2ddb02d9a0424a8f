//! Handles swarm events: connections, identify results, pings, guest requests and session streams.
//!
//! Handlers do not block, and each emits only a few `NetEvent`s. Kademlia and multicast DNS events
//! go to [`discovery`](crate::net::discovery).

use std::time::{Duration, Instant};

use libp2p::core::ConnectedPoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{ConnectionId, DialError, ListenError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, autonat, identify, kad, ping, request_response};
use node_runtime::env::{GuestProtocol, NetEvent};
use tracing::{debug, info, warn};

use super::SwarmTask;
use super::relays::is_only_for_relaying;
use crate::net::addresses::is_relayed;
use crate::net::behaviour::ShoalBehaviourEvent;
use crate::net::gossip;
use crate::net::guests::GuestEvent;
use crate::net::members::Role;
use crate::net::sessions::SessionEvent;
use crate::net::transport::is_block_socket;

/// A second connection that is not wanted closes after this long without a transfer.
const DUPLICATE_IDLE_MAX: Duration = Duration::from_secs(60);

/// How long a connection has to respond to a ping after this peer has lost an address.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether an event recurs on an idle peer, and leaves no urgent work for the next tick.
pub(super) fn is_routine(event: &SwarmEvent<ShoalBehaviourEvent>) -> bool {
    let SwarmEvent::Behaviour(event) = event else { return false };
    matches!(
        event,
        ShoalBehaviourEvent::Ping(ping::Event { result: Ok(_), .. })
            | ShoalBehaviourEvent::Autonat(autonat::Event::OutboundProbe(_))
            | ShoalBehaviourEvent::Identify(
                identify::Event::Sent { .. } | identify::Event::Received { .. }
            )
            | ShoalBehaviourEvent::Kad(kad::Event::InboundRequest { .. })
    )
}

impl SwarmTask {
    pub(super) fn on_swarm(&mut self, event: SwarmEvent<ShoalBehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                num_established,
                ..
            } => {
                if num_established.get() > 1 {
                    self.repeat_subscription(peer_id, connection_id);
                }
                // Only AutoNAT asks for a new port. Guest requests would keep each dial-back open.
                if matches!(endpoint, ConnectedPoint::Dialer { port_use: PortUse::New, .. })
                    && !self.parts.members.contains(&peer_id)
                {
                    self.swarm.close_connection(connection_id);
                }
                self.private_addresses.record(
                    peer_id,
                    endpoint.get_remote_address(),
                    Instant::now(),
                );
                let dialled = endpoint.is_dialer().then(|| endpoint.get_remote_address().clone());
                self.parts.connections.insert(connection_id, peer_id, endpoint, Instant::now());
                self.non_members.connected(peer_id);
                self.discovery.on_connected(connection_id, peer_id, dialled);
                self.count_connections();
                if gossip::is_graylisted(&self.swarm.behaviour().gossip, &peer_id) {
                    self.disconnect_graylisted(peer_id);
                }
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                num_established,
                cause,
                endpoint,
            } => {
                self.private_addresses.record(
                    peer_id,
                    endpoint.get_remote_address(),
                    Instant::now(),
                );
                debug!(peer = %peer_id, ?cause, num_established, "connection closed");
                self.count_connections();
                self.parts.connections.remove(connection_id, Instant::now());
                self.reachability.observations.remove(&connection_id);
                self.unverified.remove(&connection_id);
                let was_dead = self.dead.remove(&connection_id);
                if num_established == 0 {
                    self.relay_peers.remove(&peer_id);
                    self.stream_tasks.end_readers(peer_id);
                    self.report_unreachable(peer_id);
                    if was_dead && self.parts.members.contains(&peer_id) {
                        self.dial(peer_id, false);
                    }
                } else {
                    self.repeat_subscription(peer_id, connection_id);
                }
            }
            SwarmEvent::OutgoingConnectionError { connection_id, peer_id, error } => {
                self.on_dial_error(connection_id, peer_id, &error);
            }
            SwarmEvent::IncomingConnectionError { error, send_back_addr, .. }
                if !is_block_socket(&error) =>
            {
                self.warn_if_certificate_rejected(&send_back_addr, &error);
                self.parts.metrics.handshake_failed();
                debug!(err = %error, "incoming connection failed");
            }
            // A reservation is advertised at the address by which this peer reached the relay.
            SwarmEvent::NewListenAddr { address, .. } if !is_relayed(&address) => {
                info!(%address, "listening");
                self.reachability.listening.insert(address);
                self.review_interfaces();
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                if self.reachability.listening.remove(&address) {
                    self.address_lost_at = Some(Instant::now());
                    self.parts.connections.ping_all();
                }
                self.advertise();
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } => {
                if let Some(relay) = self.reachability.closed(listener_id, Instant::now()) {
                    debug!(%relay, ?reason, "relay reservation ended");
                } else if self.on_named_relay_closed(listener_id, &reason) {
                    debug!(?reason, "no reservation on a named relay");
                } else if let Err(err) = reason {
                    warn!(%err, "listener closed");
                }
                for address in addresses {
                    self.reachability.listening.remove(&address);
                }
                self.advertise();
            }
            SwarmEvent::ListenerError { error, .. } => {
                debug!(err = %error, "listener reported a non-fatal error")
            }
            // Dials in progress, and external addresses, which `advertise` manages.
            SwarmEvent::IncomingConnection { .. }
            | SwarmEvent::Dialing { .. }
            | SwarmEvent::NewExternalAddrCandidate { .. }
            | SwarmEvent::ExternalAddrConfirmed { .. }
            | SwarmEvent::ExternalAddrExpired { .. }
            | SwarmEvent::NewExternalAddrOfPeer { .. }
            | _ => {}
        }
    }

    fn repeat_subscription(&mut self, peer: PeerId, connection: ConnectionId) {
        gossip::repeat_subscription(&mut self.swarm.behaviour_mut().gossip, peer, connection);
    }

    /// Disconnects a graylisted peer, because even reading its messages has a cost. Members stay
    /// connected.
    pub(super) fn disconnect_graylisted(&mut self, peer: PeerId) {
        let behaviour = self.swarm.behaviour_mut();
        if behaviour.sessions.admits(&peer) {
            return;
        }
        debug!(%peer, "connection closed: peer sent too many invalid messages");
        self.discovery.forget(&mut behaviour.kad, &peer);
        // The peer may already have disconnected.
        let _was_connected = self.swarm.disconnect_peer_id(peer);
    }

    /// A peer whose clock is unset rejects every certificate, and otherwise just appears offline.
    fn warn_if_certificate_rejected(&mut self, address: &Multiaddr, error: &ListenError) {
        // The sender is unauthenticated, so all share one log limit.
        const ANY_PEER: protocol_base::PeerId = protocol_base::PeerId::from_public_key([0; 32]);
        // libp2p's error wrappers expose the TLS alert only through `Debug`.
        let is_rejected = format!("{error:?}").contains("AlertReceived(CertificateUnknown)");
        if is_rejected && self.limiter.may_log(ANY_PEER, self.now()) {
            warn!(%address, "a peer rejected this peer's TLS certificate; check that peer's clock");
        }
    }

    fn on_dial_error(&mut self, dial: ConnectionId, peer: Option<PeerId>, error: &DialError) {
        debug!(?peer, err = %error, "dial failed");
        self.discovery.on_dial_error(dial, error);
        self.non_members.dial_failed(dial);
        match peer {
            // The peer may have connected to us meanwhile.
            Some(peer) if self.swarm.is_connected(&peer) => {}
            // New addresses arrived during the dial, for example because the peer restarted.
            Some(peer) if self.pending_connects.take_new_address(&peer) => self.dial(peer, false),
            Some(peer) => self.report_unreachable(peer),
            None => self.parts.metrics.dial_failed(),
        }
    }

    fn on_behaviour(&mut self, event: ShoalBehaviourEvent) {
        match event {
            ShoalBehaviourEvent::Sessions(event) => self.on_session(event),
            ShoalBehaviourEvent::Identify(identify::Event::Received {
                connection_id,
                peer_id,
                info,
            }) => {
                self.observe(connection_id, peer_id, &info);
                self.on_identified(peer_id, info);
            }
            ShoalBehaviourEvent::Kad(event) => {
                let (members, relays) = (&self.parts.members, &self.reachability.named_relays);
                let is_left_out = |peer: &PeerId| is_only_for_relaying(members, relays, peer);
                self.discovery.on_kademlia(&mut self.swarm, event, is_left_out, Instant::now());
            }
            ShoalBehaviourEvent::Mdns(event) => {
                self.discovery.on_mdns(&mut self.swarm, event, Instant::now());
            }
            ShoalBehaviourEvent::Ping(event) => self.on_ping(event),
            ShoalBehaviourEvent::RelayServer(event) => self.on_relay_server(&event),
            ShoalBehaviourEvent::RelayClient(event) => self.on_relay_client(&event),
            ShoalBehaviourEvent::Autonat(event) => debug!(?event, "AutoNAT event"),
            ShoalBehaviourEvent::Dcutr(event) => debug!(?event, "hole punching finished"),
            ShoalBehaviourEvent::Guests(event) => self.on_guest(GuestProtocol::Join, event),
            ShoalBehaviourEvent::Overlay(event) => self.on_guest(GuestProtocol::Overlay, event),
            ShoalBehaviourEvent::Gossip(event) => {
                self.gossip_validator.on_event(&mut self.swarm.behaviour_mut().gossip, event);
            }
            ShoalBehaviourEvent::Limits(never) => match never {},
            ShoalBehaviourEvent::Identify(_) => {}
        }
    }

    fn on_ping(&mut self, ping::Event { peer, connection, result }: ping::Event) {
        match result {
            Ok(rtt) => {
                for relayed in self.parts.connections.record_ping(connection, rtt, Instant::now()) {
                    debug!(%peer, "closing relayed connection: a better one works");
                    self.swarm.close_connection(relayed);
                }
                self.close_duplicates(peer, connection);
            }
            Err(ping::Failure::Unsupported) => {}
            // A stopped peer causes `Other`, because the second ping cannot open its stream.
            Err(err @ (ping::Failure::Timeout | ping::Failure::Other { .. })) => {
                for failed in self.parts.connections.record_ping_failure(connection, Instant::now())
                {
                    debug!(%peer, %err, "closing connection: ping failed");
                    if self.swarm.close_connection(failed) {
                        self.dead.insert(failed);
                    }
                }
            }
        }
    }

    /// Closes the connections that have gone silent since this peer lost an address. The kernel keeps
    /// them open, and they would block new dials until two pings had timed out.
    pub(super) fn close_orphaned(&mut self, now: Instant) {
        let Some(lost_at) = self.address_lost_at.take_if(|at| now >= *at + ORPHAN_TIMEOUT) else {
            return;
        };
        for orphan in self.parts.connections.silent_since(lost_at) {
            if self.swarm.close_connection(orphan) {
                self.dead.insert(orphan);
            }
        }
    }

    /// Returns whether this peer wants only one connection to `peer`.
    fn wants_one_connection(&self, peer: PeerId, now: Instant) -> bool {
        if self.parts.members.role(&peer) == Role::Member {
            return self.swarm.behaviour().sessions.dials_on_demand()
                && !self.parts.connections.block_partners(now).contains(&peer);
        }
        self.parts.members.role(&peer) == Role::Friend
    }

    /// Peers that dial each other at once get several connections, and each costs idle traffic.
    /// Only one side closes them, and not if one may carry a reservation.
    fn close_duplicates(&mut self, peer: PeerId, working: ConnectionId) {
        let now = Instant::now();
        if *self.swarm.local_peer_id() < peer
            && !self.relay_peers.contains(&peer)
            && self.wants_one_connection(peer, now)
        {
            for id in self.parts.connections.idle_duplicates(working, DUPLICATE_IDLE_MAX, now) {
                self.swarm.close_connection(id);
            }
        }
    }

    fn on_identified(&mut self, peer: PeerId, info: identify::Info) {
        self.private_addresses.set_announced(peer, &info.listen_addrs, Instant::now());
        let is_left_out =
            is_only_for_relaying(&self.parts.members, &self.reachability.named_relays, &peer);
        let behaviour = self.swarm.behaviour_mut();
        self.backlog.extend(self.discovery.on_identified(behaviour, peer, info, is_left_out));
    }

    fn on_guest(&mut self, protocol: GuestProtocol, event: GuestEvent) {
        use request_response::{Event, Message};
        let (endpoint, guests) = self.endpoint(protocol);
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                if !endpoint.server.take(peer, request, channel) {
                    self.parts.metrics.guest_refused();
                }
            }
            Event::Message { message: Message::Response { request_id, response }, .. } => {
                endpoint.client.on_response(guests, request_id, response);
            }
            Event::OutboundFailure { peer, request_id, error, .. } => {
                debug!(%peer, err = %error, "outbound request failed");
                endpoint.client.on_failure(guests, request_id);
            }
            Event::InboundFailure { peer, error, .. } => {
                debug!(%peer, err = %error, "cannot respond to a non-member peer");
            }
            Event::ResponseSent { .. } => {}
        }
    }

    fn on_session(&mut self, event: SessionEvent) {
        // The peer may have been removed since the event was queued.
        let is_admitted = |peer: &PeerId| self.swarm.behaviour().sessions.admits(peer);
        match event {
            SessionEvent::Opened { peer, class, stream, connection, is_for_blocks }
                if is_admitted(&peer) =>
            {
                let is_new = !self.stream_tasks.has_session(&peer);
                self.stream_tasks.write(peer, class, stream);
                self.route_blocks(peer, class, connection, is_for_blocks);
                if is_new {
                    self.pending_connects.settle(&peer, true);
                    self.emit(peer, NetEvent::Connected);
                }
            }
            SessionEvent::Accepted { peer, class, stream } if is_admitted(&peer) => {
                self.stream_tasks.read(peer, class, stream);
            }
            SessionEvent::Opened { .. } | SessionEvent::Accepted { .. } => {}
            SessionEvent::Refused { peer } => self.report_unreachable(peer),
            SessionEvent::Interrupted { peer, class } => {
                self.emit(peer, |peer| NetEvent::Interrupted { peer, class });
            }
            SessionEvent::Lost { peer } => self.end_session(peer),
        }
    }

    fn count_connections(&mut self) {
        let counters = self.swarm.network_info();
        self.parts.metrics.set_connections(counters.connection_counters().num_established());
    }
}
