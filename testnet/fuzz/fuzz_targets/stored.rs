//! The scrub position, catalog registry rows and command results.
#![no_main]

use protocol_checks::values;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_stored(input);
});
