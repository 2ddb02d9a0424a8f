//! The subsystems of a peer: [`objects`], [`repair`], [`cluster`], [`texts`], [`search`] and
//! [`federation`]. They combine the services of [`node_services`], and [`start`] starts them.

pub mod cluster;
pub mod federation;
mod follow;
pub mod node;
pub mod objects;
pub mod repair;
pub mod search;
pub mod serve;
pub mod texts;

pub use cluster::{Founding, StartMode, has_cluster, read_peer_key};
pub use node::{CatalogQuota, Federation, Node, NodeSettings, start};
pub use objects::{Root, UploadOptions, Uploaded};
pub use repair::{HealSettings, WorkSettings};
