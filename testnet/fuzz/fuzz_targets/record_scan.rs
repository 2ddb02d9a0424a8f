//! The scan of a segment without an index: it ends, stays within the file, and advances.
#![no_main]

use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use node_parsers::records;

struct MemoryFile<'a>(&'a [u8]);

impl FileExt for MemoryFile<'_> {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        (&self.0[offset as usize..]).read(buffer)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let (file, mut previous) = (MemoryFile(bytes), None);
    for record in records::RecordScan::new(&file, bytes.len() as u64).map(Result::unwrap) {
        assert!(previous.replace(record.offset) < Some(record.offset));
        record.read(&file, &[]).unwrap();
    }
});
