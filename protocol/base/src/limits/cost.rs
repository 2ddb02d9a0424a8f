//! Bounds on the work of one Raft command, from feature level 4, and of one page of a listing.
//!
//! A *cost* is a count that depends only on stored data, so all peers agree on it. Its unit is the
//! work of rewriting one byte of a row. Changing a command's bound needs a new feature level.

/// Cost of the versions that one command moves or discards, or of the rules that it checks.
pub const COMMAND_COST_MAX: usize = 8 << 20;

/// Cost of the lookups and small rows that a command needs for each version that it moves or discards, whatever the
/// version's size.
pub const VERSION_COST: usize = 4 << 10;

/// Cost of each byte of a version's name, which is part of several keys and rows.
pub const NAME_BYTE_COST: usize = 8;

/// Rows removed per purge. It replaces [`super::PURGE_STEP`], because a version can have 40 KiB.
pub const PURGE_ROWS_MAX: usize = 128;

/// Multipart uploads aborted per command when their bucket is removed.
pub const REMOVED_UPLOADS_STEP: usize = 32;

/// Share links removed per command when their bucket is removed.
pub const REMOVED_SHARES_STEP: usize = 256;

/// Administrators and tokens that one command examines to find a token that does not expire.
pub const ADMIN_SEARCH_ROWS_MAX: usize = 4096;

/// Buckets that one command examines to name examples in a refusal.
pub const EXAMPLE_SEARCH_ROWS_MAX: usize = 1000;

/// Cost of the permission checks in one read of the metadata. Reads share a few threads.
pub const PAGE_COST_MAX: usize = 16 << 20;
