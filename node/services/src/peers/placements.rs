//! An LRU cache of placements, keyed by topology.
//!
//! A placement takes tens of milliseconds to compute, and the same topology is often needed again,
//! for example when a peer restarts or rejoins. All peers of a simulation share one cache.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use protocol_base::limits::CODINGS_MAX;
use protocol_base::placement::Placement;
use protocol_base::topology::Topology;

/// Default capacity: the current placement, the earlier ones that reads consult, one per coded
/// class, and two spare. Each takes 256 KiB per holder.
const DEFAULT_CAPACITY: usize = EARLIER_MAX + CODINGS_MAX + 3;

/// Number of earlier topologies that reads consult.
pub(super) const EARLIER_MAX: usize = 8;

/// A bounded placement cache. Clones share it.
#[derive(Clone, Debug)]
pub struct Placements {
    capacity: usize,
    // Most recently used first. The lock is not held while a placement is computed.
    latest: Arc<Mutex<VecDeque<Arc<Placement>>>>,
}

impl Default for Placements {
    fn default() -> Self {
        Self::keeping(DEFAULT_CAPACITY)
    }
}

impl Placements {
    /// Returns an empty cache that holds `capacity` placements.
    #[must_use]
    pub fn keeping(capacity: usize) -> Self {
        Self { capacity, latest: Arc::default() }
    }

    /// Returns the placement of a topology. A cache miss costs one [`Placement::new`].
    #[must_use]
    pub fn of(&self, topology: &Topology) -> Arc<Placement> {
        if let Some(known) = self.find(topology) {
            return known;
        }
        let placement = Arc::new(Placement::new(topology));
        let mut latest = self.latest.lock();
        latest.push_front(Arc::clone(&placement));
        latest.truncate(self.capacity);
        placement
    }

    fn find(&self, topology: &Topology) -> Option<Arc<Placement>> {
        let mut latest = self.latest.lock();
        let at = latest.iter().position(|known| known.topology() == topology)?;
        let known = latest.remove(at)?;
        latest.push_front(Arc::clone(&known));
        Some(known)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol_base::PeerId;
    use protocol_base::topology::{Epoch, ReplicaCount, Topology, TopologyPeer, Zone};

    use super::Placements;

    fn topology(peers: u8) -> Topology {
        let peer = |key| TopologyPeer {
            id: PeerId::from_public_key([key; 32]),
            zone: Zone::default(),
            capacity_bytes: 1,
        };
        let replicas = ReplicaCount::new(1).unwrap();
        Topology::new(Epoch(0), replicas, (0..peers).map(peer).collect())
    }

    #[test]
    fn caches_the_most_recently_used_placements() {
        let placements = Placements::keeping(2);
        let first = placements.of(&topology(1));
        assert_eq!(first.topology(), &topology(1));
        let second = placements.of(&topology(2));
        assert!(Arc::ptr_eq(&first, &placements.of(&topology(1))));
        assert_eq!(placements.of(&topology(3)).topology(), &topology(3));
        assert!(Arc::ptr_eq(&first, &placements.of(&topology(1))));
        assert!(!Arc::ptr_eq(&second, &placements.of(&topology(2))));
    }
}
