//! A cache entry whose bytes are freed as soon as it is evicted.
//!
//! Readers and moka's deferred cleanup can hold an entry for a while after that. They then hold
//! only the empty slot.

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::ENTRY_OVERHEAD_BYTES;

/// The largest page size of the target. arm64 kernels use 4, 16 or 64 KiB.
const PAGE_BYTES_MAX: usize = if cfg!(target_arch = "x86_64") { 4 << 10 } else { 64 << 10 };

/// Returns the resident size of an allocation. jemalloc has four size classes per doubling, but the
/// untouched pages at the end of a large allocation take no memory.
fn allocated(length: usize) -> usize {
    length.next_multiple_of((length.next_power_of_two() / 8).clamp(16, PAGE_BYTES_MAX))
}

/// A block's bytes and its weight in the cache.
#[derive(Debug)]
pub(super) struct Slot {
    bytes: Mutex<Option<Bytes>>,
    weight: u32,
}

impl Slot {
    pub(super) fn new(bytes: Bytes) -> Self {
        let length = u32::try_from(allocated(bytes.len())).unwrap_or(u32::MAX);
        Self { weight: length.saturating_add(ENTRY_OVERHEAD_BYTES), bytes: Mutex::new(Some(bytes)) }
    }

    /// Returns a slot with a weight but no bytes.
    pub(super) fn empty(weight: u32) -> Self {
        Self { weight, bytes: Mutex::new(None) }
    }

    /// Returns the memory charged to the cache, in bytes.
    pub(super) fn weight(&self) -> u32 {
        self.weight
    }

    /// Returns the bytes, or `None` after eviction.
    pub(super) fn bytes(&self) -> Option<Bytes> {
        self.lock().clone()
    }

    /// Frees the bytes.
    pub(super) fn clear(&self) {
        drop(self.lock().take());
    }

    fn lock(&self) -> MutexGuard<'_, Option<Bytes>> {
        self.bytes.lock()
    }
}
