//! The policy of a browser upload: the input is tried as a policy, and as its conditions.
#![no_main]

use protocol_checks::s3_request;

const START: &[u8] = br#"{"expiration":"2030-01-01T00:00:00Z","conditions":[{"bucket":"box"},"#;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    s3_request::check_policy(input);
    s3_request::check_policy(&[START, input, b"]}"].concat());
});
