//! `backup::BackupDecoder`: the result does not depend on how the input is split.
#![no_main]

use protocol_metadata::backup::{BackupDecoder, BackupError, BackupHeader, MAGIC};
use protocol_base::record::{checksum};

fn read(file: &[u8], chunk_bytes: usize) -> Result<BackupHeader, BackupError> {
    let mut decoder = BackupDecoder::default();
    file.chunks(chunk_bytes).try_for_each(|chunk| decoder.push(chunk).map(drop))?;
    decoder.finish()
}

/// Frames the pieces between 0xfe bytes, because the fuzzer cannot guess a checksum.
fn sealed(input: &[u8]) -> Vec<u8> {
    let (mut file, mut sum) = (MAGIC.to_vec(), 0_u64);
    for payload in input.split(|byte| *byte == 0xfe) {
        sum = checksum(&[sum.to_be_bytes(), checksum(payload).to_be_bytes()].concat());
        file.extend([&(payload.len() as u32).to_be_bytes(), payload, &sum.to_be_bytes()].concat());
    }
    file
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    for file in [input, &[MAGIC, input].concat(), &sealed(input)] {
        assert_eq!(read(file, 3), read(file, usize::MAX));
    }
});
