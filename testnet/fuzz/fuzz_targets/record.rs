//! `record::StoredHeader::decode`: an accepted header re-encodes to the same bytes.
//! `compression::decompress`: a block has the declared length.
#![no_main]

use protocol_base::record::{RECORD_HEADER_BYTES, RECORD_MAGIC, StoredHeader, checksum};

/// The bytes between the magic number and the checksum.
const FIELD_BYTES: usize = RECORD_HEADER_BYTES - RECORD_MAGIC.len() - size_of::<u64>();

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // The fuzzer cannot guess a checksum, so the input is also tried as the fields of a header.
    let mut sealed = [&RECORD_MAGIC, input].concat();
    sealed.resize(RECORD_MAGIC.len() + FIELD_BYTES, 0);
    sealed.extend(checksum(&sealed).to_be_bytes());
    // An encrypted record's first checksum covers the seal that follows the header.
    let seal = [7; 32];
    let mut encrypted = sealed[..RECORD_MAGIC.len() + FIELD_BYTES - size_of::<u64>()].to_vec();
    encrypted.extend(checksum(&seal).to_be_bytes());
    encrypted.extend(checksum(&encrypted).to_be_bytes());
    encrypted.extend(seal);
    if let Some((length, frame)) = input.split_first_chunk() {
        let length = u16::from_le_bytes(*length);
        let block = protocol_base::compression::decompress(frame, length.into());
        assert!(block.is_none_or(|block| block.len() == usize::from(length)));
    }
    for bytes in [input, &sealed, &encrypted] {
        if let Ok(header) = StoredHeader::decode(bytes) {
            assert_eq!(bytes[..header.header_bytes()], header.encode());
        }
    }
});
