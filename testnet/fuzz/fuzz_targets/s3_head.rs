//! The target, headers and signature of an S3 request.
#![no_main]

use protocol_checks::s3_request;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_head(input);
    s3_request::check_head(&[s3_request::CHUNKED_PUT.as_bytes(), input].concat());
});
