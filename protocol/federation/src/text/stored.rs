//! The compressed form in which peers store and exchange an [`Extraction`].
//!
//! It is an encoded [`TextRecord`], followed by the little-endian XXH3-64 of that encoding. The text
//! is compressed in independent pieces, so a text that does not fit loses only its last ones.

use bytes::Bytes;
use protocol_base::Cid;
use protocol_base::compression::{compress, decompress};
use protocol_base::format::{Blob, FormatError, decode, encode};
use protocol_base::limits::{TEXT_BYTES_MAX, TEXT_STORED_BYTES_MAX};
use protocol_base::record::checksum;
use serde::{Deserialize, Serialize};

use super::{Extraction, Text, TextState, Tools};

const WHAT: &str = "stored text";

/// The uncompressed size of a piece.
const PIECE_BYTES: usize = 128 << 10;

/// Room for everything in a record but the contents of its pieces.
const OVERHEAD_BYTES_MAX: usize = 512;

#[derive(Serialize, Deserialize)]
struct TextRecord {
    root: Cid,
    state: TextState,
    pieces: Vec<TextPiece>,
}

#[derive(Serialize, Deserialize)]
struct TextPiece {
    text_bytes: u32,
    /// The text itself if it has `text_bytes` bytes, and otherwise a zstd frame.
    stored: Blob,
}

/// The extraction of one file, in at most [`TEXT_STORED_BYTES_MAX`] bytes with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredText {
    root: Cid,
    state: TextState,
    bytes: Bytes,
}

impl StoredText {
    /// Compresses an extraction, and truncates a text that does not fit.
    ///
    /// # Errors
    /// A [`FormatError`] indicates a bug.
    pub fn pack(root: Cid, extraction: &Extraction) -> Result<Self, FormatError> {
        let body = extraction.outcome.as_ref().map_or("", |text| text.body.as_str());
        let mut rest = &body[..body.floor_char_boundary(TEXT_BYTES_MAX)];
        let mut room = TEXT_STORED_BYTES_MAX - OVERHEAD_BYTES_MAX;
        let mut pieces = Vec::new();
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(rest.floor_char_boundary(PIECE_BYTES));
            let piece = piece.as_bytes();
            let stored = compress(piece).unwrap_or_else(|| Bytes::copy_from_slice(piece));
            let Some(left) = room.checked_sub(stored.len()) else { break };
            let text_bytes = u32::try_from(piece.len()).unwrap_or(u32::MAX);
            pieces.push(TextPiece { text_bytes, stored: Blob(stored) });
            room = left;
            rest = after;
        }
        let mut state = extraction.state();
        state.is_truncated |= !rest.is_empty() || body.len() > TEXT_BYTES_MAX;
        Self::seal(root, state, pieces)
    }

    /// Returns the same result with another set of tools that could improve it.
    pub fn with_lacked(&self, lacked: Tools) -> Result<Self, FormatError> {
        Self::seal(
            self.root,
            TextState { lacked, ..self.state },
            decode_record(&self.bytes)?.pieces,
        )
    }

    fn seal(root: Cid, state: TextState, pieces: Vec<TextPiece>) -> Result<Self, FormatError> {
        let record = encode(WHAT, &TextRecord { root, state, pieces }, TEXT_STORED_BYTES_MAX)?;
        let bytes = [&record[..], &checksum(&record).to_le_bytes()[..]].concat().into();
        Ok(Self { root, state, bytes })
    }

    /// Verifies bytes from a disk or another peer, without decompressing them.
    pub fn decode(bytes: Bytes) -> Result<Self, FormatError> {
        let TextRecord { root, state, .. } = decode_record(&bytes)?;
        Ok(Self { root, state, bytes })
    }

    /// Decompresses the text, which has at most [`TEXT_BYTES_MAX`] bytes.
    ///
    /// # Errors
    /// [`FormatError::Malformed`] if the text is corrupt.
    pub fn unpack(&self) -> Result<Extraction, FormatError> {
        let mut body = Vec::new();
        for TextPiece { text_bytes, stored: Blob(stored) } in decode_record(&self.bytes)?.pieces {
            let is_plain = stored.len() == text_bytes as usize;
            let piece = if is_plain { Some(stored) } else { decompress(&stored, text_bytes) };
            body.extend_from_slice(&piece.ok_or_else(|| malformed("a zstd frame is corrupt"))?);
        }
        let body = String::from_utf8(body).map_err(|_| malformed("the text is not UTF-8"))?;
        let TextState { skipped, is_truncated, lacked } = self.state;
        Ok(Extraction { outcome: skipped.map_or(Ok(Text { body, is_truncated }), Err), lacked })
    }

    #[must_use]
    pub const fn root(&self) -> Cid {
        self.root
    }

    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    #[must_use]
    pub fn header(&self) -> TextHeader {
        let stored_bytes = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
        TextHeader { state: self.state, stored_bytes }
    }
}

