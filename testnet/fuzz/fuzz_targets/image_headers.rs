//! EXIF data, WebP chunks and HEIF boxes: any input gives a valid orientation, and sizes within their fields.
#![no_main]

use node_extract::images::{boxes, headers};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    assert!((1..=8).contains(&headers::orientation(input)));
    let chunks = headers::webp_chunks(input);
    assert!(chunks.lossless_bytes <= input.len());
    assert!(chunks.lossy_size.0.max(chunks.lossy_size.1) < 1 << 14);
    headers::is_adobe_rgb(input);
    node_extract::images::sniff(input).ok();

    let header = boxes::BoxHeader::parse(input, boxes::HEADER_BYTES_MAX);
    assert!(header.is_none_or(|header| (8..=boxes::HEADER_BYTES_MAX).contains(&header.size)));
    let mut edited = input.to_vec();
    boxes::hide_shared_references(&mut edited);
    assert_eq!(boxes::heif_colour(&edited), boxes::heif_colour(input));
});
