//! NAT traversal, with UPnP and libp2p's AutoNAT v1, circuit relay v2 and DCUtR.
//!
//! See <https://github.com/libp2p/specs> for the protocols and `docs/reference/networks.md` for the policy.

mod dial_filter;
pub(super) mod interfaces;
pub(super) mod meeting;
mod named_relays;
mod reachability;
mod relay_quota;
pub(super) mod upnp;

use std::time::{Duration, Instant};

use libp2p::{Multiaddr, PeerId, autonat, relay};

use super::members::{MemberSet, Role};
use relay_quota::FRIEND_CIRCUITS_MAX;

pub(super) use dial_filter::{DialFilter, DialRule};
pub(super) use named_relays::NamedRelays;
pub(super) use reachability::{Observation, Reachability, Verdict};
pub(super) use relay_quota::{RelayQuota, STRANGER_CIRCUITS_MAX};

/// Circuits that one peer may have to members, and to non-members. Each is a stream on its
/// connection to the relay, so the sum must stay below the multiplexer's stream limit.
pub(super) const CIRCUITS_PER_PEER_MAX: usize = 48;
pub(super) const NON_MEMBER_CIRCUITS_MAX: usize = 32;

/// Circuits through one relay that only members can use.
const MEMBER_CIRCUITS: usize = 1024;

/// Limits of one circuit. They are high because replacing a circuit interrupts the requests on it.
const CIRCUIT_DURATION_MAX: Duration = Duration::from_secs(24 * 3600);
const CIRCUIT_BYTES_MAX: u64 = 1 << 40;

/// Lifetime of a reservation. The client renews it after three quarters of this.
const RESERVATION_DURATION: Duration = Duration::from_secs(3600);

impl relay::RateLimiter for MemberSet {
    fn try_next(&mut self, peer: PeerId, _: &Multiaddr, _: Instant) -> bool {
        self.relaying_role(&peer) != Role::Stranger
    }
}

/// Returns a relay that accepts reservations from members, friends and admitted peers, and circuits
/// from anyone within the [`RelayQuota`].
pub(super) fn relay_server(local: PeerId, members: &MemberSet) -> relay::Behaviour {
    let config = relay::Config {
        // Each reservation needs a connection, and `ConnectionLimits` keeps room for members.
        max_reservations: usize::MAX,
        max_reservations_per_peer: 4,
        reservation_duration: RESERVATION_DURATION,
        reservation_rate_limiters: vec![Box::new(members.clone())],
        max_circuits: MEMBER_CIRCUITS + FRIEND_CIRCUITS_MAX + STRANGER_CIRCUITS_MAX,
        max_circuits_per_peer: CIRCUITS_PER_PEER_MAX + STRANGER_CIRCUITS_MAX,
        max_circuit_duration: CIRCUIT_DURATION_MAX,
        max_circuit_bytes: CIRCUIT_BYTES_MAX,
        circuit_src_rate_limiters: Vec::new(),
    };
    let mut server = relay::Behaviour::new(local, config);
    // The status must stay fixed: libp2p-relay 0.22 panics on relayed connections when it changes.
    server.set_status(Some(relay::Status::Enable));
    server
}

/// Returns an AutoNAT client and server. The client uses only the servers that are added to it.
pub(super) fn autonat(local: PeerId) -> autonat::Behaviour {
    let config = autonat::Config {
        // The server tries the addresses one at a time, and each can take 10 s.
        timeout: Duration::from_secs(60),
        boot_delay: Duration::from_secs(3),
        retry_interval: Duration::from_secs(15),
        refresh_interval: Duration::from_secs(600),
        throttle_server_period: Duration::from_secs(10),
        use_connected: false,
        confidence_max: 1,
        max_peer_addresses: 5,
        // Sites can also be separated by NAT within a private network.
        only_global_ips: false,
        ..autonat::Config::default()
    };
    autonat::Behaviour::new(local, config)
}
