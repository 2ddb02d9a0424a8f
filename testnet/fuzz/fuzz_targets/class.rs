//! The text form of a storage class.
#![no_main]

use protocol_checks::erasure;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    erasure::check_class(input);
});
