//! Limits for blocks, DAGs and chunking.

use super::{DOWNLOAD_WINDOW_BYTES, UPLOAD_RECENT_BLOCKS_MAX};

/// Leaf size in the `unixfs-v1-2025` profile (IPIP-0499).
pub const CHUNK_BYTES: u32 = 1 << 20;

/// Largest block: the Bitswap limit, and twice the leaf size.
pub const BLOCK_BYTES_MAX: u32 = 2 << 20;
const _: () = assert!(CHUNK_BYTES <= BLOCK_BYTES_MAX);

/// Links per interior node in the `unixfs-v1-2025` profile (IPIP-0499).
pub const NODE_LINKS_MAX: usize = 1024;

/// Deepest DAG that a reader follows, in levels. Three levels over 1 MiB leaves hold a PiB and a
/// HAMT ends after 8, so a deeper DAG can only be an attempt to exhaust the reader.
pub const DAG_DEPTH_MAX: usize = 32;

/// Links accepted in one file node: eight times the profile's limit, to allow files from other
/// tools. With [`DAG_DEPTH_MAX`], this caps a reader's memory for a hostile DAG at about 30 MiB.
pub const READ_LINKS_MAX: usize = 8 * NODE_LINKS_MAX;

/// Links that a reader tracks ahead of its position. Further nodes are expanded later.
pub const READ_LINKS_AHEAD_MAX: usize = 8 * READ_LINKS_MAX;

/// Longest path from a public root to a block that a remote cluster requests, through nested
/// directories and one file. The server reads each block to verify the next link.
pub const BLOCK_PATH_LENGTH_MAX: usize = 64;
const _: () = assert!(BLOCK_PATH_LENGTH_MAX >= 2 * DAG_DEPTH_MAX);

/// Blocks whose path from the root is cached (about 26 MiB). This covers the interior nodes of a
/// 256 TiB file and the leaves currently being read.
pub const BLOCK_PATHS_MAX: usize = 1 << 18;
const _: () = assert!(BLOCK_PATHS_MAX >= 2 * READ_LINKS_AHEAD_MAX);

/// Prefetch distance for interior nodes, in file bytes. It is twice the largest window, so a node's
/// leaves are known before the window reaches them.
pub const NODE_AHEAD_BYTES: u64 = 4 * DOWNLOAD_WINDOW_BYTES as u64;

/// Interior nodes prefetched concurrently.
pub const NODES_AHEAD_MAX: usize = 4;

/// Most files and directories in a tree that is stored as one DAG.
pub const TREE_ENTRIES_MAX: usize = 200_000;

/// Most levels of directories in such a tree.
pub const TREE_DEPTH_MAX: usize = 256;

/// Largest flat directory block. Larger directories become HAMTs (IPIP-0499).
pub const DIRECTORY_BYTES_MAX: usize = 262_144;

/// Slots per HAMT node in the profile (IPIP-0499).
pub const HAMT_FANOUT: usize = 256;

/// Largest HAMT fan-out accepted when reading, matching other tools.
pub const HAMT_FANOUT_MAX: u64 = 1024;

/// Minimum, average and maximum size of content-defined chunks. None exceeds a fixed chunk, so a
/// window holds at least as many. Changing a value changes all future root CIDs and loses
/// deduplication against earlier uploads. The chunking library requires even numbers.
pub const CDC_BYTES_MIN: usize = 256 << 10;
/// See [`CDC_BYTES_MIN`].
pub const CDC_BYTES_AVERAGE: usize = 512 << 10;
/// See [`CDC_BYTES_MIN`].
pub const CDC_BYTES_MAX: usize = CHUNK_BYTES as usize;
const _: () = assert!(CDC_BYTES_MIN < CDC_BYTES_AVERAGE && CDC_BYTES_AVERAGE < CDC_BYTES_MAX);

/// Interior nodes in a DAG audited when a multipart upload commits, enough for a 1 PiB file. The
/// audit keeps about 100 bytes for each.
pub const AUDIT_NODES_MAX: usize = 1 << 20;

/// Nodes that an audit prefetches to hide network latency.
pub const AUDIT_NODES_AHEAD: usize = 4;

/// Deepest audited DAG. This covers the client's limit of 256 nested directories, a few HAMT levels
/// for each, and the final file.
pub const AUDIT_DEPTH_MAX: usize = 1024;
const _: () = assert!(AUDIT_DEPTH_MAX >= 256 * 3 + DAG_DEPTH_MAX);

/// Total links in the nodes on an audit's current path, at 56 bytes each.
pub const AUDIT_LINKS_MAX: usize = 1 << 19;
const _: () = assert!(AUDIT_LINKS_MAX >= DAG_DEPTH_MAX * READ_LINKS_MAX);

/// Leaf lengths that an audit caches. This covers the blocks that the upload remembers and
/// therefore does not request again.
pub const AUDIT_LEAVES_REMEMBERED: usize = 2 * UPLOAD_RECENT_BLOCKS_MAX;
