//! Reads the containers and metadata of photos and videos, for their dates and their thumbnails.
//! The parsers only follow offsets: they neither decompress nor recurse.

mod boxes;
mod detect;
pub mod exif;
pub mod heif;
mod images;
mod movie;
mod name;
mod probe;
#[cfg(test)]
mod probe_test;
mod view;

use protocol_federation::media::Taken;

pub use boxes::{BoxHeader, HEADER_BYTES_MAX};
pub use detect::{MediaFormat, SNIFF_BYTES, sniff};
pub use images::{WebpChunks, remove_png_exif, webp_chunks};
pub use name::date_in_name;
pub use probe::{DateProbe, PROBE_READ_BYTES, PROBE_READS_MAX, ProbeStep};
