//! The services and subsystems of a Shoal peer. This crate is internal; programs depend on `node`.
//!
//! The subsystems ([`objects`], [`repair`], [`cluster`], [`search`], [`federation`]) use services
//! such as [`store`], [`meta`] and [`peers`]. They reach the clock, network and disk through
//! [`mod@env`], which the simulator replaces. Policy lives in the `protocol` crate.

pub mod cache;
pub mod cluster;
mod compat;
pub mod disk;
pub mod env;
pub mod federation;
pub mod index;
pub mod meta;
pub mod net;
pub mod node;
pub mod objects;
pub mod peers;
pub mod repair;
pub mod rpc;
pub mod search;
pub mod serve;
pub mod sessions;
pub mod store;
pub mod work;

pub use cluster::{Founding, StartMode, has_cluster, read_peer_key};
pub use compat::flows;
pub use compat::names::root::*;
pub use compat::paths::{foreground, memory, peer_key};
pub use meta::membership_record::lock_out_released_build;
pub use node::{CatalogQuota, Federation, MetaProbe, Node, NodeSettings, Planted, StartOptions};
pub use objects::{Root, UploadOptions, Uploaded};
pub use repair::{HealSettings, WorkSettings};
