//! The scrub position, catalog registry rows, command results and the ledger of alerts.
#![no_main]

use protocol_checks::values;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    values::check_stored(input);
    values::check_alert_ledger(input);
});
