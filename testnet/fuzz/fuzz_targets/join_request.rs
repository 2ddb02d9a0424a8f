//! Join requests, which any host can send: an accepted one survives a round trip.
#![no_main]

use protocol_base::invite::JoinRequest;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok((request, options)) = JoinRequest::decode_with_options(input) {
        assert_eq!(JoinRequest::decode(&request.encode()), Ok(request.clone()));
        let again = JoinRequest::decode_with_options(&request.encode_with(options));
        assert_eq!(again, Ok((request, options)));
    }
});
