//! Limits for the disk driver.

/// Calls queued per disk driver lane (index writes, file writes, reads).
pub const DISK_LANE_CALLS_MAX: usize = 256;

/// Reader threads, and therefore concurrent reads. Each may hold a block. Measured on two cores,
/// throughput stops improving here.
pub const DISK_READ_THREADS: usize = 4;

/// Metadata reader threads, separate so that slow block reads do not delay them.
pub const DISK_METADATA_READ_THREADS: usize = 2;

/// Concurrent point-in-time views. Each uses a thread and keeps overwritten data on disk.
pub const DISK_VIEWS_MAX: usize = 4;

/// Bytes of index changes per group commit.
pub const DISK_GROUP_BYTES_MAX: usize = 8 << 20;

/// Free space below which the index rejects writes, on a large device. A flush of all write buffers
/// (32 MiB) and the log must still fit, so that the index can resume when space is freed.
pub const DISK_RESERVE_BYTES_MAX: u64 = 64 << 20;

/// Free space below which the index rejects writes, on a small device. See [`DISK_RESERVE_BYTES_MAX`].
pub const DISK_RESERVE_BYTES_MIN: u64 = 8 << 20;
