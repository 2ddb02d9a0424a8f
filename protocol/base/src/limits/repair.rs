//! Limits for anti-entropy and scrub.

use core::time::Duration;

use super::{BLOCK_REQUEST_TIMEOUT, FRAME_BODY_BYTES_MAX, PARTITIONS, WORK_JOBS_MAX};

/// How long a peer may be offline before its blocks are re-replicated. This exceeds a restart, an
/// upgrade or a brief power cut, but is short compared with the time between failures.
pub const REPAIR_AWAY: Duration = Duration::from_secs(600);

/// Default repair and rebalance limit per peer, in bytes per second. An estimate: 4 Gbit/s on an
/// otherwise idle peer.
pub const REPAIR_RATE: u64 = 512 << 20;

/// How long an inventory difference must persist before it is repaired, because uploads in progress
/// cause transient differences. Three times the block request timeout.
pub const REPAIR_SETTLE: Duration = Duration::from_secs(30);
const _: () = assert!(REPAIR_SETTLE.as_secs() >= 3 * BLOCK_REQUEST_TIMEOUT.as_secs());

/// How long a peer's confirmation that it holds a partition permits deleting a surplus replica. A
/// disk lost in this window costs one replica. A shorter window would make large handoffs repeat
/// their requests.
pub const REPAIR_CONFIRMED_FOR: Duration = Duration::from_secs(60);

/// Interval between anti-entropy rounds when no event triggers one. Comparing equal inventories
/// costs only a few hundred bytes.
pub const REPAIR_INTERVAL: Duration = Duration::from_secs(600);

/// Interval between the full index scans of anti-entropy and garbage collection. Both otherwise
/// follow changes, so the scans only catch what no event reported, such as index corruption.
pub const FULL_SCAN_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Owners in each of garbage collection's queues, about 2 MiB. An overflow causes a full sweep.
pub const GC_PENDING_MAX: usize = 1 << 16;

/// Offline peers listed per inventory request. Only a disaster exceeds this. Unlisted peers are
/// treated as online and then found unreachable.
pub const REPAIR_ABSENT_MAX: usize = 64;

/// Partition groups at the upper level of a comparison. This is close to the partitions per group,
/// so each level costs a few kilobytes.
pub const INVENTORY_GROUPS: u32 = 512;
const _: () = assert!(PARTITIONS.is_multiple_of(INVENTORY_GROUPS));

/// Largest inventory message. It is sent as a frame body.
pub const INVENTORY_MESSAGE_BYTES_MAX: usize = 64 << 10;
const _: () = assert!(INVENTORY_MESSAGE_BYTES_MAX <= FRAME_BODY_BYTES_MAX as usize);

/// Groups expanded into partitions per request.
pub const INVENTORY_GROUPS_ASKED_MAX: usize = 8;
const _: () = assert!(
    INVENTORY_GROUPS_ASKED_MAX * (PARTITIONS / INVENTORY_GROUPS) as usize
        <= INVENTORY_PARTITIONS_MAX
);

/// Partition digests per message.
pub const INVENTORY_PARTITIONS_MAX: usize = 2048;
const _: () = assert!(
    INVENTORY_PARTITIONS_MAX * 20 + REPAIR_ABSENT_MAX * 33 + 64 <= INVENTORY_MESSAGE_BYTES_MAX
);

/// Rows per inventory page. In the worst case each names a different block.
pub const INVENTORY_ROWS_MAX: usize = 1024;
const _: () = assert!(INVENTORY_ROWS_MAX * (39 + 17) + 64 <= INVENTORY_MESSAGE_BYTES_MAX);

/// Limit on missing rows tracked during a comparison, and on pending repairs, at about 150 bytes
/// each. The next round finds any beyond it.
pub const REPAIR_ROWS_MAX: usize = 1 << 16;

/// Missing rows tracked per survey. At half the pending limit, the next survey can start before the
/// backlog is empty.
pub const REPAIR_SURVEYED_MAX: usize = REPAIR_ROWS_MAX / 2;

/// Repair jobs that a coordinator keeps in the work queue: enough small blocks to fill the batches
/// of several peers. Other repairs wait in plan order.
pub const REPAIRS_IN_FLIGHT_MAX: usize = 1 << 11;
const _: () = assert!(REPAIRS_IN_FLIGHT_MAX < WORK_JOBS_MAX / 2);

/// Blocks shorter than this are repaired in batches. The store keeps them in its index, and their
/// cost is dominated by requests and syncs.
pub const REPAIR_SMALL_BLOCK_BYTES: u64 = 64 << 10;

/// Blocks per repair batch: a quarter of the store's write queue, which clients share.
pub const REPAIR_BATCH_BLOCKS_MAX: usize = 64;

/// Bytes per repair batch. Less than a full chunk, so that a batch delays clients no more than one
/// large block does.
pub const REPAIR_BATCH_BYTES_MAX: u64 = 512 << 10;
const _: () = assert!(REPAIR_BATCH_BYTES_MAX <= FRAME_BODY_BYTES_MAX as u64);

/// Surplus partitions for which confirmations are tracked, at about 200 bytes each.
pub const REPAIR_CONFIRMED_MAX: usize = 1 << 14;

/// Duration of a full scrub pass, so that corruption is found before a second replica is likely to
/// be lost.
pub const SCRUB_PASS: Duration = Duration::from_secs(30 * 24 * 3600);
