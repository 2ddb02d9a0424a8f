//! The traits through which a peer reaches its machine, and the RPC layer and block cache.
//!
//! This crate is internal; programs depend on `node`.

pub mod cache;
mod compat;
pub mod env;
pub mod rpc;
