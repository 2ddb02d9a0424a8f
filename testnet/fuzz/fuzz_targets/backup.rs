//! `backup::BackupDecoder`: the result does not depend on how the input is split.
#![no_main]

use protocol::backup::{BackupDecoder, BackupError, BackupHeader, MAGIC};

fn read(file: &[u8], chunk_bytes: usize) -> Result<BackupHeader, BackupError> {
    let mut decoder = BackupDecoder::default();
    file.chunks(chunk_bytes).try_for_each(|chunk| decoder.push(chunk).map(drop))?;
    decoder.finish()
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    for file in [input, &[MAGIC, input].concat()] {
        assert_eq!(read(file, 3), read(file, usize::MAX));
    }
});
