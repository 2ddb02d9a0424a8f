//! The XML bodies, URLs and headers of WebDAV requests, and stored properties and lock holders.
#![no_main]

use protocol_checks::dav;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    dav::check_body(input);
    dav::check_header(input);
    // Random bytes are rarely XML, so also splice them into each valid request.
    let Some((at, rest)) = input.split_first() else { return };
    for valid in dav::bodies().into_iter().chain(dav::headers()) {
        let (start, end) = valid.split_at(usize::from(*at) % valid.len());
        let spliced = [start, rest, end].concat();
        dav::check_body(&spliced);
        dav::check_header(&spliced);
    }
});
