//! Recognises photos and videos, and reads the date on which they were taken.

mod boxes;
mod exif;
mod images;
mod kind;
mod probe;
mod taken;
mod view;

pub use kind::MediaKind;
pub use probe::{DateProbe, PROBE_READ_BYTES, PROBE_READS_MAX, ProbeStep};
pub use taken::{Month, Taken, TakenRange};

#[cfg(test)]
mod probe_test;
