//! Divides the `memory` setting among the daemon's caches and buffers, and the rest of the machine's
//! memory among its decoders.

use protocol_base::limits::TRANSFERS_MAX;

const MIB: u64 = 1 << 20;

/// Code, thread stacks, connections, and the small queues and caches that have a fixed size.
const OVERHEAD_BYTES: u64 = 48 * MIB;

/// Minimum writer memory per search index. tantivy refuses less than 15 MB, and commits every second, so more
/// rarely helps.
const SEARCH_WRITER_BYTES_MIN: u64 = 16 * MIB;
const SEARCH_WRITER_BYTES_MAX: u64 = 64 * MIB;

/// Larger write buffers would only lengthen the WAL replay at startup.
const WRITE_BUFFER_BYTES_MAX: u64 = 192 * MIB;

/// Maximum memory for blocks in flight: a full window for 64 transfers at once.
const TRANSFER_BYTES_MAX: u64 = 1024 * MIB;

/// What a machine needs besides the `memory` setting and the decoders: two password hashes, the images that wait
/// for the daemon's decoders, and the operating system with the queues that have no share.
const RESERVED_BYTES: u64 = (2 * 19 + 32 + 192) * MIB;

/// The daemon's own image decoders. The minimum fits a large thumbnail of a baseline JPEG, and the maximum a
/// progressive JPEG of 12 megapixels.
const IMAGE_BYTES_MIN: u32 = 64 << 20;
const IMAGE_BYTES_MAX: u32 = 128 << 20;

/// What the transfer of a stalled client holds, with the buffers of its socket.
const STALLED_TRANSFER_BYTES: u64 = 4 * MIB;
/// Enough for one client at full speed.
const TRANSFERS_MIN: u64 = 64;

/// The size of each cache and buffer, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// The `memory` setting.
    pub total_bytes: u64,
    /// The block read cache, unless the `cache` setting overrides it.
    pub block_cache_bytes: u64,
    /// The RocksDB block cache, which both databases share.
    pub database_cache_bytes: usize,
    /// The RocksDB write buffers of both databases together.
    pub write_buffer_bytes: usize,
    /// The writer of each of the two search indexes.
    pub search_writer_bytes: usize,
    /// Blocks in flight for uploads. Downloads size their read-ahead by the same amount.
    pub transfer_bytes: u32,
    /// Decoding images in the daemon. It is not part of the total.
    pub image_bytes: u32,
    /// Child processes, and the files that the daemon holds for them. It is not part of the total.
    pub sandbox_bytes: u64,
    /// How many transfers of clients fit into the rest of the machine's memory, even if all stall.
    pub transfers_max: usize,
}

impl MemoryBudget {
    /// The smallest total that leaves room for one upload's full window.
    pub const TOTAL_BYTES_MIN: u64 = 128 * MIB;

    /// Divides `total_bytes`. Returns `None` below [`Self::TOTAL_BYTES_MIN`].
    #[must_use]
    pub fn new(total_bytes: u64) -> Option<Self> {
        (total_bytes >= Self::TOTAL_BYTES_MIN).then(|| Self::divide(total_bytes))
    }

    /// Returns the smallest budget, which is the default of a witness.
    #[must_use]
    pub fn smallest() -> Self {
        Self::divide(Self::TOTAL_BYTES_MIN)
    }

    /// Fits transfers and decoding into what the total leaves of `machine_bytes`. Decoding gets at most
    /// half of the machine.
    #[must_use]
    pub fn on_machine(self, machine_bytes: u64) -> Self {
        let spare = machine_bytes.saturating_sub(self.total_bytes.saturating_add(RESERVED_BYTES));
        let decoding = spare.min(machine_bytes / 2);
        let image_bytes = u32::try_from(decoding / 8).unwrap_or(u32::MAX);
        let image_bytes = image_bytes.clamp(IMAGE_BYTES_MIN, IMAGE_BYTES_MAX);
        let transfers = machine_bytes.saturating_sub(self.total_bytes) / STALLED_TRANSFER_BYTES;
        let transfers = usize::try_from(transfers.max(TRANSFERS_MIN)).unwrap_or(usize::MAX);
        Self {
            image_bytes,
            sandbox_bytes: decoding.saturating_sub(image_bytes.into()),
            transfers_max: self.transfers_max.min(transfers),
            ..self
        }
    }

    fn divide(total_bytes: u64) -> Self {
        let search_writer =
            (total_bytes / 32).clamp(SEARCH_WRITER_BYTES_MIN, SEARCH_WRITER_BYTES_MAX);
        let flexible = total_bytes - OVERHEAD_BYTES - 2 * search_writer;
        let transfers = (flexible / 11 * 4).min(TRANSFER_BYTES_MAX);
        let write_buffers = (flexible / 11 * 3).min(WRITE_BUFFER_BYTES_MAX);
        // The two read caches take the rest, because they can use any amount.
        let cache = (flexible - transfers - write_buffers) / 2;
        let addressable = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        Self {
            total_bytes,
            block_cache_bytes: cache,
            database_cache_bytes: addressable(cache),
            write_buffer_bytes: addressable(write_buffers),
            search_writer_bytes: addressable(search_writer),
            transfer_bytes: u32::try_from(transfers).unwrap_or(u32::MAX),
            image_bytes: IMAGE_BYTES_MAX,
            sandbox_bytes: u64::MAX,
            transfers_max: TRANSFERS_MAX as usize,
        }
    }
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self::divide(256 * MIB)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use protocol_base::limits;

    use super::{MemoryBudget, OVERHEAD_BYTES};

    #[test]
    fn the_default_shares_are_the_published_limits() {
        let budget = MemoryBudget::default();
        assert_eq!(budget.block_cache_bytes, limits::CACHE_BYTES);
        assert_eq!(budget.transfer_bytes, limits::TRANSFER_BYTES_MAX);
    }

    #[test]
    fn the_minimum_fits_one_upload_and_less_is_refused() {
        let smallest = MemoryBudget::new(MemoryBudget::TOTAL_BYTES_MIN).unwrap();
        assert!(smallest.transfer_bytes >= limits::UPLOAD_WINDOW_BYTES);
        assert_eq!(MemoryBudget::new(MemoryBudget::TOTAL_BYTES_MIN - 1), None);
    }

    #[test]
    fn decoding_and_transfers_get_what_the_machine_has_left() {
        for (total, machine, expected) in [
            (256, 1024, (64, 442, 192)),
            (512, 1024, (64, 186, 128)),
            (256, 512, (64, 0, 64)),
            (256, 8192, (128, 3968, 256)),
        ] {
            let budget = MemoryBudget::new(total << 20).unwrap().on_machine(machine << 20);
            assert_eq!(
                (budget.image_bytes >> 20, budget.sandbox_bytes >> 20, budget.transfers_max),
                expected
            );
        }
    }

    proptest! {
        #[test]
        fn the_shares_add_up_to_the_total(raw in any::<u64>(), shift in 0..36_u32) {
            let total = (raw >> shift).max(MemoryBudget::TOTAL_BYTES_MIN);
            let budget = MemoryBudget::new(total).unwrap();
            let buffers = budget.database_cache_bytes
                + budget.write_buffer_bytes
                + 2 * budget.search_writer_bytes;
            let sum = OVERHEAD_BYTES
                + budget.block_cache_bytes
                + buffers as u64
                + u64::from(budget.transfer_bytes);
            prop_assert!(total - sum <= 1);
        }
    }
}
