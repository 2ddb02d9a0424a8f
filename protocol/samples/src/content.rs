//! Deterministic test content, generated on demand from a seed and an offset.
//!
//! The generator matches the CID vectors in `protocol/tests/vectors`, so uploads can be checked
//! against roots that other programs computed.

use bytes::Bytes;
use futures::{Stream, stream};

/// Size of each piece of a stream.
const PIECE_BYTES: u64 = 256 << 10;

/// A generated file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    /// Determines the bytes.
    pub seed: u32,
    /// Length in bytes.
    pub size: u64,
}

impl Content {
    /// Returns the range `start..end`, clamped to the size of the content.
    #[must_use]
    pub fn slice(&self, start: u64, end: u64) -> Bytes {
        let end = end.min(self.size);
        let mut bytes =
            Vec::with_capacity(usize::try_from(end.saturating_sub(start)).unwrap_or(0) + 8);
        let mut word = start / 4;
        let skip = usize::try_from(start % 4).unwrap_or(0);
        let wanted = usize::try_from(end.saturating_sub(start)).unwrap_or(0);
        while bytes.len() < wanted + skip {
            bytes.extend_from_slice(&self.word(word).to_le_bytes());
            word += 1;
        }
        Bytes::from(bytes).slice(skip..skip + wanted)
    }

    /// Streams the content, holding one piece in memory at a time.
    pub fn stream(self) -> impl Stream<Item = Result<Bytes, std::io::Error>> + Send + 'static {
        stream::iter(
            (0..self.size.div_ceil(PIECE_BYTES))
                .map(move |piece| Ok(self.slice(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES))),
        )
    }

    /// Returns word number `index`: a counter passed through the hash finaliser of the vectors.
    fn word(&self, index: u64) -> u32 {
        #[expect(clippy::cast_possible_truncation, reason = "the counter wraps at 2^32")]
        let count = (index as u32).wrapping_add(1);
        let mut x = self.seed.wrapping_add(count.wrapping_mul(0x9E37_79B9));
        x ^= x >> 16;
        x = x.wrapping_mul(0x85EB_CA6B);
        x ^= x >> 13;
        x = x.wrapping_mul(0xC2B2_AE35);
        x ^ (x >> 16)
    }
}

#[cfg(test)]
mod tests {
    use super::Content;
    use protocol_base::{Cid, Codec};

    #[test]
    fn content_matches_the_cid_vectors() {
        let cid = |size: u32| {
            let content = Content { seed: size, size: size.into() };
            Cid::of(Codec::Raw, &content.slice(0, size.into())).to_string()
        };
        assert_eq!(cid(1), "bafkreiecktbstkjikd3nkoo5g5xuqfxoe5sfc7nf4arvkffpimywisanpi");
        assert_eq!(cid(1000), "bafkreiag6peh5pxzovewr2emvkvlhrcwqpciszqrgoyex4skdcyxowpc7e");
    }

    #[test]
    fn slices_are_parts_of_the_whole() {
        let content = Content { seed: 7, size: 1003 };
        let whole = content.slice(0, 1003);
        for (start, end) in [(0, 1), (1, 2), (3, 1003), (999, 5000), (1003, 1003)] {
            let part = whole.slice(start..end.min(1003));
            assert_eq!(content.slice(start as u64, end as u64), part, "{start}..{end}");
        }
    }
}
