//! The reservations on the relays that the `relay` setting names.
//!
//! Such a relay need not be a Shoal peer, and cannot test this one. So this peer always holds a
//! reservation, whatever AutoNAT says.

use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use node_runtime::env::NamedRelay;
use protocol_base::address::RelayState;

use crate::net::addresses::peer_of;

const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Relay {
    /// The address, which ends in the relay's peer id.
    address: Multiaddr,
    /// The listener of the pending or accepted reservation.
    listener: Option<ListenerId>,
    state: RelayState,
    retry_at: Option<Instant>,
    retry_delay: Duration,
}

impl Relay {
    fn circuit(&self) -> Multiaddr {
        self.address.clone().with(Protocol::P2pCircuit)
    }
}

#[derive(Debug, Default)]
pub(in crate::net) struct NamedRelays(Vec<Relay>);

impl NamedRelays {
    pub(in crate::net) fn new(addresses: Vec<Multiaddr>) -> Self {
        let relay = |address| Relay {
            address,
            listener: None,
            state: RelayState::Connecting,
            retry_at: None,
            retry_delay: RETRY_DELAY_MIN,
        };
        Self(addresses.into_iter().map(relay).collect())
    }

    pub(in crate::net) fn contains(&self, peer: &PeerId) -> bool {
        self.0.iter().any(|relay| peer_of(&relay.address) == Some(*peer))
    }

    /// Requests the reservations that are due. `listen` listens on a circuit address.
    pub(in crate::net) fn reserve(
        &mut self,
        now: Instant,
        mut listen: impl FnMut(Multiaddr) -> Option<ListenerId>,
    ) {
        for relay in &mut self.0 {
            if relay.listener.is_none() && relay.retry_at <= Some(now) {
                relay.listener = listen(relay.circuit());
                relay.retry_at = Some(now + relay.retry_delay);
                relay.retry_delay = (relay.retry_delay * 2).min(RETRY_DELAY_MAX);
            }
        }
    }

    pub(in crate::net) fn accepted(&mut self, peer: PeerId, is_limited: bool) {
        for relay in self.0.iter_mut().filter(|relay| peer_of(&relay.address) == Some(peer)) {
            relay.state = if is_limited { RelayState::PunchesOnly } else { RelayState::Relays };
            relay.retry_delay = RETRY_DELAY_MIN;
        }
    }

    /// Records that a listener has closed, and returns whether it was a reservation's.
    pub(in crate::net) fn closed(&mut self, listener: ListenerId, is_refusal: bool) -> bool {
        let Some(relay) = self.0.iter_mut().find(|it| it.listener == Some(listener)) else {
            return false;
        };
        relay.listener = None;
        relay.state = if is_refusal { RelayState::Refused } else { RelayState::Unreachable };
        true
    }

    /// Returns the addresses at which the relays accept connections for this peer.
    pub(in crate::net) fn circuits(&self) -> impl Iterator<Item = Multiaddr> {
        self.0.iter().filter(|relay| relay.state.is_reserved()).map(Relay::circuit)
    }

    pub(in crate::net) fn reserved(&self) -> impl Iterator<Item = PeerId> {
        self.0.iter().filter(|it| it.state.is_reserved()).filter_map(|it| peer_of(&it.address))
    }

    pub(in crate::net) fn report(&self) -> Vec<NamedRelay> {
        self.0.iter().map(|it| NamedRelay::new(it.address.to_string(), it.state)).collect()
    }
}
