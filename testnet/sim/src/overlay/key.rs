//! Kademlia keys, peer indexes and the XOR distance metric.

use protocol_base::Prng;

/// A point in the key space: a peer's ID or a lookup target.
///
/// It has 64 bits instead of 256, because only the bits up to the first difference affect order.
/// Among 133,334 random IDs, two share their first 64 bits in one network out of two billion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(pub(super) u64);

impl Key {
    /// Bits in a key, which is also the maximum number of buckets in a table.
    pub(super) const BITS: usize = 64;

    /// Draws a uniformly random key. Real IDs are hashes, so they are uniform too.
    pub(super) fn draw(prng: &mut Prng) -> Self {
        Self(prng.next_u64())
    }

    /// Returns the XOR distance.
    pub(super) const fn distance(self, other: Self) -> u64 {
        self.0 ^ other.0
    }

    /// Returns bit `index`, where 0 is the most significant.
    pub(super) const fn bit(self, index: usize) -> bool {
        (self.0 << index) >> (Self::BITS - 1) == 1
    }

    /// Returns the length of the common prefix, which is [`Self::BITS`] for equal keys.
    pub(super) const fn shared_bits(self, other: Self) -> usize {
        self.distance(other).leading_zeros() as usize
    }
}

/// A peer's index, in join order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Peer(pub(super) u32);

impl Peer {
    /// Returns the peer's index in the network's vectors.
    pub(super) const fn index(self) -> usize {
        self.0 as usize
    }
}

/// A peer and its distance from a target. Sorts closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Contact {
    pub(super) distance: u64,
    pub(super) peer: Peer,
}
