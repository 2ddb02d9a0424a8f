//! Limits of erasure coding.

/// Coded classes that a cluster uses at once. Each has its own anti-entropy rounds and inventory
/// summary.
pub const CODINGS_MAX: usize = 4;

/// The smallest fragment worth storing. A block is coded only if it yields `k` fragments of this size.
pub const FRAGMENT_BYTES_MIN: u64 = 64 << 10;

/// Content below this size has no block that any class would code.
pub const CODED_BYTES_MIN: u64 = 2 * FRAGMENT_BYTES_MIN;

/// Object versions that one step of a class scan visits.
pub const CLASS_SCAN_STEP: usize = 512;

/// Uploads in one `protocol_metadata::metadata::ClassOp::Mix`.
pub const MIXED_UPLOADS_MAX: usize = 256;
