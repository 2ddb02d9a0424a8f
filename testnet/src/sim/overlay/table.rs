//! A Kademlia routing table, with one bucket per common prefix length.
//!
//! Unlike libp2p, the model never evicts an unresponsive peer, so the share of stale entries is
//! known.

use super::key::{Key, Near, Peer};

/// The bucket size, which also limits a response and a lookup result. This is k in the paper and in
/// libp2p.
pub(super) const CLOSEST: usize = 20;

#[derive(Clone, Debug, Default)]
struct Bucket {
    peers: [Peer; CLOSEST],
    count: usize,
}

impl Bucket {
    fn peers(&self) -> &[Peer] {
        &self.peers[..self.count]
    }
}

/// One peer's routing table.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// Indexed by common prefix length, up to that of the closest peer.
    buckets: Vec<Bucket>,
}

impl Table {
    /// Inserts a peer whose ID has a common prefix of `shared_bits`. A full bucket keeps its older
    /// entries, as Kademlia does for responsive peers.
    pub(super) fn put(&mut self, shared_bits: usize, peer: Peer) {
        if self.buckets.len() <= shared_bits {
            self.buckets.resize_with(shared_bits + 1, Bucket::default);
        }
        let bucket = &mut self.buckets[shared_bits];
        if bucket.count < CLOSEST && !bucket.peers().contains(&peer) {
            bucket.peers[bucket.count] = peer;
            bucket.count += 1;
        }
    }

    /// Replaces the content of `found` with the [`CLOSEST`] peers nearest to `target`, closest
    /// first, excluding `without`.
    ///
    /// `own` is the key of the table's owner, and `keys` holds every peer's key. It usually sorts
    /// only one or two buckets.
    pub(super) fn closest(
        &self,
        own: Key,
        target: Key,
        without: Peer,
        keys: &[Key],
        found: &mut Vec<Near>,
    ) {
        found.clear();
        let differs = |bits: &usize| own.bit(*bits) != target.bit(*bits);
        // Bucket `i` holds peers that first differ from `own` at bit `i`. If the target also
        // differs there, they are closer to it than `own` is, and lower buckets are closer.
        // Otherwise they are farther, and higher buckets are closer.
        let nearer = (0..self.buckets.len()).filter(differs);
        let farther = (0..self.buckets.len()).rev().filter(|bits| !differs(bits));
        for bits in nearer.chain(farther) {
            if found.len() >= CLOSEST {
                break;
            }
            let start = found.len();
            let peers = self.buckets[bits].peers().iter().filter(|peer| **peer != without);
            found.extend(
                peers.map(|peer| Near {
                    distance: keys[peer.index()].distance(target),
                    peer: *peer,
                }),
            );
            found[start..].sort_unstable();
        }
        found.truncate(CLOSEST);
    }

    /// Returns the peers of all buckets.
    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> {
        self.buckets.iter().flat_map(Bucket::peers).copied()
    }

    /// Returns the number of buckets up to and including that of the closest peer.
    pub(super) fn bucket_count(&self) -> usize {
        self.buckets.len()
    }
}

#[cfg(test)]
mod tests {
    use super::{CLOSEST, Table};
    use crate::sim::overlay::key::{Key, Near, Peer};
    use protocol::Prng;

    /// [`CLOSEST`] as a `u32`.
    const CLOSEST_COUNT: u32 = 20;
    const _: () = assert!(CLOSEST_COUNT as usize == CLOSEST);

    #[test]
    fn a_full_bucket_keeps_those_that_came_first_and_nobody_stands_in_it_twice() {
        let mut table = Table::default();
        for peer in (0..CLOSEST_COUNT + 5).flat_map(|number| [Peer(number); 2]) {
            table.put(3, peer);
        }
        let kept: Vec<Peer> = table.peers().collect();
        assert_eq!(kept, (0..CLOSEST_COUNT).map(Peer).collect::<Vec<Peer>>());
        assert_eq!(table.bucket_count(), 4);
    }

    #[test]
    fn the_closest_are_those_that_looking_at_all_finds() {
        let mut prng = Prng::new(3);
        let keys: Vec<Key> = (0..500).map(|_| Key::draw(&mut prng)).collect();
        let (own, mut table) = (keys[0], Table::default());
        for number in 1..500 {
            table.put(own.shared_bits(keys[number as usize]), Peer(number));
        }
        let mut found = Vec::new();
        // Include targets near the table's own ID, which need many buckets.
        for close_bits in [0, 4, 9, 63] {
            for _ in 0..200 {
                let target = Key(own.0 ^ (prng.next_u64() >> close_bits));
                let near =
                    |peer: Peer| Near { distance: keys[peer.index()].distance(target), peer };
                let mut all: Vec<Near> = table.peers().map(near).collect();
                all.sort_unstable();
                let without = all.remove(1).peer;
                table.closest(own, target, without, &keys, &mut found);
                assert_eq!(found, all[..CLOSEST]);
            }
        }
    }
}
