//! Finds peers on the local network with multicast DNS.

use std::time::Instant;

use libp2p::{PeerId, mdns};

use super::Discovery;
use crate::net::addresses::usable;
use crate::net::sessions::Sessions;
use crate::net::settings::StartError;

/// Must be called within a Tokio runtime.
pub(in crate::net) fn behaviour(local: PeerId) -> Result<mdns::tokio::Behaviour, StartError> {
    mdns::tokio::Behaviour::new(mdns::Config::default(), local)
        .map_err(|source| StartError::Setup { source: source.into() })
}

impl Discovery {
    /// Records the address of each peer that responded, and queues a dial to it.
    pub(in crate::net) fn on_multicast(
        &mut self,
        sessions: &mut Sessions,
        event: mdns::Event,
        now: Instant,
    ) {
        let mdns::Event::Discovered(found) = event else { return };
        for (peer, address) in found {
            sessions.add_addresses(peer, usable([address]));
            self.dial_queue.add(peer, now);
        }
    }
}
