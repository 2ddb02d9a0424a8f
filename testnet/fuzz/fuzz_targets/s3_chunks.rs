//! The `aws-chunked` framing of an S3 body.
#![no_main]

use protocol_checks::s3_request;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_chunks(input);
});
