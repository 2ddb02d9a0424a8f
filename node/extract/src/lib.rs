//! Extracts the text of documents in a sandboxed child process.
//!
//! This crate is internal; programs depend on `node`.
