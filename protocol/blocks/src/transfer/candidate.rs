//! The peers that a transfer may use for one block.
//!
//! The caller builds the list from placement and the failure detector, best candidate first.

use protocol_base::PeerId;
use protocol_base::limits::CANDIDATES_MAX;

/// A zone number, consistent within one transfer.
///
/// Peers with equal numbers share a failure domain. The value itself has no meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ZoneIndex(pub u16);

/// A peer that may hold or accept a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub peer: PeerId,
    pub zone: ZoneIndex,
    /// Whether the failure detector considers the peer alive. Other peers are a last resort.
    pub usable: bool,
    /// Whether the current placement assigns the block to the peer. Other peers may still hold a replica from an
    /// earlier placement or a fallback write.
    pub belongs: bool,
}

/// Removes duplicate peers and truncates to [`CANDIDATES_MAX`], keeping the order.
pub(super) fn distinct(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut kept: Vec<Candidate> = Vec::with_capacity(candidates.len().min(CANDIDATES_MAX));
    for candidate in candidates {
        if kept.len() == CANDIDATES_MAX {
            break;
        }
        if kept.iter().all(|other| other.peer != candidate.peer) {
            kept.push(candidate);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::CANDIDATES_MAX;

    use super::distinct;
    use crate::transfer::testing::{in_distinct_zones, peer};

    #[test]
    fn candidates_are_distinct_and_bounded_and_keep_their_order() {
        let peers: Vec<_> = [9, 9, 8].into_iter().chain(1..99).map(peer).collect();
        let kept = distinct(in_distinct_zones(&peers));
        assert_eq!(kept.len(), CANDIDATES_MAX);
        let first: Vec<_> = kept.iter().take(3).map(|candidate| candidate.peer).collect();
        assert_eq!(first, [peer(9), peer(8), peer(1)]);
    }
}
