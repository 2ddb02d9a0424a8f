//! Dates and XML character references in S3 requests.
#![no_main]

use protocol_checks::s3_request;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_date(input);
    s3_request::check_references(input);
});
