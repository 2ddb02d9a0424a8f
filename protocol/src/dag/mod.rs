//! UnixFS DAGs: how files and directories become blocks, and which blocks a read needs.
//!
//! Shoal follows the `unixfs-v1-2025` profile (IPIP-0499), so other IPFS tools compute the same
//! root. The caller fetches, verifies and stores the blocks.

mod audit;
#[cfg(test)]
mod audit_test;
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
pub mod symlink;
mod traversal;
mod unixfs;
mod way;

pub use audit::{Audit, AuditError, AuditStep, Audited};
pub use chunker::{Chunker, Splitter};
pub use content::Content;
pub use error::DagError;
pub use file::{Block, FileBuilder, Root};
pub use leaves::{Leaf, LeafStep, Leaves};
pub use reader::{ByteRange, Reader, Wanted};
pub use traversal::{Selection, Traversal, child_blocks};
pub use way::Ways;
