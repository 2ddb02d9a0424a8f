//! Sizes a download's read-ahead window from the memory that all transfers share.

use protocol_base::limits::{CHUNK_BYTES, DOWNLOAD_BLOCKS_MAX, DOWNLOAD_WINDOW_BYTES};

/// The read-ahead that each consumed byte earns while the budget allows a wide window. More fills the
/// links sooner, but wastes more when a player seeks.
const GROWTH: u32 = 3;

/// In a larger cluster, the window has room for this many chunks from each member. Blocks are
/// delivered in order, so a smaller window leaves most members idle while it waits for the slowest.
const CHUNKS_PER_MEMBER: u32 = 3;

/// The largest window in a cluster of any size.
const WINDOW_BYTES_MAX: u32 = 2 * DOWNLOAD_WINDOW_BYTES;
const _: () = assert!((WINDOW_BYTES_MAX / CHUNK_BYTES) as usize <= DOWNLOAD_BLOCKS_MAX);

/// Returns the read-ahead window for a download whose consumer has read `taken` bytes.
///
/// The window is an equal share of `budget_bytes` among `transfers`, within a limit that rises with
/// the number of `members`. It also grows only with the bytes consumed, so
/// an unread download holds little memory. It is at least one chunk, so every download progresses.
#[must_use]
pub fn window_bytes(members: usize, budget_bytes: u32, transfers: u32, taken: u64) -> u32 {
    let members = u32::try_from(members).unwrap_or(u32::MAX);
    let largest = members.saturating_mul(CHUNKS_PER_MEMBER * CHUNK_BYTES);
    let largest = largest.clamp(DOWNLOAD_WINDOW_BYTES, WINDOW_BYTES_MAX);
    let share = budget_bytes / transfers.max(1);
    let growth = if share.min(largest) > DOWNLOAD_WINDOW_BYTES { GROWTH } else { 1 };
    let earned =
        u32::try_from(taken).unwrap_or(u32::MAX).saturating_mul(growth).saturating_add(CHUNK_BYTES);
    share.min(earned).clamp(CHUNK_BYTES, largest)
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::{TRANSFER_BYTES_MAX, TRANSFERS_MAX};

    use super::*;

    #[test]
    fn window_grows_with_consumed_bytes() {
        assert_eq!(window_bytes(1, TRANSFER_BYTES_MAX, 1, 0), CHUNK_BYTES);
        assert_eq!(window_bytes(1, TRANSFER_BYTES_MAX, 1, 3 << 20), CHUNK_BYTES + (3 << 20));
        assert_eq!(window_bytes(12, 64 << 20, 1, 3 << 20), CHUNK_BYTES + (9 << 20));
        assert_eq!(window_bytes(12, 64 << 20, 4, 3 << 20), CHUNK_BYTES + (3 << 20));
        assert_eq!(window_bytes(1, TRANSFER_BYTES_MAX, 0, u64::MAX), DOWNLOAD_WINDOW_BYTES);
    }

    #[test]
    fn the_window_follows_the_budget() {
        assert_eq!(window_bytes(1, 16 << 20, 8, u64::MAX), 2 << 20);
        assert_eq!(window_bytes(1, 1 << 30, 64, u64::MAX), DOWNLOAD_WINDOW_BYTES);
    }

    #[test]
    fn more_members_widen_the_window_within_the_budget() {
        for (members, transfers, mib) in [(3, 1, 16), (8, 1, 24), (256, 1, 32), (256, 8, 8)] {
            assert_eq!(window_bytes(members, 64 << 20, transfers, u64::MAX), mib << 20);
        }
    }

    #[test]
    fn total_is_bounded_by_the_budget_or_one_chunk_each() {
        for transfers in 1..=TRANSFERS_MAX {
            let window = window_bytes(1, TRANSFER_BYTES_MAX, transfers, u64::MAX);
            assert!(window >= CHUNK_BYTES);
            let chunks = u64::from(transfers) * u64::from(CHUNK_BYTES);
            let bound = u64::from(TRANSFER_BYTES_MAX).max(chunks);
            assert!(u64::from(transfers) * u64::from(window) <= bound, "{transfers} transfers");
        }
    }
}
