//! How many losses a block survives, given where its copies are.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How many peers, or how many whole zones, can be lost at once without losing data.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
pub struct Margin {
    /// Peers that can be lost.
    pub peers: u64,
    /// Zones that can be lost.
    pub zones: u64,
}

impl Margin {
    /// The margin of no blocks at all.
    pub const UNLIMITED: Self = Self::new(u64::MAX, u64::MAX);

    #[must_use]
    pub const fn new(peers: u64, zones: u64) -> Self {
        Self { peers, zones }
    }

    /// Returns the margin of a block that needs `needed` of its holders, given the zone of each.
    #[must_use]
    pub fn of<Z: Ord>(zones: Vec<Z>, needed: usize) -> Self {
        let peers = zones.len().saturating_sub(needed) as u64;
        Self { peers, zones: Self::groups_tolerated(zones, peers) }
    }

    /// Returns how many groups of peers can be lost, largest first, if `spare` peers can. `groups`
    /// has the group of each peer.
    #[must_use]
    pub fn groups_tolerated<G: Ord>(mut groups: Vec<G>, spare: u64) -> u64 {
        groups.sort_unstable();
        let mut sizes: Vec<usize> = groups.chunk_by(G::eq).map(<[G]>::len).collect();
        sizes.sort_unstable();
        let mut lost = 0;
        let survives = |size: &usize| {
            lost += *size as u64;
            lost <= spare
        };
        sizes.into_iter().rev().take_while(survives).count() as u64
    }

    /// Returns the margin of data that needs both parts.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { peers: self.peers.min(other.peers), zones: self.zones.min(other.zones) }
    }
}
