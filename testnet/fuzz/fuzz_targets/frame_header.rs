//! `FrameHeader::decode`: an accepted header re-encodes to the same bytes.
#![no_main]

use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_header(input);
});
