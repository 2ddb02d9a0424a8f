//! The `aws-chunked` framing of an S3 body.
#![no_main]

#[allow(dead_code, reason = "other targets use the rest")]
#[path = "../../../protocol/tests/decoders/s3_request.rs"]
mod s3_request;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_chunks(input);
});
