//! Browser uploads: the input is tried as a form, and as the rest of a part.
#![no_main]

use protocol_checks::s3_request;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_form(input);
    s3_request::check_form(&[&b"--b\r\ncontent-disposition: form-data; name="[..], input].concat());
});
