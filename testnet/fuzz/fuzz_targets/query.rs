//! Search queries, which other clusters can send.
#![no_main]

use protocol_checks::values;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_query(input);
});
