//! The pauses that slow a backfill down while clients are using this peer.
//!
//! Texts are requested only as fast as they are indexed, so the pauses also limit extraction.

use std::time::Duration;

/// A pause is this many times as long as the work before it.
const PAUSE_FACTOR: u32 = 19;

/// The least pause for each byte of text, which allows 1 MB/s. The time that the work took is not
/// enough, because other threads tokenize and merge.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(1);

/// The longest pause, so that one stalled write does not suspend the backfill.
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Returns the pause after background work that indexed `bytes` of text.
pub(in crate::search) fn pause_after(took: Duration, bytes: usize) -> Duration {
    let for_text = PAUSE_PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
    PAUSE_MAX.min(for_text.max(took * PAUSE_FACTOR))
}

#[cfg(test)]
mod tests {
    use super::{Duration, PAUSE_MAX, pause_after};

    #[test]
    fn a_pause_grows_with_time_and_text_up_to_a_limit() {
        let took = Duration::from_millis(10);
        assert_eq!(pause_after(took, 0), Duration::from_millis(190));
        assert_eq!(pause_after(took, 500_000), Duration::from_millis(500));
        assert_eq!(pause_after(took, usize::MAX), PAUSE_MAX);
    }
}
