//! Finds and reads the records of a file without an index. Segments and the rescue copy's small blocks
//! have the same format.

use std::io;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use protocol_base::compression::decompress;
use protocol_base::record::{RECORD_MAGIC, SEALED_HEADER_BYTES, StoredHeader};
use protocol_base::sealing::Cipher;

/// Bytes searched for a header at a time. A bad sector hides about this much.
const SEARCH_BYTES: usize = 4 << 10;

/// A record whose header is valid. Its payload has not been read.
#[derive(Clone, Copy, Debug)]
pub struct FoundRecord {
    pub offset: u64,
    pub header: StoredHeader,
}

impl FoundRecord {
    /// Returns the block or fragment, or `None` unless it matches its CID. An encrypted record is
    /// tried with each of `ciphers`.
    pub fn read(&self, file: &impl FileExt, ciphers: &[Cipher]) -> io::Result<Option<Bytes>> {
        let header = &self.header;
        let mut stored = vec![0; header.record.payload_bytes as usize];
        file.read_exact_at(&mut stored, self.offset + header.header_bytes() as u64)?;
        let stored = Bytes::from(stored);
        let payload = match header.seal {
            Some(_) => ciphers.iter().find_map(|it| it.open_record(header, stored.clone())),
            None => Some(stored),
        };
        let block = match header.original_bytes {
            Some(bytes) => payload.and_then(|payload| decompress(&payload, bytes)),
            None => payload,
        };
        Ok(block.filter(|block| header.record.cid.matches(block)))
    }
}

/// Iterates over the records of a file in order. It continues after damage and after a read error.
/// Cost: one small read for each record, and at most one search of each byte.
#[derive(Debug)]
pub struct RecordScan<'a, F> {
    file: &'a F,
    length: u64,
    /// Where the last record ends, unless a search is in progress.
    expected: Option<u64>,
    /// Just after the start of the last record, which may be torn and then overlaps its successors.
    search_from: u64,
}

impl<'a, F: FileExt> RecordScan<'a, F> {
    pub const fn new(file: &'a F, length: u64) -> Self {
        Self { file, length, expected: Some(0), search_from: 0 }
    }

    /// Returns the first record that starts within `span` bytes from `from`.
    fn find(&mut self, from: u64, span: usize) -> io::Result<Option<FoundRecord>> {
        let remaining_bytes = usize::try_from(self.length - from).unwrap_or(usize::MAX);
        let mut window = vec![0; remaining_bytes.min(span + SEALED_HEADER_BYTES - 1)];
        self.file.read_exact_at(&mut window, from)?;
        for start in
            (0..span.min(remaining_bytes)).filter(|at| window[*at..].starts_with(&RECORD_MAGIC))
        {
            let offset = from + start as u64;
            if let Ok(header) = StoredHeader::decode(&window[start..])
                && offset + header.record_bytes() <= self.length
            {
                self.expected = Some(offset + header.record_bytes());
                self.search_from = offset + 1;
                return Ok(Some(FoundRecord { offset, header }));
            }
        }
        Ok(None)
    }
}

impl<F: FileExt> Iterator for RecordScan<'_, F> {
    type Item = io::Result<FoundRecord>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.expected == Some(self.length) {
            return None;
        }
        let mut found = self.expected.take().and_then(|offset| self.find(offset, 1).transpose());
        while found.is_none() && self.search_from < self.length {
            let from = self.search_from;
            self.search_from += SEARCH_BYTES as u64;
            found = self.find(from, SEARCH_BYTES).transpose();
        }
        found
    }
}
