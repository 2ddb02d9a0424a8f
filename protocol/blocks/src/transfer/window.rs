//! Sizes a download's read-ahead window from the memory that all transfers share.

use protocol_base::limits::{CHUNK_BYTES, DOWNLOAD_WINDOW_BYTES, TRANSFER_BYTES_MAX};

/// Returns the read-ahead window for a download whose consumer has read `taken` bytes.
///
/// The window is an equal share among `transfers`. It also grows only with the bytes consumed, so
/// an unread download holds little memory. It is at least one chunk, so every download progresses.
#[must_use]
pub fn window_bytes(transfers: u32, taken: u64) -> u32 {
    window_bytes_within(TRANSFER_BYTES_MAX, transfers, taken)
}

/// Like [`window_bytes`], for transfers that share `budget_bytes`.
#[must_use]
pub fn window_bytes_within(budget_bytes: u32, transfers: u32, taken: u64) -> u32 {
    let share = budget_bytes / transfers.max(1);
    let earned = u32::try_from(taken).unwrap_or(u32::MAX).saturating_add(CHUNK_BYTES);
    share.min(earned).clamp(CHUNK_BYTES, DOWNLOAD_WINDOW_BYTES)
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::TRANSFERS_MAX;

    use super::*;

    #[test]
    fn window_grows_with_consumed_bytes() {
        assert_eq!(window_bytes(1, 0), CHUNK_BYTES);
        assert_eq!(window_bytes(1, 3 << 20), CHUNK_BYTES + (3 << 20));
        assert_eq!(window_bytes(0, u64::MAX), DOWNLOAD_WINDOW_BYTES);
    }

    #[test]
    fn the_window_follows_the_budget() {
        assert_eq!(window_bytes_within(16 << 20, 8, u64::MAX), 2 << 20);
        assert_eq!(window_bytes_within(1 << 30, 64, u64::MAX), DOWNLOAD_WINDOW_BYTES);
    }

    #[test]
    fn total_is_bounded_by_the_budget_or_one_chunk_each() {
        for transfers in 1..=TRANSFERS_MAX {
            let window = window_bytes(transfers, u64::MAX);
            assert!(window >= CHUNK_BYTES);
            let chunks = u64::from(transfers) * u64::from(CHUNK_BYTES);
            let bound = u64::from(TRANSFER_BYTES_MAX).max(chunks);
            assert!(u64::from(transfers) * u64::from(window) <= bound, "{transfers} transfers");
        }
    }
}
