//! The record format in which segment files store blocks.
//!
//! A segment is a gapless sequence of records. Each is a header of [`RECORD_HEADER_BYTES`] bytes
//! followed by a block. The header has the block's CID and checksums of itself and the block, so
//! the index can be rebuilt from the files alone and a torn tail can be detected.
//!
//! The header is big-endian: magic (4 bytes); version, kind, flags and codec (1 each); payload
//! length (`u32`); the block's length if the payload is compressed, or else zero (`u32`); digest
//! (32); owner (16); XXH3-64 of the payload; XXH3-64 of the preceding header bytes.
//!
//! The header of an encrypted record continues with a [`Seal`]. That authenticates the payload, so
//! the first checksum covers the seal instead.

use twox_hash::XxHash3_64;

use crate::cid::{Cid, Codec};
use crate::id::OwnerId;
use crate::limits::BLOCK_BYTES_MAX;
use crate::sealing::{SEAL_BYTES, Seal};

/// Version of the record format.
pub const RECORD_VERSION: u8 = 1;

/// First bytes of every record.
pub const RECORD_MAGIC: [u8; 4] = *b"ShBk";

/// Size of a record header.
pub const RECORD_HEADER_BYTES: usize = 80;

/// Size of an encrypted record's header.
pub const SEALED_HEADER_BYTES: usize = RECORD_HEADER_BYTES + SEAL_BYTES;

/// A record that holds a block.
const KIND_BLOCK: u8 = 1;
/// A record that holds an encrypted block. Only [`StoredHeader`] accepts this kind.
const KIND_SEALED: u8 = 2;
/// The block is the root of its owner's upload.
const FLAG_ROOT: u8 = 1;
/// Compaction wrote the record, so it does not imply a reference.
const FLAG_MOVED: u8 = 1 << 1;
const FLAGS_KNOWN: u8 = FLAG_ROOT | FLAG_MOVED;
/// The payload is a zstd frame. Only [`StoredHeader`] accepts this flag.
const FLAG_COMPRESSED: u8 = 1 << 2;
/// Offset of the header checksum, which covers everything before it.
const CHECKSUM_AT: usize = RECORD_HEADER_BYTES - 8;

/// An invalid record header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The input is shorter than a header.
    #[error("record header has {found} bytes, expected {RECORD_HEADER_BYTES}")]
    Short { found: usize },
    /// There is no record at this offset.
    #[error("record does not start with the magic bytes")]
    Magic,
    /// The header is corrupt.
    #[error("record header does not match its checksum")]
    Checksum,
    /// The format version is not supported.
    #[error("record has version {found}, expected {RECORD_VERSION}")]
    Version { found: u8 },
    /// A field has a value that this version never writes.
    #[error("record field {field} is invalid")]
    Field { field: &'static str },
}

/// The header of a plain record. [`StoredHeader`] covers compressed and encrypted ones too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    pub cid: Cid,
    /// The owner that first referenced the block.
    pub owner: OwnerId,
    /// Whether the block is the root of the owner's upload.
    pub root: bool,
    /// Whether compaction wrote this record, in which case `owner` may have released the block.
    pub moved: bool,
    /// The block's length, at most [`BLOCK_BYTES_MAX`].
    pub payload_bytes: u32,
    /// [`checksum`] of the block's bytes.
    pub payload_checksum: u64,
}

impl RecordHeader {
    /// Returns the header for a block. Cost: one XXH3 pass, about 40 µs per MiB.
    ///
    /// # Errors
    /// [`RecordError::Field`] if `payload` exceeds [`BLOCK_BYTES_MAX`].
    pub fn of(cid: Cid, owner: OwnerId, root: bool, payload: &[u8]) -> Result<Self, RecordError> {
        let payload_bytes = length_of(payload)?;
        let payload_checksum = checksum(payload);
        Ok(Self { cid, owner, root, moved: false, payload_bytes, payload_checksum })
    }

