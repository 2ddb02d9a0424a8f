//! The file format of metadata backups, as a streaming encoder and decoder.
//!
//! A file is [`MAGIC`] followed by frames: one header, pages of rows, and an end marker. A frame is a
//! length, a payload and a checksum that also covers the previous checksum, so the decoder detects
//! altered, reordered and missing frames.
//!
//! From feature level 4, pages may be compressed. The header is the same, so an older build reports
//! that it does not support the level.

pub mod appended;
mod columns;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use protocol_base::format::{self, Blob, FormatError};
use protocol_base::record::checksum;
use protocol_base::{ClusterId, WallTime};
use serde::{Deserialize, Serialize};

use crate::metadata::feature;
use crate::metadata::{DisplayName, FeatureLevel, UnsupportedLevel};
use columns::CompressedPage;
pub use columns::{OBJECT_TABLES, take_aligned};

/// The `Accept` header with which a client asks for a backup with compressed pages.
pub const COMPRESSED_MEDIA_TYPE: &str = "application/vnd.shoal.backup.v2";

/// The most bytes to pass to a decoder at once, if its memory must stay near that of one page.
pub const DECODE_CHUNK_BYTES: usize = 64 << 10;

/// The first bytes of every backup.
pub const MAGIC: &[u8] = b"SHOALBAK";

/// The largest payload: a snapshot page and its largest row, with room to spare.
const PAYLOAD_BYTES_MAX: usize = 8 << 20;

const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 8;
const FRAME_LABEL: &str = "a backup frame";

/// What a backup contains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    /// The level that a build needs to read the rows.
    pub level: FeatureLevel,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The cluster's name.
    pub name: DisplayName,
    /// The last log entry that the rows reflect.
    pub index: u64,
    /// When the backup was taken.
    pub created: WallTime,
    /// The grace period. An older backup can refer to blocks that have been freed.
    pub grace_ms: u64,
}

#[derive(Serialize, Deserialize)]
enum Frame {
    Header(BackupHeader),
    Rows(Vec<(Blob, Blob)>),
    End,
    Compressed(Box<CompressedPage>),
}

/// Keys and values of the metadata.
pub type Rows = Vec<(Bytes, Bytes)>;

/// Why bytes are not a usable backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The magic bytes are missing.
    #[error("it is not a Shoal backup")]
    NotABackup,
    /// The end marker is missing.
    #[error("the backup is truncated")]
    Truncated,
    /// A frame is invalid.
    #[error("the backup is corrupt at byte {offset}")]
    Corrupt {
        /// Where the frame starts.
        offset: u64,
    },
    /// A newer build wrote it.
    #[error(transparent)]
    Unsupported(#[from] UnsupportedLevel),
}

fn chain(previous: u64, payload: &[u8]) -> u64 {
    checksum(&[previous.to_be_bytes(), checksum(payload).to_be_bytes()].concat())
}

/// Produces the bytes of a backup, in order.
#[derive(Debug)]
pub struct BackupEncoder {
    checksum: u64,
}

impl BackupEncoder {
    /// Starts a backup and returns its first bytes.
    pub fn start(header: BackupHeader) -> Result<(Self, Bytes), FormatError> {
        let mut encoder = Self { checksum: 0 };
        let frame = encoder.frame(&Frame::Header(header))?;
        Ok((encoder, [MAGIC, &frame[..]].concat().into()))
    }

    /// Returns the bytes of a page.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if the page exceeds 8 MiB.
    pub fn rows(&mut self, rows: Rows) -> Result<Bytes, FormatError> {
        let rows = rows.into_iter().map(|(key, value)| (Blob(key), Blob(value)));
        self.frame(&Frame::Rows(rows.collect()))
    }

    /// Like [`Self::rows`], but sorts and compresses the page. The header's level must be at least
    /// 4.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] if the page is too large.
    pub fn compressed_rows(&mut self, rows: Rows) -> Result<Bytes, FormatError> {
        self.frame(&Frame::Compressed(Box::new(CompressedPage::encode(rows)?)))
    }

    /// Returns the last bytes.
    pub fn finish(mut self) -> Result<Bytes, FormatError> {
        self.frame(&Frame::End)
    }

    fn frame(&mut self, frame: &Frame) -> Result<Bytes, FormatError> {
        let payload = format::encode(FRAME_LABEL, frame, PAYLOAD_BYTES_MAX)?;
        self.checksum = chain(self.checksum, &payload);
        let mut bytes = BytesMut::with_capacity(LENGTH_BYTES + payload.len() + CHECKSUM_BYTES);
        bytes.put_uint(payload.len() as u64, LENGTH_BYTES);
        bytes.put_slice(&payload);
        bytes.put_u64(self.checksum);
        Ok(bytes.freeze())
    }
}

