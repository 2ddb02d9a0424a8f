//! Limits of share links.
//!
//! A *drop box* is a share link that accepts uploads.

/// Share links of one user. Removing the user removes them all in one command.
pub const USER_SHARES_MAX: u64 = 1_000;

/// Share links into one bucket. Removing the bucket removes them all in one command.
pub const BUCKET_SHARES_MAX: u64 = 10_000;

/// The longest finite lifetime of a link, in milliseconds: 3,650 days.
pub const SHARE_TTL_MS_MAX: u64 = 3_650 * 86_400_000;

/// How long an expired link stays listed, so that its creator can see why it stopped working.
pub const SHARE_MEMORY_MS: u64 = 86_400_000;

/// Expired links that one purge removes.
pub const SHARE_PURGE_STEP: usize = 256;

/// The bytes that a drop box accepts unless its creator chooses a limit.
pub const DROP_BYTES_DEFAULT: u64 = 1 << 30;

/// The files that a drop box accepts unless its creator chooses a limit.
pub const DROP_FILES_DEFAULT: u64 = 1_000;

/// The highest file limit of a drop box. Empty files cost metadata although they use no bytes.
pub const DROP_FILES_MAX: u64 = 100_000;

/// The longest name of a dropped file, in bytes. With a number such as ` (2)` of up to 20 digits, it
/// stays within the 255 bytes that file systems allow.
pub const DROP_NAME_BYTES_MAX: usize = 230;

/// The longest prefix of a drop box, in bytes. It leaves room for any name.
pub const DROP_PREFIX_BYTES_MAX: usize = super::KEY_BYTES_MAX - 255;