    /// Returns the size of the whole record, header and payload.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        RECORD_HEADER_BYTES as u64 + u64::from(self.payload_bytes)
    }

    /// Returns whether `payload` matches the header's length and checksum.
    #[must_use]
    pub fn fits(&self, payload: &[u8]) -> bool {
        payload.len() as u64 == u64::from(self.payload_bytes)
            && checksum(payload) == self.payload_checksum
    }

    #[must_use]
    pub fn encode(&self) -> [u8; RECORD_HEADER_BYTES] {
        let mut bytes = [0; RECORD_HEADER_BYTES];
        bytes[..4].copy_from_slice(&RECORD_MAGIC);
        bytes[4] = RECORD_VERSION;
        bytes[5] = KIND_BLOCK;
        bytes[6] = if self.root { FLAG_ROOT } else { 0 } | if self.moved { FLAG_MOVED } else { 0 };
        bytes[7] = self.cid.form_byte();
        bytes[8..12].copy_from_slice(&self.payload_bytes.to_be_bytes());
        bytes[16..48].copy_from_slice(self.cid.digest());
        bytes[48..64].copy_from_slice(self.owner.as_bytes());
        bytes[64..72].copy_from_slice(&self.payload_checksum.to_be_bytes());
        update_checksum(&mut bytes);
        bytes
    }

    /// Decodes and validates the header at the start of `bytes`, so that the caller can safely
    /// allocate for the payload.
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let short = RecordError::Short { found: bytes.len() };
        let header: &[u8; RECORD_HEADER_BYTES] = bytes.first_chunk().ok_or(short)?;
        if header[..4] != RECORD_MAGIC {
            return Err(RecordError::Magic);
        }
        if array::<8>(header, CHECKSUM_AT) != checksum(&header[..CHECKSUM_AT]).to_be_bytes() {
            return Err(RecordError::Checksum);
        }
        if header[4] != RECORD_VERSION {
            return Err(RecordError::Version { found: header[4] });
        }
        let invalid = |field| RecordError::Field { field };
        if header[5] != KIND_BLOCK {
            return Err(invalid("kind"));
        }
        if header[6] & !FLAGS_KNOWN != 0 {
            return Err(invalid("flags"));
        }
        let cid = Cid::from_form_byte(header[7], array(header, 16)).ok_or(invalid("codec"))?;
        let payload_bytes = u32::from_be_bytes(array(header, 8));
        if payload_bytes > BLOCK_BYTES_MAX {
            return Err(invalid("payload_bytes"));
        }
        if array::<4>(header, 12) != [0; 4] {
            return Err(invalid("reserved"));
        }
        Ok(Self {
            cid,
            owner: OwnerId::from_bytes(array(header, 48)),
            root: header[6] & FLAG_ROOT != 0,
            moved: header[6] & FLAG_MOVED != 0,
            payload_bytes,
            payload_checksum: u64::from_be_bytes(array(header, 64)),
        })
    }
}

/// The header of any record. Compressed and encrypted records need feature level 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredHeader {
    /// The fields that all records have. The length and checksum describe the payload as it is stored.
    pub record: RecordHeader,
    /// The block's length, if the payload is compressed. It exceeds the payload's length.
    pub original_bytes: Option<u32>,
    /// The message number and authentication tag. Present if the payload is encrypted.
    pub seal: Option<Seal>,
}

impl StoredHeader {
    /// Returns the header of a record that is not encrypted.
    #[must_use]
    pub const fn new(record: RecordHeader, original_bytes: Option<u32>) -> Self {
        Self { record, original_bytes, seal: None }
    }

    /// Returns the header for a payload as it is stored.
    pub fn of(
        cid: Cid,
        owner: OwnerId,
        root: bool,
        payload: &[u8],
        original_bytes: Option<u32>,
        seal: Option<Seal>,
    ) -> Result<Self, RecordError> {
        let payload_bytes = length_of(payload)?;
        let payload_checksum = checksum(seal.as_ref().map_or(payload, |seal| seal.as_slice()));
        let record =
            RecordHeader { cid, owner, root, moved: false, payload_bytes, payload_checksum };
        Ok(Self { record, original_bytes, seal })
    }

    /// Returns the length of the encoded header.
    #[must_use]
    pub const fn header_bytes(&self) -> usize {
        if self.seal.is_some() { SEALED_HEADER_BYTES } else { RECORD_HEADER_BYTES }
    }