/// Verifies a backup as its bytes arrive. It buffers at most one frame.
#[derive(Debug, Default)]
pub struct BackupDecoder {
    buffer: BytesMut,
    /// The position of the buffer in the file.
    offset: u64,
    checksum: u64,
    header: Option<BackupHeader>,
    has_ended: bool,
}

impl BackupDecoder {
    /// Consumes the next bytes and returns the rows that they complete. The rows are a valid state
    /// only once [`Self::finish`] succeeds. Those of a compressed backup are not in key order.
    ///
    /// # Errors
    /// Any [`BackupError`] except `Truncated`.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Rows, BackupError> {
        self.buffer.extend_from_slice(bytes);
        let mut rows = Rows::new();
        if self.offset == 0 {
            match self.buffer.get(..MAGIC.len()) {
                Some(MAGIC) => self.advance(MAGIC.len()),
                None if MAGIC.starts_with(&self.buffer) => return Ok(rows),
                Some(_) | None => return Err(BackupError::NotABackup),
            }
        }
        loop {
            let corrupt = BackupError::Corrupt { offset: self.offset };
            if self.has_ended && !self.buffer.is_empty() {
                return Err(corrupt);
            }
            let may_be_compressed =
                self.header.as_ref().is_some_and(|header| header.level >= feature::FILES);
            match (self.next_frame()?, self.header.is_some()) {
                (None, _) => return Ok(rows),
                (Some(Frame::Header(header)), false) => {
                    header.level.check_supported()?;
                    self.header = Some(header);
                }
                (Some(Frame::Rows(page)), true) => {
                    rows.extend(page.into_iter().map(|(Blob(key), Blob(value))| (key, value)));
                }
                (Some(Frame::Compressed(page)), true) if may_be_compressed => {
                    rows.extend(page.decode().ok_or(corrupt)?);
                }
                (Some(Frame::End), true) => self.has_ended = true,
                (Some(_), _) => return Err(corrupt),
            }
        }
    }

    /// Returns the header once it has arrived.
    #[must_use]
    pub const fn header(&self) -> Option<&BackupHeader> {
        self.header.as_ref()
    }

    /// Returns the header if the backup is complete.
    ///
    /// # Errors
    /// [`BackupError::Truncated`]
    pub fn finish(self) -> Result<BackupHeader, BackupError> {
        self.header.filter(|_| self.has_ended).ok_or(BackupError::Truncated)
    }

    fn next_frame(&mut self) -> Result<Option<Frame>, BackupError> {
        let corrupt = BackupError::Corrupt { offset: self.offset };
        let Some((length, rest)) = self.buffer.split_first_chunk() else { return Ok(None) };
        let length = u32::from_be_bytes(*length) as usize;
        if length > PAYLOAD_BYTES_MAX {
            return Err(corrupt);
        }
        let Some((payload, rest)) = rest.split_at_checked(length) else { return Ok(None) };
        let Some(stored) = rest.first_chunk() else { return Ok(None) };
        let expected = chain(self.checksum, payload);
        if u64::from_be_bytes(*stored) != expected {
            return Err(corrupt);
        }
        let frame = format::decode(FRAME_LABEL, payload, PAYLOAD_BYTES_MAX).map_err(|_| corrupt)?;
        self.checksum = expected;
        self.advance(LENGTH_BYTES + length + CHECKSUM_BYTES);
        Ok(Some(frame))
    }

    fn advance(&mut self, bytes: usize) {
        self.buffer.advance(bytes);
        self.offset += bytes as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn header(level: FeatureLevel) -> BackupHeader {
        BackupHeader {
            level,
            cluster: ClusterId::from_bytes([7; 16]),
            name: DisplayName::new("reef").unwrap(),
            index: 300,
            created: WallTime::from_unix_millis(5),
            grace_ms: 6,
        }
    }

    fn row(key: &'static str) -> (Bytes, Bytes) {
        (key.into(), "value".into())
    }

    fn frames(level: FeatureLevel) -> Vec<Bytes> {
        let (mut encoder, start) = BackupEncoder::start(header(level)).unwrap();
        let first = encoder.rows(vec![row("a")]).unwrap();
        let second = match level >= feature::FILES {
            true => encoder.compressed_rows(vec![row("b")]).unwrap(),
            false => encoder.rows(vec![row("b")]).unwrap(),
        };
        vec![start, first, second, encoder.finish().unwrap()]
    }

    fn read(file: &[u8], chunk_bytes: usize) -> Result<(BackupHeader, Rows), BackupError> {
        let mut decoder = BackupDecoder::default();
        let mut rows = Rows::new();
        for chunk in file.chunks(chunk_bytes) {
            rows.extend(decoder.push(chunk)?);
        }
        Ok((decoder.finish()?, rows))
    }

    #[test]
    fn a_backup_reads_back_however_it_is_split() {
        let file = frames(feature::INITIAL).concat();
        for chunk_bytes in 1..=file.len() {
            let expected = (header(feature::INITIAL), vec![row("a"), row("b")]);
            assert_eq!(read(&file, chunk_bytes), Ok(expected));
        }
    }

    #[test]
    fn the_format_is_fixed() {
        let file = frames(feature::INITIAL).concat();
        let hex = hex::encode(file);
        let expected = [
            "53484f414c42414b",
            "0000001c010001070707070707070707070707070707070472656566ac0205069bd459b5dde4d7f7",
            "0000000b01010101610576616c75650523e018250d23c5",
            "0000000b01010101620576616c75659fd65c0f09f6ff2a",
            "0000000201022da0abc8afd921a1",
        ];
        assert_eq!(hex, expected.concat());
    }

    fn compressed(level: FeatureLevel, rows: Rows) -> Vec<u8> {
        let (mut encoder, start) = BackupEncoder::start(header(level)).unwrap();
        [start, encoder.compressed_rows(rows).unwrap(), encoder.finish().unwrap()].concat()
    }

    pub(super) fn unhex(lines: &[&str]) -> Vec<u8> {
        hex::decode(lines.concat()).unwrap()
    }

    #[test]
    fn the_compressed_format_is_fixed() {
        let row =
            |key: &[u8], value: &[u8]| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        let rows = vec![
            row(b"Ob\0k\0\0\0\0\0\0\0\0\x09", b"md5"),
            row(b"Vb\0k\0\0\0\0\0\0\0\0\0", b"\x01\x09"),
            row(b"ob\0k", b"\x01\x09x"),
            row(b"ob\0l", b""),
            row(b"vb\0k\0\xff\xff\xff\xff\xff\xff\xff\xf6", b"\x01\x09x"),
        ];
        let file = unhex(&[
            "53484f414c42414b",
            "0000001c010004070707070707070707070707070707070472656566ac02050634b2fbf46a7ca411",
            "0000001f010302020700090900046f62006b03016c050503010978000404036d6435000e307893813d0d7e",
            "000000020102312f61a27e88bc8d",
        ]);
        assert_eq!(compressed(feature::FILES, rows.clone()), file);
        assert_eq!(read(&file, 7), Ok((header(feature::FILES), rows)));

        // The output of zstd depends on its version, so a column that uses it is only decoded.
        let file = unhex(&[
            "53484f414c42414b",
            "0000001c010004070707070707070707070707070707070472656566ac02050634b2fbf46a7ca411",
            "0000001901030101000303000161790a28b52ffd2079cb030078000000a488b075cf3bb00b",
            "000000020102c2e6ec9bb3da904e",
        ]);
        assert_eq!(read(&file, 7).unwrap().1, [row(b"a", &[b'x'; 120])]);
    }

    #[test]
    fn a_compressed_page_below_level_4_is_refused() {
        let file = compressed(feature::DATA_SAFETY, vec![row("a")]);
        assert!(matches!(read(&file, 64), Err(BackupError::Corrupt { .. })));
    }

    #[test]
    fn every_truncation_and_bit_flip_is_detected() {
        let file = frames(FeatureLevel::LATEST).concat();
        for end in 0..file.len() {
            assert_eq!(read(&file[..end], 7), Err(BackupError::Truncated), "cut at {end}");
        }
        for bit in 0..8 * file.len() {
            let mut altered = file.clone();
            altered[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&altered, 7).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn missing_reordered_and_extra_frames_are_detected() {
        let frames = frames(FeatureLevel::LATEST);
        for order in [&[0, 1, 3][..], &[0, 2, 1, 3], &[0, 1, 1, 2, 3], &[0, 1, 2, 3, 3]] {
            let file: Vec<u8> = order.iter().flat_map(|at| frames[*at].to_vec()).collect();
            assert!(matches!(read(&file, 64), Err(BackupError::Corrupt { .. })), "{order:?}");
        }
    }

    #[test]
    fn a_backup_from_a_newer_build_is_refused() {
        let newer = FeatureLevel(FeatureLevel::LATEST.0 + 1);
        assert_eq!(read(&frames(newer).concat(), 64), Err(UnsupportedLevel(newer).into()));
    }
}
