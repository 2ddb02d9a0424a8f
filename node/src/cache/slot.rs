//! A block that is kept, until it goes.
//!
//! Readers may hold on to the shell for a while, and so does the table, which frees what went some time later: so it is the shell that
//! outlives the bytes.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::ENTRY_OVERHEAD_BYTES;

/// The largest page size of the target. arm64 kernels use 4, 16 or 64 KiB.
const PAGE_BYTES_MAX: usize = if cfg!(target_arch = "x86_64") { 4 << 10 } else { 64 << 10 };

/// Returns the resident size of an allocation. jemalloc has four size classes per doubling, but the
/// untouched pages at the end of a large allocation take no memory.
fn allocated(length: usize) -> usize {
    length.next_multiple_of((length.next_power_of_two() / 8).clamp(16, PAGE_BYTES_MAX))
}

/// See the module.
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

    /// Returns one without bytes that counts as so many.
    pub(super) fn empty(weight: u32) -> Self {
        Self { weight, bytes: Mutex::new(None) }
    }

    /// Returns what it counts for, in bytes.
    pub(super) fn weight(&self) -> u32 {
        self.weight
    }

    /// Returns the bytes, unless they are gone.
    pub(super) fn bytes(&self) -> Option<Bytes> {
        self.lock().clone()
    }

    /// Frees the bytes.
    pub(super) fn clear(&self) {
        drop(self.lock().take());
    }

    /// Held for a line only.
    fn lock(&self) -> MutexGuard<'_, Option<Bytes>> {
        // A panic elsewhere leaves bytes as they are.
        self.bytes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
