//! UnixFS DAGs: how files and directories become blocks, and which blocks a read needs.
//!
//! Shoal follows the `unixfs-v1-2025` profile (IPIP-0499), so other IPFS tools compute the same
//! root. The caller fetches, verifies and stores the blocks.

mod audit;
#[cfg(test)]
mod audit_test;
mod block_paths;
mod chunker;
mod content;
pub mod directory;
#[cfg(test)]
mod directory_test;
mod error;
mod file;
mod file_node;
mod hamt;
mod leaves;
pub mod pb;
mod reader;
#[cfg(test)]
mod reader_test;
mod roots;
pub mod symlink;
mod traversal;
mod unixfs;

pub use audit::{Audit, AuditError, AuditResult, AuditStep};
pub use block_paths::BlockPaths;
pub use chunker::{Chunker, Splitter};
pub use content::Content;
pub use error::DagError;
pub use file::{Block, FileBuilder, Root};
pub use leaves::{Leaf, LeafStep, Leaves};
pub use reader::{BlockRequest, ByteRange, Reader};
pub use roots::ContentRoots;
pub use traversal::{Selection, Traversal, child_blocks};
