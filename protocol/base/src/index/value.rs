//! The values of the block index: block locations, segment state and store totals.
//!
//! Each is a version byte followed by fixed-length big-endian fields, and has exactly one encoding.

use bytes::Bytes;

use super::key::block_key;
use crate::Cid;
use crate::record::{RECORD_HEADER_BYTES, StoredHeader, checksum};

/// Format version of all values.
const VALUE_VERSION: u8 = 1;
const PLACE_SMALL: u8 = 1;
const PLACE_SEGMENT: u8 = 2;
const PLACE_CORRUPT: u8 = 3;
const PLACE_COMPRESSED: u8 = 4;

/// Where a block's data is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockLocation {
    /// Inline, in the `Small` map.
    Small { bytes: u32, checksum: u64 },
    /// In a segment file. `bytes` is the block's length, even if its record is compressed.
    Segment { number: u32, offset: u64, bytes: u32 },
    /// The block's data could not be read. The entry remains because references to it do.
    Corrupt,
}

impl BlockLocation {
    /// Returns whether the block's data is stored.
    #[must_use]
    pub const fn is_held(self) -> bool {
        !matches!(self, Self::Corrupt)
    }

    /// Returns the block's length, or 0 if it is corrupt.
    #[must_use]
    pub const fn block_bytes(self) -> u64 {
        match self {
            Self::Small { bytes, .. } | Self::Segment { bytes, .. } => bytes as u64,
            Self::Corrupt => 0,
        }
    }

    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut value = Vec::with_capacity(18);
        value.push(VALUE_VERSION);
        match self {
            Self::Small { bytes, checksum } => {
                value.push(PLACE_SMALL);
                value.extend(bytes.to_be_bytes());
                value.extend(checksum.to_be_bytes());
            }
            Self::Segment { number, offset, bytes } => {
                value.push(PLACE_SEGMENT);
                value.extend(number.to_be_bytes());
                value.extend(offset.to_be_bytes());
                value.extend(bytes.to_be_bytes());
            }
            Self::Corrupt => value.push(PLACE_CORRUPT),
        }
        value.into()
    }

    /// Decodes a block location. Returns `None` for a value that this version never writes. To read a record or to
    /// write the value back, use [`BlockEntry::decode`], which keeps the compressed length.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let (head, rest) = value.split_first_chunk::<2>()?;
        match (head, rest.len()) {
            ([VALUE_VERSION, PLACE_SMALL], 12) => {
                Some(Self::Small { bytes: u32_at(rest, 0)?, checksum: u64_at(rest, 4)? })
            }
            ([VALUE_VERSION, PLACE_SEGMENT], 16) | ([VALUE_VERSION, PLACE_COMPRESSED], 20) => {
                Some(Self::Segment {
                    number: u32_at(rest, 0)?,
                    offset: u64_at(rest, 4)?,
                    bytes: u32_at(rest, 12)?,
                })
            }
            ([VALUE_VERSION, PLACE_CORRUPT], 0) => Some(Self::Corrupt),
            _ => None,
        }
    }
}

/// A block's row in the index: its location, and its size there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockEntry {
    location: BlockLocation,
    /// The payload length of a compressed record.
    compressed_bytes: Option<u32>,
}

impl From<BlockLocation> for BlockEntry {
    /// Returns the entry of a block that is not compressed.
    fn from(location: BlockLocation) -> Self {
        Self { location, compressed_bytes: None }
    }
}

impl BlockEntry {
    /// Returns the entry of the record at `offset` in segment `number`.
    #[must_use]
    pub fn of_record(number: u32, offset: u64, header: &StoredHeader) -> Self {
        let payload_bytes = header.record.payload_bytes;
        let bytes = header.original_bytes.unwrap_or(payload_bytes);
        Self {
            location: BlockLocation::Segment { number, offset, bytes },
            compressed_bytes: header.original_bytes.map(|_| payload_bytes),
        }
    }

    #[must_use]
    pub const fn location(self) -> BlockLocation {
        self.location
    }

    /// Returns the block's length after any compression.
    #[must_use]
    pub fn stored_bytes(self) -> u64 {
        self.compressed_bytes.map_or(self.location.block_bytes(), u64::from)
    }

    /// Returns the bytes that compression saves.
    #[must_use]
    pub fn saved_bytes(self) -> u64 {
        self.location.block_bytes().saturating_sub(self.stored_bytes())
    }

