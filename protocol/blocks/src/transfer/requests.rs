//! Limits the requests that one download has open at each replica.
//!
//! A request cannot move once it is queued at a replica. A block therefore waits in the download
//! until one of its replicas has room, so each replica supplies as many blocks as its link allows.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::limits::CHUNK_BYTES;

/// The bytes that a download has requested from each remote peer, unless the request has timed out.
/// A block that waits for room therefore always waits for a response or a deadline.
#[derive(Debug)]
pub(super) struct OpenRequests {
    by_peer: BTreeMap<PeerId, u64>,
    budget_bytes: u64,
}

impl OpenRequests {
    /// The peers with open requests share `budget_bytes` equally.
    pub(super) fn new(budget_bytes: u32) -> Self {
        Self { by_peer: BTreeMap::new(), budget_bytes: budget_bytes.into() }
    }

    pub(super) fn add(&mut self, peer: PeerId, bytes: u64) {
        *self.by_peer.entry(peer).or_default() += bytes;
    }

    /// Returns whether another chunk would exceed the peer's share. An idle peer always has room.
    pub(super) fn is_full(&self, peer: PeerId) -> bool {
        self.by_peer.get(&peer).is_some_and(|bytes| {
            bytes + u64::from(CHUNK_BYTES) > self.budget_bytes / self.by_peer.len() as u64
        })
    }
}
