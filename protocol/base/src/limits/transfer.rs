//! Limits for uploads, downloads and the block cache.

use core::time::Duration;

use super::{CHUNK_BYTES, REPLICAS_MAX};

/// Bytes in flight per upload. Replicas share one buffer per block, so this bounds memory as well
/// as the time to detect a stalled upload.
pub const UPLOAD_WINDOW_BYTES: u32 = 16 << 20;

/// Read-ahead per download in a small cluster. In a cluster of any size, the replicas of a download
/// share this many bytes of open requests.
pub const DOWNLOAD_WINDOW_BYTES: u32 = 16 << 20;

/// Default block memory shared by all uploads on a peer. Downloads share about as much again for
/// read-ahead, but each may always hold one chunk, plus one or two being delivered.
pub const TRANSFER_BYTES_MAX: u32 = 64 << 20;

/// Concurrent uploads and downloads. Each holds a connection and a few KiB besides its blocks.
pub const TRANSFERS_MAX: u32 = 256;

/// Count and size limits for acknowledged uploads that wait for late replicas without holding a
/// transfer slot. Otherwise one hung peer would make every small upload hold its slot for seconds.
pub const TRANSFERS_LATE_MAX: u32 = 1_024;
/// See [`TRANSFERS_LATE_MAX`].
pub const TRANSFER_LATE_BYTES_MAX: usize = 32 << 10;

/// How long a download's consumer may leave data unread, for example in a pager. After that it is
/// assumed gone and its transfer slot is freed.
pub const UNREAD_MAX: Duration = Duration::from_secs(300);

/// Timeout for one block request, after which another replica is tried. Estimated, not measured: 2
/// MiB at 1 MB/s plus queueing.
pub const BLOCK_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a small upload waits for replicas beyond the write quorum, unless their peers have been
/// slow. The remaining writes continue in the background.
pub const LATE_REPLICA_WAIT_MIN: Duration = Duration::from_millis(100);

/// The longest that an upload waits for replicas beyond the write quorum. The wait grows with the upload's duration.
/// This is also how long late replicas may keep an upload's window full.
pub const LATE_COPY_GRACE: Duration = Duration::from_secs(2);

/// Bytes on their way to one peer above which uploads wait for their forwarded replicas. This paces
/// clients before a slightly slower peer uses up the upload memory.
pub const FORWARD_BACKLOG_BYTES_MAX: u64 = 12 << 20;

/// Blocks whose repair jobs wait for the block to reach their zone. Each costs a small task.
pub const HANDOFFS_MAX: usize = 1_024;

/// Blocks per upload that may be below write quorum. As many again may be waiting for their
/// remaining replicas. This bounds the per-block overhead that the byte window misses.
pub const UPLOAD_BLOCKS_MAX: usize = 256;

/// Completed blocks that an upload remembers, so that repeated blocks such as zeros are sent once.
pub const UPLOAD_RECENT_BLOCKS_MAX: usize = 1024;

/// Attempts to write a block to one peer before that peer is skipped for the block.
pub const PUT_ATTEMPTS_MAX: u8 = 3;

/// Delay before retrying a write that failed immediately, quadrupled on each further retry. An
/// estimate of how long a busy peer needs to empty its inbox.
pub const PUT_RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Peers that a transfer considers per block: a full replica set and as many fallbacks.
pub const CANDIDATES_MAX: usize = 2 * REPLICAS_MAX as usize;

/// Read-ahead per download in blocks, however small they are.
pub const DOWNLOAD_BLOCKS_MAX: usize = 256;
const _: () = assert!(DOWNLOAD_WINDOW_BYTES as usize / CHUNK_BYTES as usize <= DOWNLOAD_BLOCKS_MAX);

/// Minimum delay before a hedged read. A shorter one would trigger on scheduling jitter.
pub const HEDGE_AFTER_MIN: Duration = Duration::from_millis(50);

/// Maximum delay before a hedged read, if the hedge budget allows one.
pub const HEDGE_AFTER_MAX: Duration = Duration::from_secs(2);

/// Requests needed to earn one hedge, which limits extra reads to 5%.
pub const HEDGE_PRICE: u32 = 20;

/// Hedges that a peer may accumulate. They are needed in bursts, because a replica that slows down
/// delays all downloads at once.
pub const HEDGES_SAVED_MAX: u32 = 32;

/// Half-life of a replica's latency estimate. Chosen so that a replica that was one second late is
/// probed with one request after about 30 s.
pub const PACE_HALF_LIFE: Duration = Duration::from_secs(4);

/// Peers for which a latency estimate is kept.
pub const PACE_HOLDERS_MAX: usize = 1024;

/// Passes over all replicas of a block before a download fails.
pub const HOLDER_ROUNDS_MAX: u8 = 3;

/// Delay before the second pass over a block's replicas, doubled for each further pass. Estimated,
/// not measured: the passes should span a peer restart of about 2 s.
pub const HOLDER_ROUND_PAUSE: Duration = Duration::from_millis(700);

/// Retries of a busy replica, per block and pass, before it counts as failed.
pub const BUSY_RETRIES_MAX: u8 = 6;

/// Delay after a replica's first `busy` response, doubled on each further one for the same block.
pub const BUSY_PAUSE: Duration = Duration::from_millis(50);

/// Default block cache size. It serves blocks reread within minutes.
pub const CACHE_BYTES: u64 = 32 << 20;
