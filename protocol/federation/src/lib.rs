//! The catalogs that clusters exchange, search queries, and the text of documents.
//!
//! This crate is internal; programs depend on `protocol`.

pub mod catalog;
pub mod search;
pub mod text;
