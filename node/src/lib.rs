//! The services and subsystems of the Shoal daemon, `shoald`.
//!
//! [`api`] calls the subsystems ([`objects`], [`repair`], [`search`], [`federation`]), which use
//! services such as [`store`], [`meta`] and [`peers`]. Policy lives in the `protocol` crate.
//!
//! This crate is a facade over internal crates. Every item that it exports stays compatible, so it
//! exports a new one only when an outside program needs it.
//!
//! The example `examples/store_and_read.rs` starts a [`Node`], stores a file and reads it back. Run
//! it with `cargo run -p node --example store_and_read`.

mod exports;
mod released;

pub use exports::api::*;
pub use exports::drivers::*;
pub use exports::peer::*;
pub use exports::runtime::*;
pub use exports::services::*;
#[doc(hidden)]
pub use node_peer::cluster::{StartMode as Entry, has_cluster as is_settled};
pub use node_peer::{
    CatalogQuota, Federation, Founding, HealSettings, MetaProbe, Node, NodeSettings, Planted, Root,
    StartMode, StartOptions, UploadOptions, Uploaded, WorkSettings, has_cluster,
    lock_out_released_build, read_peer_key,
};
