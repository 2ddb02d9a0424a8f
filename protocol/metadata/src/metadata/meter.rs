//! Counts the work that a [`super::Source`] cannot observe, for tests and benchmarks. No decision
//! depends on these counts, so they may differ between builds.

use std::cell::Cell;

thread_local! {
    static DECODED_BYTES: Cell<usize> = const { Cell::new(0) };
    static PATTERN_STEPS: Cell<usize> = const { Cell::new(0) };
}

/// Returns the bytes of rows that this thread has decoded in full since the last call.
pub fn take_decoded_bytes() -> usize {
    DECODED_BYTES.take()
}

/// Returns the steps that this thread has spent on the patterns of policies since the last call. A
/// step compares one piece, indexes one byte or updates 64 positions.
pub fn take_pattern_steps() -> usize {
    PATTERN_STEPS.take()
}

pub(super) fn add_decoded_bytes(bytes: usize) {
    DECODED_BYTES.set(DECODED_BYTES.get().saturating_add(bytes));
}

pub(super) fn add_pattern_steps(steps: usize) {
    PATTERN_STEPS.set(PATTERN_STEPS.get().saturating_add(steps));
}
