//! EXIF data, WebP chunks, HEIF boxes and the first scans of a JPEG: any input gives a valid orientation, and sizes
//! within their fields.
#![no_main]

use node_extract::images::BlockAverages;
use node_parsers::media::{self, exif, heif};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    assert!((1..=8).contains(&exif::orientation(input)));
    let chunks = media::webp_chunks(input);
    assert!(chunks.lossless_bytes <= input.len());
    assert!(chunks.lossy_size.0.max(chunks.lossy_size.1) < 1 << 14);
    exif::is_adobe_rgb(input);
    media::sniff(input).ok();
    if let Some(image) = BlockAverages::read(input) {
        image.row((image.size.1 - 1) / 8, &mut Vec::new());
    }
    media::remove_png_exif(&mut input.to_vec());

    let header = media::BoxHeader::parse(input, media::HEADER_BYTES_MAX);
    assert!(header.is_none_or(|header| (8..=media::HEADER_BYTES_MAX).contains(&header.size)));
    let mut edited = input.to_vec();
    heif::hide_shared_references(&mut edited);
    assert_eq!(heif::colour(&edited), heif::colour(input));
});
