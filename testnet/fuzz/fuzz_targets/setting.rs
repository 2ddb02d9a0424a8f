//! Sizes, presets, addresses and CIDs in flags and URLs.
#![no_main]

use protocol_checks::values;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_setting(input);
});
