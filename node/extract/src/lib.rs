//! Extracts the text of documents and makes thumbnails, in a sandboxed child process.
//!
//! This crate is internal; programs depend on `node`.

mod child;
pub mod formats;
pub mod images;
mod parent;

pub use child::files::has_landlock;
pub use child::run_if_child;
pub use parent::{Sandbox, SandboxOptions};
