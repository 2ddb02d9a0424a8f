//! The fragment format, and the conversion between blocks and fragments.
//!
//! A fragment is a big-endian header followed by the polynomial's value: version (1 byte), coding
//! (1), point (2), block length (4) and checksum (8). The checksum ties the fragment to its block's
//! digest, so the store can check a fragment alone. Only decoding proves that it is right.

use bytes::Bytes;

use super::class::Coding;
use super::polynomial::{LANE_BYTES, Point, evaluate, has_value, interpolate};
use crate::Cid;
use crate::limits::BLOCK_BYTES_MAX;
use crate::record::checksum;

const VERSION: u8 = 1;
/// The header's fields before the checksum.
const FIELD_BYTES: usize = 8;
const HEADER_BYTES: usize = FIELD_BYTES + 8;

/// One holder's share of a coded block. Its header is valid, but its content is unverified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    header: FragmentHeader,
    bytes: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FragmentHeader {
    coding: Coding,
    point: Point,
    block_bytes: u32,
}

impl FragmentHeader {
    /// Parses the header of a whole fragment, whose length must fit it.
    fn of(fragment: &[u8]) -> Option<Self> {
        let [VERSION, coding, high, low, a, b, c, d] = *fragment.first_chunk()? else {
            return None;
        };
        let header = Self {
            coding: Coding::from_byte(coding)?,
            point: Point::new(u16::from_be_bytes([high, low]))?,
            block_bytes: u32::from_be_bytes([a, b, c, d]),
        };
        let is_valid = header.block_bytes <= BLOCK_BYTES_MAX
            && fragment.len() == HEADER_BYTES + header.value_bytes();
        is_valid.then_some(header)
    }

    fn encode(self) -> [u8; FIELD_BYTES] {
        let ([high, low], [a, b, c, d]) =
            (self.point.element().to_be_bytes(), self.block_bytes.to_be_bytes());
        [VERSION, self.coding.to_byte(), high, low, a, b, c, d]
    }

    /// Returns the length of one coefficient, and so of the value.
    fn value_bytes(self) -> usize {
        let lanes = (self.block_bytes as usize).div_ceil(self.coding.needed() * LANE_BYTES);
        lanes.max(1) * LANE_BYTES
    }

    fn checksum(self, digest: &[u8; 32], value: &[u8]) -> [u8; 8] {
        let parts: [&[u8]; 3] = [digest, &self.encode(), &checksum(value).to_be_bytes()];
        checksum(&parts.concat()).to_be_bytes()
    }
}

impl Fragment {
    /// Computes the fragment at `point` of a block that the caller has verified against `cid`.
    /// Returns `None` if the block exceeds [`BLOCK_BYTES_MAX`]. Cost: about 0.1 ms per MiB.
    #[must_use]
    pub fn derive(cid: &Cid, block: &[u8], coding: Coding, point: Point) -> Option<Self> {
        let block_bytes = u32::try_from(block.len()).ok().filter(|len| *len <= BLOCK_BYTES_MAX)?;
        let header = FragmentHeader { coding, point, block_bytes };
        let mut bytes = vec![0; HEADER_BYTES + header.value_bytes()];
        let (head, value) = bytes.split_at_mut(HEADER_BYTES);
        evaluate(block, point, value.as_chunks_mut().0);
        head[..FIELD_BYTES].copy_from_slice(&header.encode());
        head[FIELD_BYTES..].copy_from_slice(&header.checksum(cid.digest(), value));
        Some(Self { header, bytes: bytes.into() })
    }

    /// Returns `None` if the header or the length is invalid. The checksum is not read.
    #[must_use]
    pub fn parse(bytes: Bytes) -> Option<Self> {
        Some(Self { header: FragmentHeader::of(&bytes)?, bytes })
    }

    /// Returns whether `bytes` are a fragment in this coding whose checksum fits them and `digest`.
    pub(crate) fn is_intact(digest: &[u8; 32], coding: Coding, bytes: &[u8]) -> bool {
        FragmentHeader::of(bytes).is_some_and(|header| {
            let (head, value) = bytes.split_at(HEADER_BYTES);
            header.coding == coding && head[FIELD_BYTES..] == header.checksum(digest, value)
        })
    }

    #[must_use]
    pub const fn coding(&self) -> Coding {
        self.header.coding
    }

    #[must_use]
    pub const fn point(&self) -> Point {
        self.header.point
    }

    /// Returns the length of the whole block.
    #[must_use]
    pub const fn block_bytes(&self) -> u32 {
        self.header.block_bytes
    }

    /// Computes the fragment of `block` again, and returns whether it equals this one.
    #[must_use]
    pub fn is_derived_from(&self, block: &[u8]) -> bool {
        block.len() == self.header.block_bytes as usize
            && has_value(block, self.point(), self.bytes[HEADER_BYTES..].as_chunks().0)
    }

    /// Returns the stored form.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }
}

/// Decodes each subset of `k` fragments that includes the last one. The caller verifies the
/// results, and calls again with one more fragment if none is the block. Pass at most 16.
pub fn decodings(fragments: &[Fragment]) -> impl Iterator<Item = Bytes> + '_ {
    fragments.split_last().into_iter().flat_map(|(last, others)| {
        let subsets = (0..1_u32 << others.len().min(16))
            .filter(|subset| subset.count_ones() as usize + 1 == last.coding().needed());
        subsets.filter_map(move |subset| {
            let chosen = others.iter().zip(0..16).filter(|(_, bit)| subset & (1 << bit) != 0);
            decode(&chosen.map(|(fragment, _)| fragment).chain([last]).collect::<Vec<_>>())
        })
    })
}

/// Returns `None` if the fragments disagree about the block or repeat a point.
fn decode(fragments: &[&Fragment]) -> Option<Bytes> {
    let first = fragments.first()?.header;
    let mut points = Vec::with_capacity(fragments.len());
    for Fragment { header, .. } in fragments {
        if (FragmentHeader { point: first.point, ..*header }) != first
            || points.contains(&header.point)
        {
            return None;
        }
        points.push(header.point);
    }
    let mut block = Vec::with_capacity(fragments.len() * first.value_bytes());
    for fragment in fragments {
        block.extend_from_slice(&fragment.bytes[HEADER_BYTES..]);
    }
    interpolate(&points, block.as_chunks_mut().0);
    block.truncate(first.block_bytes as usize);
    Some(block.into())
}
