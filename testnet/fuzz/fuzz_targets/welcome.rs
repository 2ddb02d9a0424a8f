//! `invite::decode_answer`: a join response, whether acceptance or rejection, survives a round
//! trip.
#![no_main]

use protocol_base::invite::{WELCOME_PEERS_MAX, decode_answer, encode_answer};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let mut answer = decode_answer(input);
    let again = decode_answer(&encode_answer(&answer));
    if let Ok(welcome) = &mut answer {
        // A real response never contains more.
        welcome.peers.truncate(WELCOME_PEERS_MAX);
    }
    assert_eq!(again, answer);
});
