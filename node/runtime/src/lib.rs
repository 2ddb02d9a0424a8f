//! The traits through which a peer reaches its machine, and the RPC layer and block cache.

pub mod cache;
pub mod env;
pub mod rpc;
