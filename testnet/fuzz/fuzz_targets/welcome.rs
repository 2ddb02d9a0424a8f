//! `invite::decode_answer`: a join response, whether acceptance or rejection, survives a round
//! trip.
#![no_main]

use protocol_checks::formats;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_welcome(input);
});
