//! The services and subsystems of the Shoal daemon, `shoald`.
//!
//! This crate is the public face of the internal crates `node-api` and `node-peer`. [`api`] calls
//! the subsystems ([`objects`], [`repair`], [`search`], [`federation`]), which use services such as
//! [`store`], [`meta`] and [`peers`]. Policy lives in the `protocol` crate.

pub use node_api::config;
pub use node_peer::{
    CatalogQuota, Entry, Federation, Founding, HealSettings, MetaProbe, Node, NodeSettings,
    Planted, Root, StartMode, StartOptions, UploadOptions, Uploaded, WorkSettings, cache, disk,
    env, federation, flows, foreground, has_cluster, index, is_settled, lock_out_released_build,
    memory, meta, net, node, objects, peer_key, peers, read_peer_key, repair, rpc, search, serve,
    sessions, store, work,
};

/// The HTTP interfaces for clients.
pub mod api {
    pub use node_api::{http, token};
}

/// Compatibility path of [`api::token`].
pub mod access {
    pub use node_api::token::{hash_of, new_token, text_of};
}
