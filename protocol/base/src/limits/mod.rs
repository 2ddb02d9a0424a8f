//! Limits that peers must agree on or that bound a peer's resources, grouped by subsystem.
//!
//! Each constant gives its unit and the reason for its value. Compile-time assertions tie related
//! constants together. Values that an operator can change appear here only as defaults.

mod accounts;
mod content;
pub mod cost;
mod disk;
mod erasure;
mod federation;
mod files;
mod ipfs;
mod metadata;
mod placement;
mod raft;
mod repair;
mod s3;
mod search;
mod share;
mod store;
mod text;
mod transfer;
mod wire;
mod work;

pub use accounts::*;
pub use content::*;
pub use disk::*;
pub use erasure::*;
pub use federation::*;
pub use files::*;
pub use ipfs::*;
pub use metadata::*;
pub use placement::*;
pub use raft::*;
pub use repair::*;
pub use s3::*;
pub use search::*;
pub use share::*;
pub use store::*;
pub use text::*;
pub use transfer::*;
pub use wire::*;
pub use work::*;
