//! The block store's settings and usage figures.

use node_runtime::env::Space;

/// Minimum segment size, because each segment costs a file and a directory sync.
const SEGMENT_BYTES_MIN: u64 = 4 << 20;

/// Settings of one store.
#[derive(Clone, Debug)]
pub struct StoreSettings {
    /// Limit on the total size of segment files and small blocks.
    pub capacity_bytes: u64,
    /// Size at which a segment is closed and the next one starts. The default of 256 MiB gives a
    /// few thousand files per TB. Small stores and devices use shorter segments.
    pub segment_bytes: u64,
    /// Blocks below this size are stored in the index. In measurements, segments were cheaper in
    /// every respect from 64 KiB up.
    pub small_block_bytes: u32,
    /// Free space that blocks may not use, so that the index keeps working when the store is full.
    /// `None` means 1% of the device, between 32 MiB and 1 GiB.
    pub reserve_bytes: Option<u64>,
}

impl StoreSettings {
    /// Returns the defaults for a store of this capacity.
    #[must_use]
    pub fn with_capacity(capacity_bytes: u64) -> Self {
        Self {
            capacity_bytes,
            segment_bytes: 256 << 20,
            small_block_bytes: 64 << 10,
            reserve_bytes: None,
        }
    }

    /// Returns the default capacity on disks of this total size.
    #[must_use]
    pub const fn default_capacity(disk_bytes: u64) -> u64 {
        disk_bytes / 10 * 9
    }

    /// Shortens segments on small devices. Compaction copies a segment's live blocks before it
    /// frees anything, and in a full store they must fit in half of the reserve. A segment plus the
    /// group that overshoots its end is therefore limited to half of the reserve.
    pub(super) fn fitted_to(mut self, device: Space) -> Self {
        if self.reserve_bytes.is_none() {
            let low_space = (self.reserve_on(device) / 4).min(self.capacity_bytes / 16);
            self.segment_bytes = self.segment_bytes.min(low_space.max(SEGMENT_BYTES_MIN));
        }
        self
    }

    /// Returns the reserve for a device, in bytes.
    #[must_use]
    pub fn reserve_on(&self, device: Space) -> u64 {
        self.reserve_bytes.unwrap_or_else(|| (device.total_bytes / 100).clamp(32 << 20, 1 << 30))
    }
}

/// A store's space usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Configured capacity.
    pub capacity_bytes: u64,
    /// Disk space in use, including freed blocks that have not been compacted away.
    pub used_bytes: u64,
    /// Number of blocks stored, excluding those on a failed or missing disk.
    pub blocks: u64,
}
