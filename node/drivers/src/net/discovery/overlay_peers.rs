//! Remembers non-members, which federation uses as its contacts in the overlay.

use std::num::NonZeroUsize;

use libp2p::{Multiaddr, PeerId};
use lru::LruCache;

/// Recently seen peers of other clusters, with one address each. Uses about 100 KiB.
#[derive(Debug)]
pub(in crate::net) struct OverlayPeers(LruCache<PeerId, Multiaddr>);

/// Enough contacts to discover the rest of the overlay.
const OVERLAY_PEERS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

impl OverlayPeers {
    pub(in crate::net) fn new() -> Self {
        Self(LruCache::new(OVERLAY_PEERS_MAX))
    }

    pub(super) fn insert(&mut self, peer: PeerId, address: Multiaddr) {
        self.0.put(peer, address);
    }

    /// Removes a peer that is a member, unreachable or banned.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.0.pop(peer);
    }

    /// Returns addresses that end in `/p2p/<id>`, most recently seen first.
    pub(in crate::net) fn addresses(&self) -> Vec<String> {
        self.0.iter().map(|(peer, address)| format!("{address}/p2p/{peer}")).collect()
    }
}
