//! `log_end::log_end`: the part before any corruption is itself a valid log.
#![no_main]

use protocol::log_end::{LogEnd, WalPosition, log_end, log_end_after_sync, valid_length};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let LogEnd::Damaged { offset, records } = log_end(input) {
        assert!(records > 0);
        assert_eq!(log_end(&input[..offset]), LogEnd::Torn);
    }
    for synced in [0, input.len() / 2, usize::MAX] {
        if let LogEnd::Damaged { offset, .. } = log_end_after_sync(input, synced) {
            assert_eq!(offset, valid_length(input));
        }
    }
    if let Some(position) = WalPosition::decode(input) {
        assert_eq!(position.encode(), input);
    }
});
