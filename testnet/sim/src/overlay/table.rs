//! A Kademlia routing table, with one bucket per common prefix length.
//!
//! Unlike libp2p, the model never evicts an unresponsive peer, so the share of stale entries is
//! known.

use super::key::{Contact, Key, Peer};

/// The bucket size, which also limits a response and a lookup result. This is k in the paper and in
/// libp2p.
pub(super) const BUCKET_SIZE: usize = 20;

#[derive(Clone, Debug, Default)]
struct Bucket {
    peers: [Peer; BUCKET_SIZE],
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
        if bucket.count < BUCKET_SIZE && !bucket.peers().contains(&peer) {
            bucket.peers[bucket.count] = peer;
            bucket.count += 1;
        }
    }

    /// Replaces the content of `found` with the [`BUCKET_SIZE`] peers nearest to `target`, closest
    /// first, excluding `excluded`.
    ///
    /// `own` is the key of the table's owner, and `keys` holds every peer's key. It usually sorts
    /// only one or two buckets.
    pub(super) fn closest(
        &self,
        own: Key,
        target: Key,
        excluded: Peer,
        keys: &[Key],
        found: &mut Vec<Contact>,
    ) {
        found.clear();
        let differs = |bits: &usize| own.bit(*bits) != target.bit(*bits);
        // Bucket `i` holds peers that first differ from `own` at bit `i`. If the target also
        // differs there, they are closer to it than `own` is, and lower buckets are closer.
        // Otherwise they are farther, and higher buckets are closer.
        let nearer = (0..self.buckets.len()).filter(differs);
        let farther = (0..self.buckets.len()).rev().filter(|bits| !differs(bits));
        for bits in nearer.chain(farther) {
            if found.len() >= BUCKET_SIZE {
                break;
            }
            let start = found.len();
            let peers = self.buckets[bits].peers().iter().filter(|peer| **peer != excluded);
            found.extend(peers.map(|peer| Contact {
                distance: keys[peer.index()].distance(target),
                peer: *peer,
            }));
            found[start..].sort_unstable();
        }
        found.truncate(BUCKET_SIZE);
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
    use super::{BUCKET_SIZE, Table};
    use crate::overlay::key::{Contact, Key, Peer};
    use protocol_base::Prng;

    /// [`BUCKET_SIZE`] as a `u32`.
    const BUCKET_SIZE_U32: u32 = 20;
    const _: () = assert!(BUCKET_SIZE_U32 as usize == BUCKET_SIZE);

    #[test]
    fn full_bucket_keeps_oldest_entries_without_duplicates() {
        let mut table = Table::default();
        for peer in (0..BUCKET_SIZE_U32 + 5).flat_map(|number| [Peer(number); 2]) {
            table.put(3, peer);
        }
        let kept: Vec<Peer> = table.peers().collect();
        assert_eq!(kept, (0..BUCKET_SIZE_U32).map(Peer).collect::<Vec<Peer>>());
        assert_eq!(table.bucket_count(), 4);
    }

    #[test]
    fn closest_matches_brute_force() {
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
                let contact =
                    |peer: Peer| Contact { distance: keys[peer.index()].distance(target), peer };
                let mut all: Vec<Contact> = table.peers().map(contact).collect();
                all.sort_unstable();
                let excluded = all.remove(1).peer;
                table.closest(own, target, excluded, &keys, &mut found);
                assert_eq!(found, all[..BUCKET_SIZE]);
            }
        }
    }
}
