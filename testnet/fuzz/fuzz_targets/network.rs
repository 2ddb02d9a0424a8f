//! IP networks, as in policies and `--trusted-proxy`.
#![no_main]

use protocol_checks::policy;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    policy::check_network(input);
});
