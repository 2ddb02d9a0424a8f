//! `record::RecordHeader::decode`: an accepted header re-encodes to the same bytes.
#![no_main]

use protocol::record::{RECORD_HEADER_BYTES, RECORD_MAGIC, RecordHeader, checksum};

/// The bytes between the magic number and the checksum.
const FIELD_BYTES: usize = RECORD_HEADER_BYTES - RECORD_MAGIC.len() - size_of::<u64>();

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // The fuzzer cannot guess a checksum, so the input is also tried as the fields of a header.
    let mut sealed = [&RECORD_MAGIC, input].concat();
    sealed.resize(RECORD_MAGIC.len() + FIELD_BYTES, 0);
    sealed.extend(checksum(&sealed).to_be_bytes());
    for bytes in [input, &sealed] {
        if let Ok(header) = RecordHeader::decode(bytes) {
            assert_eq!(bytes[..RECORD_HEADER_BYTES], header.encode());
        }
    }
});
