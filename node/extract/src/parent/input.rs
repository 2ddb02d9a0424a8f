//! The file that a parser reads, as a stream of bounded size.

use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use protocol_base::limits::EXTRACT_FILE_BYTES_MAX;
use protocol_base::{Fault, Kind};
use protocol_federation::text::SkipReason;
use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};

use super::Failure;
use super::memory::{Charge, Memory};
use crate::formats::{self, Format, SNIFF_BYTES};

/// The longest wait for the next chunk of a file.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The size of the chunks that are read from a [`Spool`]: the capacity of a pipe.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

pub(super) struct Input<'a> {
    /// Bytes that come before `rest`.
    head: Vec<u8>,
    rest: BoxStream<'a, Result<Bytes, Fault>>,
    returned_bytes: u64,
    bytes_max: u64,
}

impl<'a> Input<'a> {
    pub(super) fn new(content: BoxStream<'a, Result<Bytes, Fault>>) -> Self {
        Self::with_limit(content, EXTRACT_FILE_BYTES_MAX)
    }

    pub(super) fn with_limit(content: BoxStream<'a, Result<Bytes, Fault>>, bytes_max: u64) -> Self {
        Self { head: Vec::new(), rest: content.fuse().boxed(), returned_bytes: 0, bytes_max }
    }

    pub(super) fn from_bytes(head: Vec<u8>) -> Self {
        Self { head, ..Self::new(stream::empty().boxed()) }
    }

    pub(super) fn from_slice(bytes: &'a [u8]) -> Self {
        Self::new(
            stream::iter(bytes.chunks(CHUNK_BYTES).map(Bytes::copy_from_slice).map(Ok)).boxed(),
        )
    }

    /// Identifies the format without consuming any bytes.
    pub(super) async fn sniff(&mut self) -> Result<Option<Format>, Fault> {
        while self.head.len() < SNIFF_BYTES {
            let Some(chunk) = self.read().await? else { break };
            self.head.extend_from_slice(&chunk);
        }
        Ok(formats::sniff(&self.head[..self.head.len().min(SNIFF_BYTES)]))
    }

    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        let chunk = if self.head.is_empty() {
            self.read().await.map_err(Failure::Retry)?
        } else {
            Some(Bytes::from(std::mem::take(&mut self.head)))
        };
        self.returned_bytes += chunk.as_ref().map_or(0, Bytes::len) as u64;
        if self.returned_bytes > self.bytes_max {
            return Err(Failure::Skip(SkipReason::TooLarge));
        }
        Ok(chunk)
    }

    pub(super) async fn into_bytes(mut self) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.next_chunk().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    async fn read(&mut self) -> Result<Option<Bytes>, Fault> {
        let chunk = tokio::time::timeout(READ_TIMEOUT, self.rest.next()).await;
        chunk.map_err(|_| Fault::new(Kind::Unavailable, "reading the file timed out"))?.transpose()
    }
}

/// A file that several parsers read in turn, or in which one seeks. It is an anonymous memory file,
/// because a temporary file would put the document on disk unencrypted.
pub(super) struct Spool {
    file: File,
    charge: Charge,
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.charge.add(written as u64);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Spool {
    pub(super) fn new(memory: &Memory) -> io::Result<Self> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        Ok(Self { file: File::from(memfd_create("document", flags)?), charge: memory.charge() })
    }

    pub(super) async fn fill(input: Input<'_>, memory: &Memory) -> Result<Self, Failure> {
        let mut spool = Self::new(memory)?;
        spool.append(input).await?;
        Ok(spool)
    }

    pub(super) async fn append(&mut self, mut input: Input<'_>) -> Result<(), Failure> {
        while let Some(chunk) = input.next_chunk().await? {
            self.write_all(&chunk)?;
        }
        Ok(())
    }

    pub(super) fn overwrite(&self, offset: u64, bytes: &[u8]) -> Result<(), Failure> {
        Ok(self.file.write_all_at(bytes, offset)?)
    }

    /// Makes the file immutable, and returns it for a child process. A child that could extend the
    /// file would escape its memory limit.
    pub(super) fn sealed(&self) -> io::Result<File> {
        fcntl_add_seals(&self.file, SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK)?;
        self.file.try_clone()
    }

    /// Reads up to `length` bytes at `offset`.
    pub(super) fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let read = self.file.read_at(&mut bytes, offset)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    pub(super) fn input(&self) -> Input<'_> {
        self.range(0..u64::MAX)
    }

    /// Streams as much of `range` as the file has.
    pub(super) fn range(&self, mut range: Range<u64>) -> Input<'_> {
        let mut read = move || -> Result<Option<Bytes>, Fault> {
            let left = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
            let chunk = self.read(range.start, left.min(CHUNK_BYTES)).map_err(|error| {
                Fault::new(Kind::Internal, format!("cannot read the file from memory: {error}"))
            })?;
            range.start += chunk.len() as u64;
            Ok((!chunk.is_empty()).then(|| chunk.into()))
        };
        Input::new(stream::iter(std::iter::from_fn(move || read().transpose())).boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn length(mut input: Input<'_>) -> Result<usize, Failure> {
        let mut length = 0;
        while let Some(chunk) = input.next_chunk().await? {
            length += chunk.len();
        }
        Ok(length)
    }

    #[tokio::test]
    async fn sniffing_and_spooling_lose_no_bytes() {
        let chunks = ["%P".to_owned(), "DF-1.4\n".to_owned(), "x".repeat(200_000)];
        let mut input = Input::new(stream::iter(chunks.map(|it| Ok(Bytes::from(it)))).boxed());
        assert_eq!(input.sniff().await, Ok(Some(Format::Pdf)));
        let spool = Spool::fill(input, &Memory::new(0)).await.unwrap();
        assert_eq!(length(spool.input()).await, Ok(200_009));
        assert_eq!(length(spool.input()).await, Ok(200_009));
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_file_is_skipped_but_a_failed_or_stalled_read_is_retried() {
        let endless = stream::repeat(Ok(Bytes::from(vec![0; 1 << 20]))).boxed();
        assert_eq!(length(Input::new(endless)).await, Err(Failure::Skip(SkipReason::TooLarge)));
        let failed = stream::iter([Err(Fault::new(Kind::Corrupt, "bad block"))]).boxed();
        for content in [failed, stream::pending().boxed()] {
            assert!(matches!(length(Input::new(content)).await, Err(Failure::Retry(_))));
        }
    }
}