    /// Returns the size of the whole record, header and payload.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.header_bytes() as u64 + u64::from(self.record.payload_bytes)
    }

    /// Like [`RecordHeader::fits`]. For an encrypted payload this checks only the length, because
    /// decryption checks the rest.
    #[must_use]
    pub fn fits(&self, payload: &[u8]) -> bool {
        match self.seal {
            Some(_) => length_of(payload) == Ok(self.record.payload_bytes),
            None => self.record.fits(payload),
        }
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.record.encode();
        if let Some(original_bytes) = self.original_bytes {
            toggle_compression(&mut bytes, original_bytes);
        }
        let Some(seal) = &self.seal else { return bytes.to_vec() };
        set_kind(&mut bytes, KIND_SEALED);
        [&bytes[..], seal].concat()
    }

    /// Like [`RecordHeader::decode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let (mut header, rest) = match (Self::decode_plain(bytes), bytes.split_first_chunk()) {
            // This error implies that the magic, checksum and version are valid.
            (Err(RecordError::Field { field: "kind" }), Some((header, rest)))
                if bytes[5] == KIND_SEALED =>
            {
                (*header, rest)
            }
            (decoded, _) => return decoded,
        };
        set_kind(&mut header, KIND_BLOCK);
        let plain = Self::decode_plain(&header)?;
        let seal: Seal = *rest.first_chunk().ok_or(RecordError::Short { found: bytes.len() })?;
        if checksum(&seal) != plain.record.payload_checksum {
            return Err(RecordError::Checksum);
        }
        Ok(Self { seal: Some(seal), ..plain })
    }

    fn decode_plain(bytes: &[u8]) -> Result<Self, RecordError> {
        // This error implies that the magic, checksum and version are valid.
        let (Err(RecordError::Field { field: "flags" }), Some(mut header)) =
            (RecordHeader::decode(bytes), bytes.first_chunk().copied())
        else {
            return Ok(Self::new(RecordHeader::decode(bytes)?, None));
        };
        let original_bytes = u32::from_be_bytes(array(&header, 12));
        toggle_compression(&mut header, 0);
        let record = RecordHeader::decode(&header)?;
        if original_bytes <= record.payload_bytes || original_bytes > BLOCK_BYTES_MAX {
            return Err(RecordError::Field { field: "original_bytes" });
        }
        Ok(Self::new(record, Some(original_bytes)))
    }
}

/// Converts between the headers of a compressed and an uncompressed record with the same payload.
fn toggle_compression(header: &mut [u8; RECORD_HEADER_BYTES], original_bytes: u32) {
    header[6] ^= FLAG_COMPRESSED;
    header[12..16].copy_from_slice(&original_bytes.to_be_bytes());
    update_checksum(header);
}

fn set_kind(header: &mut [u8; RECORD_HEADER_BYTES], kind: u8) {
    header[5] = kind;
    update_checksum(header);
}

fn update_checksum(header: &mut [u8; RECORD_HEADER_BYTES]) {
    let sum = checksum(&header[..CHECKSUM_AT]);
    header[CHECKSUM_AT..].copy_from_slice(&sum.to_be_bytes());
}

fn length_of(payload: &[u8]) -> Result<u32, RecordError> {
    let length = u32::try_from(payload.len()).ok().filter(|bytes| *bytes <= BLOCK_BYTES_MAX);
    length.ok_or(RecordError::Field { field: "payload_bytes" })
}

/// Returns the on-disk checksum, XXH3-64. It detects accidental corruption; the CID detects
/// tampering.
#[must_use]
pub fn checksum(bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot(bytes)
}

/// Returns a codec's on-disk byte, which is its multicodec number.
#[must_use]
pub const fn codec_byte(codec: Codec) -> u8 {
    match codec {
        Codec::Raw => 0x55,
        Codec::DagPb => 0x70,
    }
}

/// The inverse of [`codec_byte`].
#[must_use]
pub const fn codec_of(byte: u8) -> Option<Codec> {
    match byte {
        0x55 => Some(Codec::Raw),
        0x70 => Some(Codec::DagPb),
        _ => None,
    }
}

