//! Copies the part of a video that ffmpeg needs for its first frames, however large the file is.

use std::ops::Range;

use node_parsers::media::{BoxHeader, HEADER_BYTES_MAX};
use node_runtime::env::StoredFile;
use protocol_federation::text::SkipReason;

use super::{BOXES_MAX, read_range};
use crate::parent::Failure;
use crate::parent::input::{Input, Spool};
use crate::parent::memory::Memory;

/// The media data that is copied: over a second at 100 Mbit/s.
const MEDIA_BYTES_MAX: u64 = 16 << 20;

/// The most that the index of an MP4 file, and whatever precedes its media data, may take.
const INDEX_BYTES_MAX: u64 = 64 << 20;

pub(super) async fn stream_excerpt(
    file: &dyn StoredFile,
    memory: &Memory,
) -> Result<Spool, Failure> {
    Spool::fill(Input::new(file.read(0..file.size().min(MEDIA_BYTES_MAX))), memory).await
}

/// Returns the start of an MP4 file, followed by its index if that comes later. The index holds
/// offsets from the start of the file, so it stays valid for the frames that are kept.
pub(super) async fn mp4_excerpt(file: &dyn StoredFile, memory: &Memory) -> Result<Spool, Failure> {
    if file.size() <= MEDIA_BYTES_MAX {
        return stream_excerpt(file, memory).await;
    }
    let Mp4Layout { media_start, index } = locate(file).await?;
    let is_index_first = index.start < media_start;
    let appended_bytes = if is_index_first { 0 } else { index.end - index.start };
    if media_start + appended_bytes > INDEX_BYTES_MAX {
        return Err(Failure::Skip(SkipReason::TooLarge));
    }
    let media_end = if is_index_first { file.size() } else { index.start };
    let cut = media_end.min(media_start + MEDIA_BYTES_MAX);
    let mut excerpt = Spool::fill(Input::new(file.read(0..cut)), memory).await?;
    if !is_index_first {
        // A 32-bit size also overrides a 64-bit one, which becomes unused media data.
        let media_bytes = u32::try_from(cut - media_start).expect("at most MEDIA_BYTES_MAX");
        excerpt.overwrite(media_start, &media_bytes.to_be_bytes())?;
        excerpt.append(Input::new(file.read(index))).await?;
    }
    Ok(excerpt)
}

struct Mp4Layout {
    /// The offset of the first `mdat` box.
    media_start: u64,
    /// The `moov` box.
    index: Range<u64>,
}

async fn locate(file: &dyn StoredFile) -> Result<Mp4Layout, Failure> {
    let mut media_start = None;
    let mut index = None;
    let mut offset = 0;
    for _ in 0..BOXES_MAX {
        let bytes = read_range(file, offset..offset + HEADER_BYTES_MAX).await?;
        let Some(header) = BoxHeader::parse(&bytes, file.size() - offset) else { break };
        match &header.kind {
            b"mdat" => media_start = media_start.or(Some(offset)),
            b"moov" => index = Some(offset..offset + header.size),
            _ => {}
        }
        if let Some((media_start, index)) = media_start.zip(index.clone()) {
            return Ok(Mp4Layout { media_start, index });
        }
        offset += header.size;
    }
    Err(Failure::Skip(SkipReason::Damaged))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::stream::{self, BoxStream, StreamExt};
    use protocol_base::Fault;

    use super::*;

    const FILE_BYTES: u64 = 6 << 30;
    const INDEX: &[u8] = b"\0\0\0\x0dmoovindex";

    /// A file of `FILE_BYTES` that has zeros between its head and its tail.
    struct SparseFile {
        head: Vec<u8>,
        tail: &'static [u8],
    }

    impl StoredFile for SparseFile {
        fn size(&self) -> u64 {
            FILE_BYTES
        }

        fn read(&self, range: Range<u64>) -> BoxStream<'_, Result<Bytes, Fault>> {
            assert!(range.end - range.start < 2 * MEDIA_BYTES_MAX);
            let position = |offset: u64| usize::try_from(offset - range.start).unwrap();
            let mut bytes = vec![0; position(range.end)];
            let tail = (FILE_BYTES - self.tail.len() as u64..).zip(self.tail);
            for (offset, byte) in (0_u64..).zip(&self.head).chain(tail) {
                if range.contains(&offset) {
                    bytes[position(offset)] = *byte;
                }
            }
            stream::iter([Ok(Bytes::from(bytes))]).boxed()
        }
    }

    async fn excerpt(head: &[&[u8]], tail: &'static [u8]) -> Result<Vec<u8>, Failure> {
        let spool = mp4_excerpt(&SparseFile { head: head.concat(), tail }, &Memory::new(0)).await?;
        spool.input().into_bytes().await
    }

    #[tokio::test]
    async fn an_excerpt_has_the_first_frames_and_the_index_wherever_that_is() {
        let size = (FILE_BYTES - INDEX.len() as u64).to_be_bytes();
        let last = excerpt(&[b"\0\0\0\x01mdat", &size, b"frame"], INDEX).await.unwrap();
        assert!(last.starts_with(b"\x01\0\0\0mdat") && last[16..].starts_with(b"frame"));
        assert_eq!(&last[16 << 20..], INDEX);

        let first = excerpt(&[INDEX, b"\0\0\0\0mdatframe"], b"").await.unwrap();
        assert!(first.starts_with(INDEX));
        assert_eq!(first.len(), last.len());
    }

    #[tokio::test]
    async fn a_missing_distant_or_oversized_index_is_refused() {
        let media: &[u8] = b"\0\0\0\x08mdat";
        let damaged = Err(Failure::Skip(SkipReason::Damaged));
        assert_eq!(excerpt(&[b"\0\0\0\0mdat"], b"").await, damaged);
        assert_eq!(excerpt(&[&media.repeat(BOXES_MAX), INDEX], b"").await, damaged);
        let oversized = excerpt(&[media, b"\0\0\0\0moov"], b"").await;
        assert_eq!(oversized, Err(Failure::Skip(SkipReason::TooLarge)));
    }
}
