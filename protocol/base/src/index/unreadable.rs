//! The index rows that protect bytes which the store failed to read.
//!
//! They need no feature level. Earlier releases never read these keys, and take a suspect block for a corrupt one.

use bytes::Bytes;

use super::key::block_key;
use crate::Cid;

/// The prefix in `Segments` of the locations of suspect blocks.
pub const SUSPECT_KEYS: &[u8] = b"q";
/// The prefix in `Segments` of the [`Gap`] rows.
pub const GAP_KEYS: &[u8] = b"g";

const GAP_VERSION: u8 = 1;

/// Returns the key that holds a suspect block's location.
#[must_use]
pub fn suspect_key(cid: &Cid) -> Bytes {
    [SUSPECT_KEYS, &block_key(cid)].concat().into()
}

/// Returns the key prefix of a segment's gaps.
#[must_use]
pub fn gaps_of(number: u32) -> Bytes {
    [GAP_KEYS, &number.to_be_bytes()].concat().into()
}

/// A range of a segment in which recovery found no intact record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub number: u32,
    pub from: u64,
    pub until: u64,
    /// Whether references to blocks in the range may have been lost with the index.
    pub index_lost: bool,
    /// A checksum of what the last retry read, or 0 if none has run or it met an I/O error.
    pub checksum: u64,
}

impl Gap {
    #[must_use]
    pub fn key(self) -> Bytes {
        [&gaps_of(self.number)[..], &self.from.to_be_bytes()].concat().into()
    }

    #[must_use]
    pub fn encode(self) -> Bytes {
        let head = [GAP_VERSION, self.index_lost.into()];
        [&head[..], &self.until.to_be_bytes(), &self.checksum.to_be_bytes()].concat().into()
    }

    /// Decodes a row. Returns `None` for one that this version never writes.
    #[must_use]
    pub fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (number, from) = key.strip_prefix(GAP_KEYS)?.split_first_chunk()?;
        let [GAP_VERSION, index_lost @ (0 | 1), rest @ ..] = value else { return None };
        let (until, checksum) = rest.split_first_chunk()?;
        Some(Self {
            number: u32::from_be_bytes(*number),
            from: u64::from_be_bytes(from.try_into().ok()?),
            until: u64::from_be_bytes(*until),
            index_lost: *index_lost == 1,
            checksum: u64::from_be_bytes(checksum.try_into().ok()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Gap;

    #[test]
    fn a_gap_keeps_its_stored_form() {
        let gap = Gap { number: 2, from: 3, until: 4, index_lost: true, checksum: 5 };
        assert_eq!(gap.key(), b"g\0\0\0\x02\0\0\0\0\0\0\0\x03"[..]);
        assert_eq!(gap.encode(), b"\x01\x01\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05"[..]);
        assert_eq!(Gap::decode(&gap.key(), &gap.encode()), Some(gap));
    }
}
