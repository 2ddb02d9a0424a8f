//! EXIF data and WebP chunks: any input gives a valid orientation, and sizes within their fields.
#![no_main]

#[path = "../../../node/peer/src/objects/thumbnails/headers.rs"]
mod headers;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    assert!((1..=8).contains(&headers::orientation(input)));
    let chunks = headers::webp_chunks(input);
    assert!(chunks.lossless_bytes <= input.len());
    assert!(chunks.lossy_size.0.max(chunks.lossy_size.1) < 1 << 14);
});
