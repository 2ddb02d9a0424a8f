//! The integration tests, in one binary because each binary takes long to link.
//!
//! Tests that start a simulated daemon belong here. As unit tests they would compile it a second time.
#![cfg(test)]

#[cfg(feature = "fault-tests")]
mod background;
#[cfg(feature = "fault-tests")]
mod cluster;
mod commands;
#[cfg(feature = "fault-tests")]
mod consensus;

/// Returns the first third of `count` seeds, or all of them with `SHOAL_FULL=1`.
#[cfg(feature = "fault-tests")]
fn seeds(count: u64) -> std::ops::RangeInclusive<u64> {
    let is_full = std::env::var_os("SHOAL_FULL").is_some_and(|value| value == "1");
    1..=if is_full { count } else { count.div_ceil(3) }
}