/// Returns the `N` header bytes at `at`, which must be in range.
fn array<const N: usize>(header: &[u8; RECORD_HEADER_BYTES], at: usize) -> [u8; N] {
    let mut part = [0; N];
    part.copy_from_slice(&header[at..at + N]);
    part
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{RECORD_HEADER_BYTES, RecordError, RecordHeader, StoredHeader, checksum};
    use crate::limits::BLOCK_BYTES_MAX;
    use crate::{Cid, OwnerId, cid::Codec};

    fn header() -> RecordHeader {
        let cid = Cid::of(Codec::Raw, b"shoal");
        RecordHeader::of(cid, OwnerId::from_bytes([7; 16]), true, b"shoal").unwrap()
    }

    #[test]
    fn header_matches_golden_vector() {
        // The record of the block "shoal". Changing these bytes needs a new format version.
        assert_eq!(hex::encode(header().encode()), GOLDEN);
        assert_eq!(RecordHeader::decode(&header().encode()), Ok(header()));
    }

    const GOLDEN: &str = concat!(
        "5368426b0101015500000005000000008886",
        "96c38e895dd742b8494f449219c12a256a16d0841b93813c841a298df92c",
        "07070707070707070707070707070707cbbd0e4e10bba14695c24a3f1395fbe9",
    );

    #[test]
    fn rejects_invalid_fields() {
        let reject = |at: usize, value: u8| {
            let mut bytes = header().encode();
            bytes[at] = value;
            // Recompute the checksum, so that only the field is wrong.
            let sum = checksum(&bytes[..72]);
            bytes[72..].copy_from_slice(&sum.to_be_bytes());
            RecordHeader::decode(&bytes).unwrap_err()
        };
        assert_eq!(reject(0, b'X'), RecordError::Magic);
        assert_eq!(reject(4, 2), RecordError::Version { found: 2 });
        assert_eq!(reject(5, 0), RecordError::Field { field: "kind" });
        assert_eq!(reject(6, 4), RecordError::Field { field: "flags" });
        assert_eq!(reject(7, 0x71), RecordError::Field { field: "codec" });
        assert_eq!(reject(8, 0xFF), RecordError::Field { field: "payload_bytes" });
        assert_eq!(reject(13, 1), RecordError::Field { field: "reserved" });
        assert_eq!(RecordHeader::decode(&[0; 79]), Err(RecordError::Short { found: 79 }));
    }

    #[test]
    fn compressed_header_matches_golden_vector() {
        let compressed = StoredHeader::new(header(), Some(0x1234));
        let bytes = compressed.encode();
        assert_eq!(hex::encode(&bytes[..16]), "5368426b010105550000000500001234");
        assert_eq!(hex::encode(&bytes[16..72]), GOLDEN[32..144]);
        assert_eq!(bytes[72..], checksum(&bytes[..72]).to_be_bytes());
        assert_eq!(StoredHeader::decode(&bytes), Ok(compressed));
        assert_eq!(StoredHeader::decode(&header().encode()), Ok(StoredHeader::new(header(), None)));
    }

    #[test]
    fn rejects_invalid_compressed_headers() {
        for original_bytes in [0, 5, BLOCK_BYTES_MAX + 1] {
            let bytes = StoredHeader::new(header(), Some(original_bytes)).encode();
            let invalid = RecordError::Field { field: "original_bytes" };
            assert_eq!(StoredHeader::decode(&bytes), Err(invalid));
        }
        for flags in [8, 12] {
            let mut bytes = StoredHeader::new(header(), Some(9)).encode();
            bytes[6] = flags;
            assert_eq!(StoredHeader::decode(&bytes), Err(RecordError::Checksum));
            let sum = checksum(&bytes[..72]);
            bytes[72..].copy_from_slice(&sum.to_be_bytes());
            assert_eq!(StoredHeader::decode(&bytes), Err(RecordError::Field { field: "flags" }));
        }
    }

    #[test]
    fn a_block_beyond_the_limit_gets_no_header() {
        let payload = vec![0; BLOCK_BYTES_MAX as usize + 1];
        let cid = Cid::of(Codec::Raw, b"");
        assert!(RecordHeader::of(cid, OwnerId::from_bytes([0; 16]), false, &payload).is_err());
    }

    proptest! {
        #[test]
        fn header_round_trips(
            digest: [u8; 32], owner: [u8; 16], root: bool, moved: bool, dag: bool,
            payload_bytes in 0..=BLOCK_BYTES_MAX, payload_checksum: u64,
        ) {
            let cid = Cid::from_digest(if dag { Codec::DagPb } else { Codec::Raw }, digest);
            let owner = OwnerId::from_bytes(owner);
            let header = RecordHeader { cid, owner, root, moved, payload_bytes, payload_checksum };
            prop_assert_eq!(RecordHeader::decode(&header.encode()), Ok(header));
        }

        #[test]
        fn a_flipped_bit_is_noticed(at in 0..RECORD_HEADER_BYTES, bit in 0..8u8) {
            let mut bytes = header().encode();
            bytes[at] ^= 1 << bit;
            prop_assert!(RecordHeader::decode(&bytes).is_err());
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>, framed: bool) {
            let mut bytes = bytes;
            if framed {
                // Make the bytes pass the magic and checksum checks.
                bytes.resize(RECORD_HEADER_BYTES, 0);
                bytes[..4].copy_from_slice(b"ShBk");
                let sum = checksum(&bytes[..72]);
                bytes[72..].copy_from_slice(&sum.to_be_bytes());
            }
            if let Ok(header) = RecordHeader::decode(&bytes) {
                prop_assert!(header.payload_bytes <= BLOCK_BYTES_MAX);
            }
        }
    }
}
