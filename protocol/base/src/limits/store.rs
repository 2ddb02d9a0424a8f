//! Limits for the block store.

use core::time::Duration;

use super::BLOCK_BYTES_MAX;

/// Block bytes queued for the store's writer. One group fills while another syncs.
pub const STORE_QUEUE_BYTES_MAX: u32 = 2 * STORE_GROUP_BYTES_MAX;

/// Commands queued for the store's writer. This bounds overhead that the byte limit misses.
pub const STORE_QUEUE_COMMANDS_MAX: usize = 256;

/// Block bytes per group commit. At 1 GB/s a group takes 16 ms, a few times the cost of a sync.
pub const STORE_GROUP_BYTES_MAX: u32 = 16 << 20;
const _: () = assert!(STORE_GROUP_BYTES_MAX >= 4 * BLOCK_BYTES_MAX);

/// How long one writer step may take before the disk counts as failed. An estimate: spin-up or a
/// driver reset takes 30 to 60 s.
pub const STORE_STALL_MAX: Duration = Duration::from_secs(120);

/// Bytes copied per compaction step. This bounds how long compaction delays a write.
pub const STORE_RECLAIM_STEP_BYTES: u32 = 4 << 20;

/// Records examined per compaction or recovery step.
pub const STORE_STEP_RECORDS: usize = 256;

/// References dropped per release step. This bounds how long a release delays a write.
pub const STORE_RELEASE_STEP: usize = 512;

/// Segment files kept open for reading. Handles are cheap, and opening takes tens of microseconds.
pub const STORE_FILES_OPEN_MAX: usize = 128;

/// Owners reported per root.
pub const STORE_OWNERS_MAX: usize = 64;

/// False record headers tolerated in a segment's tail before recovery skips the rest. Each may
/// cost a block read, and a crafted block can contain thousands.
pub const STORE_FALSE_RECORDS_MAX: usize = 1024;

/// References deleted with one partition, in a single write of a few megabytes. A larger partition
/// is deleted in ranges of [`STORE_DROP_STEP`] references.
pub const STORE_DROP_ROWS_MAX: usize = 1 << 14;

/// References deleted before the store yields to other commands between partitions.
pub const STORE_DROP_STEP: usize = 1 << 12;