    #[must_use]
    pub fn encode(self) -> Bytes {
        let plain = self.location.encode();
        let Some(compressed_bytes) = self.compressed_bytes else { return plain };
        let head = [VALUE_VERSION, PLACE_COMPRESSED];
        [&head[..], &plain[head.len()..], &compressed_bytes.to_be_bytes()].concat().into()
    }

    /// Decodes a block entry. Returns `None` for a value that this version never writes.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let location = BlockLocation::decode(value)?;
        let is_compressed = value.get(1) == Some(&PLACE_COMPRESSED);
        Some(Self { location, compressed_bytes: u32_at(value, 18).filter(|_| is_compressed) })
    }
}

/// The key in `Segments` of the bytes that compression saves in the whole store.
pub const SAVED_BYTES_KEY: &[u8] = b"z";
/// The key in `Segments` of the placement weight that the peer last derived from its disks.
pub const WEIGHT_KEY: &[u8] = b"w";
/// The key in `Segments` that exists once the index has a row for every segment on every disk.
pub const COMPLETE_KEY: &[u8] = b"d";

/// Returns the value of a key that holds one number.
#[must_use]
pub fn encode_number(number: u64) -> Bytes {
    [&[VALUE_VERSION][..], &number.to_be_bytes()].concat().into()
}

/// The inverse of [`encode_number`].
#[must_use]
pub fn decode_number(value: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(value.strip_prefix(&[VALUE_VERSION])?.try_into().ok()?))
}

/// Returns the checksum in a small block's location. An encrypting peer stores 0, because the
/// checksum could reveal a short block, and the block's seal protects it already.
#[must_use]
pub fn small_checksum(block: &[u8], is_encrypted: bool) -> u64 {
    if is_encrypted { 0 } else { checksum(block) }
}

/// Returns the disk space charged for a block, whether it is stored inline or in a segment. The seal
/// of an encrypted block counts as part of `block_bytes`.
#[must_use]
pub const fn footprint(block_bytes: u64) -> u64 {
    RECORD_HEADER_BYTES as u64 + block_bytes
}

/// Returns the value of a record key for a block whose verified bytes have this checksum. Like the
/// plain value it ends with the block, which is all that earlier releases read.
#[must_use]
pub fn verified_record(cid: &Cid, checksum: u64) -> Bytes {
    [&[VALUE_VERSION][..], &checksum.to_be_bytes(), &block_key(cid)].concat().into()
}

/// Returns the checksum in a value that [`verified_record`] made for `cid`.
#[must_use]
pub fn verified_checksum(value: &[u8], cid: &Cid) -> Option<u64> {
    let (checksum, block) = value.strip_prefix(&[VALUE_VERSION])?.split_first_chunk()?;
    (block_key(cid) == block).then_some(u64::from_be_bytes(*checksum))
}

/// Totals for the whole store, updated in every write batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of stored blocks.
    pub blocks: u64,
    /// Total [`footprint`] of the inline blocks.
    pub small_bytes: u64,
}

impl Totals {
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut value = vec![VALUE_VERSION];
        value.extend(self.blocks.to_be_bytes());
        value.extend(self.small_bytes.to_be_bytes());
        value.into()
    }

    /// Decodes the store totals. Returns `None` for a value that this version never writes.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        match value.split_first()? {
            (&VALUE_VERSION, rest) if rest.len() == 16 => {
                Some(Self { blocks: u64_at(rest, 0)?, small_bytes: u64_at(rest, 8)? })
            }
            _ => None,
        }
    }
}

/// The indexed state of a segment file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Segment {
    /// Length of the indexed prefix. Recovery replays the records after it.
    pub indexed: u64,
    /// Bytes of live records.
    pub live: u64,
    /// Whether compaction has moved the segment's blocks, so that the file can be deleted.
    pub doomed: bool,
}

impl Segment {
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut value = vec![VALUE_VERSION];
        value.extend(self.indexed.to_be_bytes());
        value.extend(self.live.to_be_bytes());
        value.push(u8::from(self.doomed));
        value.into()
    }

    /// Decodes a segment's state. Returns `None` for a value that this version never writes.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        match value.split_first()? {
            (&VALUE_VERSION, rest) if rest.len() == 17 => {
                let doomed = match rest[16] {
                    0 => false,
                    1 => true,
                    _ => return None,
                };
                Some(Self { indexed: u64_at(rest, 0)?, live: u64_at(rest, 8)?, doomed })
            }
            _ => None,
        }
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}
