//! Decodes the stored form of a document's text, and the messages that carry it.
#![no_main]

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_base::record::checksum;
use protocol_federation::text::{StoredText, TextCall, TextHeader, TextReply};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(call) = TextCall::decode(input) {
        assert_eq!(TextCall::decode(&call.encode().expect("it was within the bound")), Ok(call));
    }
    if let Ok(reply) = TextReply::decode(input) {
        assert_eq!(TextReply::decode(&reply.encode().expect("it was within the bound")), Ok(reply));
    }
    drop(TextHeader::decode(input));
    // The fuzzer could not find the checksum by itself.
    let record = [input, &checksum(input).to_le_bytes()[..]].concat();
    if let Ok(extraction) = StoredText::decode(record.into()).and_then(|text| text.unpack()) {
        assert!(extraction.outcome.map_or(0, |text| text.body.len()) <= TEXT_BYTES_MAX);
    }
});
