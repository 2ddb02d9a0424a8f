//! The catalogs that clusters exchange, and search queries.
//!
//! This crate is internal; programs depend on `protocol`.

pub mod catalog;
pub mod search;
