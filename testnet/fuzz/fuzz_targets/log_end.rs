//! `log_end::log_end`: the part before any corruption is itself a valid log.
#![no_main]

use protocol_base::log_end::{LogEnd, WalPosition, log_end, log_end_after_sync, valid_length};

/// Makes a record of every other piece between 0xfe bytes, because the fuzzer cannot guess a
/// checksum. The pieces in between stay as they are.
fn sealed(input: &[u8]) -> Vec<u8> {
    let mut log = Vec::new();
    for (number, piece) in input.split(|byte| *byte == 0xfe).enumerate() {
        // A piece is the record's type followed by its payload.
        if number % 2 == 0 && !piece.is_empty() {
            let masked = crc32c::crc32c(piece).rotate_right(15).wrapping_add(0xa282_ead8);
            log.extend(masked.to_le_bytes());
            log.extend(((piece.len() - 1) as u16).to_le_bytes());
        }
        log.extend(piece);
    }
    log
}

fn check(input: &[u8]) {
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
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    check(input);
    check(&sealed(input));
});
