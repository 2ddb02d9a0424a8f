//! Remembers non-members, which federation uses as its contacts in the overlay.

use std::num::NonZeroUsize;

use libp2p::{Multiaddr, PeerId};
use lru::LruCache;
use tokio::sync::mpsc;

/// Recently seen peers of other clusters, with one address each. Uses about 100 KiB.
#[derive(Debug)]
pub(in crate::net) struct OverlayPeers {
    peers: LruCache<PeerId, Multiaddr>,
    /// Receives each peer that is seen.
    seen: mpsc::Sender<String>,
}

/// Enough contacts to discover the rest of the overlay.
const OVERLAY_PEERS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

impl OverlayPeers {
    pub(in crate::net) fn new(seen: mpsc::Sender<String>) -> Self {
        Self { peers: LruCache::new(OVERLAY_PEERS_MAX), seen }
    }

    pub(super) fn insert(&mut self, peer: PeerId, address: Multiaddr) {
        // With a full queue, the receiver has enough peers to ask.
        drop(self.seen.try_send(format!("{address}/p2p/{peer}")));
        self.peers.put(peer, address);
    }

    /// Removes a peer that is a member, unreachable or banned.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.peers.pop(peer);
    }

    /// Returns addresses that end in `/p2p/<id>`, most recently seen first.
    pub(in crate::net) fn addresses(&self) -> Vec<String> {
        self.peers.iter().map(|(peer, address)| format!("{address}/p2p/{peer}")).collect()
    }
}
