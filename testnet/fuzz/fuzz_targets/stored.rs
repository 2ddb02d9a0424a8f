//! The scrub position, catalog registry rows and command results.
#![no_main]

#[allow(dead_code, reason = "other targets use the rest")]
#[path = "../../../protocol/tests/decoders/values.rs"]
mod values;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_stored(input);
});