fn decode_record(bytes: &[u8]) -> Result<TextRecord, FormatError> {
    let (record, sum) =
        bytes.split_last_chunk::<8>().ok_or_else(|| malformed("it is too short"))?;
    if checksum(record).to_le_bytes() != *sum {
        return Err(malformed("its checksum does not match"));
    }
    let record: TextRecord = decode(WHAT, record, TEXT_STORED_BYTES_MAX - sum.len())?;
    let text_bytes: u64 = record.pieces.iter().map(|piece| u64::from(piece.text_bytes)).sum();
    if text_bytes > TEXT_BYTES_MAX as u64 {
        return Err(malformed("the text exceeds its size limit"));
    }
    Ok(record)
}

fn malformed(detail: &str) -> FormatError {
    FormatError::Malformed { what: WHAT, detail: detail.to_owned() }
}

/// Describes a [`StoredText`]. It has a row of its own, so that lookups and scans read no text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextHeader {
    pub state: TextState,
    pub stored_bytes: u32,
}

impl TextHeader {
    /// # Errors
    /// A [`FormatError`] indicates a bug.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("text header", self, OVERHEAD_BYTES_MAX)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("text header", bytes, OVERHEAD_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Codec, Prng};

    use super::*;
    use crate::text::SkipReason;

    const ROOT: Cid = Cid::from_digest(Codec::Raw, [7; 32]);

    fn text(body: &str) -> Extraction {
        let text = Text { body: body.to_owned(), is_truncated: false };
        Extraction { outcome: Ok(text), lacked: Tools::OCR }
    }

    fn round_trip(extraction: &Extraction) -> Extraction {
        let stored = StoredText::pack(ROOT, extraction).unwrap();
        assert!(stored.bytes().len() <= TEXT_STORED_BYTES_MAX);
        StoredText::decode(stored.bytes().clone()).unwrap().unpack().unwrap()
    }

    fn with_checksum(record: &[u8]) -> Bytes {
        [record, &checksum(record).to_le_bytes()[..]].concat().into()
    }

    #[test]
    fn extractions_round_trip() {
        let skipped = Extraction { outcome: Err(SkipReason::Password), lacked: Tools::NONE };
        for extraction in [skipped, text(""), text("word"), text(&"語".repeat(1 << 20))] {
            assert!(round_trip(&extraction) == extraction);
        }
    }

    #[test]
    fn a_text_that_does_not_fit_keeps_its_start() {
        let mut prng = Prng::new(1);
        let letter = |_| char::from_u32(0x4E00 + u32::try_from(prng.below(20_000)).unwrap());
        let random: String = (0..600_000).filter_map(letter).collect();
        for body in [random, "a".repeat(TEXT_BYTES_MAX + 1)] {
            let kept = round_trip(&text(&body)).outcome.unwrap();
            assert!(kept.is_truncated && body.starts_with(&kept.body));
            assert!(kept.body.len() > TEXT_STORED_BYTES_MAX / 2);
        }
    }

    #[test]
    fn records_keep_their_stored_form() {
        let stored = StoredText::pack(ROOT, &text("hi")).unwrap();
        assert_eq!(stored.header().encode().unwrap(), b"\x01\0\0\x82\x32"[..]);
        // Builds without feature level 5 write this form.
        let stored = stored.with_lacked(Tools::OCR.union(Tools::CURRENT_PARSERS)).unwrap();
        let record = [&[1][..], &[7; 32], &[0, 0, 0, 2, 1, 2, 2], b"hi"].concat();
        assert_eq!(*stored.bytes(), with_checksum(&record));
        assert_eq!(stored.header().encode().unwrap(), b"\x01\0\0\x02\x32"[..]);
        assert_eq!(TextHeader::decode(b"\x01\0\0\x02\x32"), Ok(stored.header()));
    }

    #[test]
    fn altered_and_oversized_records_are_rejected() {
        let stored = StoredText::pack(ROOT, &text("some words")).unwrap();
        for at in 0..stored.bytes().len() {
            let mut bytes = stored.bytes().to_vec();
            bytes[at] ^= 1;
            assert!(StoredText::decode(bytes.into()).is_err());
            assert!(StoredText::decode(stored.bytes().slice(..at)).is_err());
        }
        let frame = compress(&vec![b'a'; 1 << 20]).unwrap();
        let piece = |_| TextPiece { text_bytes: 1 << 20, stored: Blob(frame.clone()) };
        let pieces = (0..4).map(piece).collect();
        let record = TextRecord { root: ROOT, state: TextState::default(), pieces };
        let record = encode(WHAT, &record, usize::MAX).unwrap();
        assert!(StoredText::decode(with_checksum(&record)).is_err());
    }
}
