//! Decoders that turn the bytes of an image into a thumbnail. They use no files, processes or threads.
//!
//! The daemon runs them itself only if [`working_bytes`] can bound their memory. Other files belong
//! in the sandbox.

mod colour;
mod decode;
#[cfg(test)]
mod decode_test;
mod first_scans;
mod picture;
mod tiff_file;

use std::panic::{AssertUnwindSafe, catch_unwind};

pub(crate) use colour::ColourSpace;
pub(crate) use decode::{exposure, grey, render_within};
pub use decode::{render, working_bytes};
pub use first_scans::BlockAverages;
pub use node_parsers::media::{MediaFormat, SNIFF_BYTES, sniff};

/// Runs `work`, and turns a panic in a codec into an error.
///
/// # Errors
/// `work` failed or panicked.
pub fn isolated<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err("the decoder failed on this image".to_owned()))
}
