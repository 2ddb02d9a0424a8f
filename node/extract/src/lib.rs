//! Extracts the text of documents and makes thumbnails, in a sandboxed child process.

mod child;
pub mod formats;
pub mod images;
mod parent;

pub use child::files::has_landlock;
pub use child::run_if_child;
pub use parent::{Sandbox, SandboxOptions};
