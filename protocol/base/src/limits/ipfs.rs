//! Limits for CAR files and the IPFS gateway.

/// Largest CAR header, enough for about 1,500 roots.
pub const CAR_HEADER_BYTES_MAX: usize = 64 << 10;

/// Distinct blocks in an imported CAR. The client keeps about 100 bytes for each.
pub const CAR_BLOCKS_MAX: u32 = 1 << 22;

/// Links in an imported CAR, at 4 bytes each.
pub const CAR_LINKS_MAX: u32 = 1 << 24;

/// Blocks that a traversal fetches ahead of its position.
pub const TRAVERSAL_AHEAD_BLOCKS: usize = 8;

/// Bytes of blocks that a traversal keeps for later while it descends into an earlier sibling.
pub const TRAVERSAL_PARKED_BYTES_MAX: usize = 8 << 20;

/// Blocks that a traversal remembers in order to omit duplicates (about 14 MiB).
pub const TRAVERSAL_SEEN_MAX: usize = 1 << 18;

/// Recently served links that the gateway remembers with their roots (about 10 MiB).
pub const GATEWAY_LINKS_MAX: usize = 1 << 16;

/// Inner blocks of public content that the gateway indexes (about 28 MiB).
pub const GATEWAY_INDEX_BLOCKS_MAX: usize = 1 << 18;

/// Public roots that the gateway lists when it refreshes its index.
pub const GATEWAY_INDEX_ROOTS_MAX: usize = 1 << 16;
