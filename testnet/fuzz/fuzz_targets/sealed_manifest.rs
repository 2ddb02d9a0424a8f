//! The part list of an object that has a customer key.
#![no_main]

use protocol_checks::policy;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    policy::check_sealed_manifest(input);
});
