//! The block cache, LRU and LFU behind one interface.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use lru::LruCache;
use node_runtime::cache::{BlockCache, ENTRY_OVERHEAD_BYTES, VerifiedBlock};
use protocol_base::{Cid, Codec};

const OBJECT_BYTES: usize = 1_024;

/// A cache replacement policy.
pub(super) trait Policy {
    /// Requests an object and returns whether it was a hit. A miss may admit the object.
    fn read(&mut self, object: usize) -> bool;
}

/// Returns one block per object number.
pub(super) fn blocks(objects: usize) -> Vec<VerifiedBlock> {
    let block = |number: usize| {
        let bytes = (number as u64).to_le_bytes().repeat(OBJECT_BYTES / 8);
        VerifiedBlock::check(Cid::of(Codec::Raw, &bytes), bytes.into())
    };
    (0..objects).filter_map(block).collect()
}

/// The daemon's block cache.
pub(super) struct ShoalCache<'a> {
    cache: BlockCache,
    blocks: &'a [VerifiedBlock],
}

impl<'a> ShoalCache<'a> {
    /// Creates a cache with enough memory for `capacity` blocks.
    pub(super) fn new(capacity: usize, blocks: &'a [VerifiedBlock]) -> Self {
        let bytes = OBJECT_BYTES as u64 + u64::from(ENTRY_OVERHEAD_BYTES);
        Self { cache: BlockCache::new(capacity as u64 * bytes), blocks }
    }
}

impl Policy for ShoalCache<'_> {
    fn read(&mut self, object: usize) -> bool {
        let block = &self.blocks[object];
        let is_hit = self.cache.get(&block.cid()).is_some();
        if !is_hit {
            self.cache.put(block);
        }
        is_hit
    }
}

/// Evicts the least recently used object.
pub(super) struct Lru(LruCache<usize, ()>);

impl Lru {
    pub(super) fn new(capacity: usize) -> Self {
        Self(LruCache::new(NonZeroUsize::new(capacity).unwrap_or(NonZeroUsize::MIN)))
    }
}

impl Policy for Lru {
    fn read(&mut self, object: usize) -> bool {
        let is_hit = self.0.get(&object).is_some();
        if !is_hit {
            self.0.put(object, ());
        }
        is_hit
    }
}

/// Which objects LFU keeps counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Memory {
    /// Only cached objects. This is plain LFU.
    Held,
    /// All objects, forever. An object is not admitted if every cached object has a higher count.
    Everything,
}

/// Evicts the least frequently used object, breaking ties by recency.
pub(super) struct Lfu {
    capacity: usize,
    memory: Memory,
    /// The cached objects as `(count, last use, object)`, in eviction order.
    held: BTreeSet<(u64, u64, usize)>,
    /// `(count, last use)` by object.
    seen: Vec<(u64, u64)>,
    now: u64,
}

impl Lfu {
    pub(super) fn new(capacity: usize, objects: usize, memory: Memory) -> Self {
        Self { capacity, memory, held: BTreeSet::new(), seen: vec![(0, 0); objects], now: 0 }
    }
}

impl Policy for Lfu {
    fn read(&mut self, object: usize) -> bool {
        self.now += 1;
        let (reads, last) = self.seen[object];
        let is_hit = self.held.remove(&(reads, last, object));
        if !is_hit && self.memory == Memory::Held {
            // Evict first. Otherwise the new object, with a count of one, would evict itself.
            if self.held.len() >= self.capacity
                && let Some((_, _, gone)) = self.held.pop_first()
            {
                self.seen[gone] = (0, 0);
            }
        }
        self.seen[object] = (reads + 1, self.now);
        self.held.insert((reads + 1, self.now, object));
        if self.held.len() > self.capacity {
            self.held.pop_first();
        }
        is_hit
    }
}

#[cfg(test)]
mod tests {
    use super::{Lfu, Lru, Memory, Policy, ShoalCache, blocks};

    fn hits(policy: &mut impl Policy, objects: &[usize]) -> Vec<bool> {
        objects.iter().map(|object| policy.read(*object)).collect()
    }

    #[test]
    fn lru_evicts_the_least_recently_used() {
        let found = hits(&mut Lru::new(2), &[0, 1, 0, 2, 0, 1]);
        assert_eq!(found, [false, false, true, false, true, false]);
    }

    #[test]
    fn lfu_evicts_the_least_frequently_used() {
        let mut lfu = Lfu::new(2, 4, Memory::Held);
        // Object 0 is read three times and object 1 once. Then 2 evicts 1, and 3 evicts 2.
        let found = hits(&mut lfu, &[0, 0, 0, 1, 2, 2, 3, 0, 2]);
        assert_eq!(found, [false, true, true, false, false, true, false, true, false]);
    }

    #[test]
    fn lfu_with_full_history_admits_repeated_objects() {
        let mut lfu = Lfu::new(1, 3, Memory::Everything);
        // At the sixth request, object 1 ties with object 0 and is more recent.
        let found = hits(&mut lfu, &[0, 0, 1, 0, 1, 1, 1, 0]);
        assert_eq!(found, [false, true, false, true, false, false, true, false]);
    }

    #[test]
    fn the_block_cache_fills_its_capacity() {
        let blocks = blocks(30);
        let mut peers = ShoalCache::new(20, &blocks);
        let all: Vec<usize> = (0..20).collect();
        assert_eq!(hits(&mut peers, &all), [false; 20]);
        assert_eq!(hits(&mut peers, &all), [true; 20]);
        assert!(!peers.read(20));
        let kept = (0..21).filter(|object| peers.cache.contains(&blocks[*object].cid())).count();
        assert_eq!(kept, 20);
    }
}
