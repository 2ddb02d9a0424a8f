//! An *extent* is a part of one peer's segment file. A peer that lacks a large block fetches all that it lacks of that
//! block's extent, in order, so that neither disk seeks between blocks.
//!
//! Surveys find missing blocks by hash, and a plan holds only a sample of a large store. Sorting the plan would
//! therefore not put neighbours together.

use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::{BLOCK_BYTES_MAX, HAS_CIDS_MAX, INVENTORY_MESSAGE_BYTES_MAX};
use protocol_base::{Cid, OwnerId};
use serde::{Deserialize, Serialize};

/// Extents start at multiples of this offset. A hard disk reads this much in the time of some fifty seeks.
pub const EXTENT_BYTES: u64 = 128 << 20;

/// Blocks per extent, so that one request can ask a peer about all of them.
pub const EXTENT_BLOCKS_MAX: usize = HAS_CIDS_MAX;

const FORMAT_NAME: &str = "extent";

/// The readable blocks of one storage class in an extent, in disk order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub blocks: Vec<ExtentBlock>,
}

/// A block or a fragment in an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentBlock {
    #[serde(deserialize_with = "Cid::deserialize_any_form")]
    pub cid: Cid,
    /// One of its owners. Surveys restore the references of the others.
    pub owner: OwnerId,
    pub bytes: u32,
}

impl Extent {
    /// Encodes the extent. [`EXTENT_BLOCKS_MAX`] blocks always fit.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode(FORMAT_NAME, self, INVENTORY_MESSAGE_BYTES_MAX)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let extent: Self = decode(FORMAT_NAME, bytes, INVENTORY_MESSAGE_BYTES_MAX)?;
        let is_valid = extent.blocks.len() <= EXTENT_BLOCKS_MAX
            && extent.blocks.iter().all(|block| block.bytes <= BLOCK_BYTES_MAX);
        is_valid.then_some(extent).ok_or_else(|| FormatError::Malformed {
            what: FORMAT_NAME,
            detail: "a field exceeds its size limit".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, OwnerId};

    use super::{BLOCK_BYTES_MAX, EXTENT_BLOCKS_MAX, Extent, ExtentBlock};

    fn block(bytes: u32) -> ExtentBlock {
        let cid = Cid::from_digest(Codec::Raw, [7; 32]);
        ExtentBlock { cid, owner: OwnerId::from_bytes([9; 16]), bytes }
    }

    #[test]
    fn the_encoding_is_stable() {
        let encoded = Extent { blocks: vec![block(300)] }.encode().unwrap();
        assert_eq!(encoded, [&[1, 1][..], &[7; 32], &[0], &[9; 16], &[0xac, 2]].concat());
    }

    #[test]
    fn the_largest_extent_round_trips_and_larger_ones_are_refused() {
        let largest = block(BLOCK_BYTES_MAX);
        let fragment = ExtentBlock { cid: largest.cid.in_class("2+1".parse().unwrap()), ..largest };
        for (blocks, is_valid) in [
            (vec![fragment; EXTENT_BLOCKS_MAX], true),
            (vec![largest; EXTENT_BLOCKS_MAX + 1], false),
            (vec![block(BLOCK_BYTES_MAX + 1)], false),
        ] {
            let extent = Extent { blocks };
            assert_eq!(Extent::decode(&extent.encode().unwrap()).ok(), is_valid.then_some(extent));
        }
    }
}
