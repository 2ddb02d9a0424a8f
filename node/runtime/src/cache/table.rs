//! A moka cache whose TinyLFU frequency sketch is sized for the number of blocks that it holds.
//!
//! moka sizes the sketch of a weighted cache once, when it is half full, for half of the entries at
//! that time. That is a quarter of what a full cache needs, so frequencies age four times too fast.
//! This table is rebuilt with the right size when it fills up, and again when its block count
//! doubles or halves. A rebuild keeps every block.
//!
//! See Einziger, Friedman and Manes, "TinyLFU: a highly efficient cache admission policy", 2017,
//! which samples ten reads per entry.

use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use protocol_base::{Cid, Codec};

use super::slot::Slot;

/// An unseeded hasher. CIDs are already hashes, and crafted collisions could only slow the cache
/// down.
type Hasher = BuildHasherDefault<DefaultHasher>;

/// Reads credited to each block in a rebuilt table, so that a block read once cannot evict it.
const INITIAL_READS: usize = 2;

/// Blocks credited between maintenance runs, few enough not to overflow moka's read buffer.
const CREDIT_BATCH: usize = 64;

/// Cached blocks by CID, bounded by total weight.
#[derive(Clone, Debug)]
pub(super) struct Table {
    pub(super) blocks: Cache<Cid, Arc<Slot>, Hasher>,
    capacity: u64,
    /// The number of blocks that the sketch is sized for, or 0 for moka's default.
    sketch_blocks: u64,
}

impl Table {
    pub(super) fn new(capacity: u64) -> Self {
        let blocks = Cache::builder()
            .max_capacity(capacity)
            .weigher(|_, slot: &Arc<Slot>| slot.weight())
            .eviction_listener(|_, slot, _| slot.clear())
            .eviction_policy(EvictionPolicy::tiny_lfu())
            .build_with_hasher(Hasher::default());
        Self { blocks, capacity, sketch_blocks: 0 }
    }

    /// Returns whether the table is full and its sketch size is off by more than a factor of two.
    /// That happens a few times in a peer's lifetime.
    pub(super) fn needs_resize(&self) -> bool {
        let held = self.blocks.entry_count();
        let is_full = self.blocks.weighted_size() >= self.capacity / 8 * 7;
        let is_near = held <= 2 * self.sketch_blocks && self.sketch_blocks <= 2 * held;
        is_full && !is_near
    }

    /// Returns a rebuilt table, in which frequencies restart at [`INITIAL_READS`]. It costs a few
    /// microseconds per block.
    pub(super) fn resized(&self) -> Self {
        let held = self.blocks.entry_count();
        let mut resized = Self::new(self.capacity);
        resized.size_sketch(held);
        for (cid, slot) in &self.blocks {
            resized.blocks.insert(*cid, slot);
        }
        resized.blocks.run_pending_tasks();
        for (at, (cid, _)) in self.blocks.iter().enumerate() {
            (0..INITIAL_READS).for_each(|_| drop(resized.blocks.get(cid.as_ref())));
            if at % CREDIT_BATCH == 0 {
                resized.blocks.run_pending_tasks();
            }
        }
        resized.blocks.run_pending_tasks();
        resized
    }

    /// Sizes the sketch of an empty table for `blocks` entries. moka sizes it from the entry count
    /// when the table first becomes half full, so this briefly fills the table with dummy entries.
    /// Only the last ones have any weight.
    fn size_sketch(&mut self, blocks: u64) {
        let name = |number: u64| {
            let mut digest = [0; 32];
            digest[..8].copy_from_slice(&number.to_be_bytes());
            Cid::from_digest(Codec::Raw, digest)
        };
        let fill = |number: u64, weight: u32| {
            self.blocks.insert(name(number), Arc::new(Slot::empty(weight)));
        };
        (1..blocks).for_each(|number| fill(number, 0));
        self.blocks.run_pending_tasks();
        let mut next = blocks;
        let mut left = self.capacity;
        while left > 0 {
            let weight = u32::try_from(left).unwrap_or(u32::MAX);
            fill(next, weight);
            (next, left) = (next + 1, left - u64::from(weight));
        }
        self.blocks.run_pending_tasks();
        (1..next).for_each(|number| self.blocks.invalidate(&name(number)));
        self.blocks.run_pending_tasks();
        self.sketch_blocks = blocks;
    }
}
