//! Object contents that cost almost no CPU to produce or check, and that no system can deduplicate.
//!
//! Each 1 MiB chunk is a unique stamp followed by a slice of a shared pool of random bytes. The slice's offset varies
//! too, so that a store gains nothing by compressing neighbouring small objects together.

use std::ops::Range;

use anyhow::ensure;
use bytes::Bytes;
use protocol_base::Prng;
use sha2::{Digest, Sha256};

/// The block size of both Shoal and Garage.
const CHUNK_BYTES: usize = 1 << 20;
const POOL_BYTES: usize = 16 << 20;

/// Object size, object id and chunk offset, as three 64-bit integers.
const STAMP_BYTES: usize = 24;

/// Identifies an object and determines its content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Object {
    pub(crate) size: usize,
    pub(crate) id: usize,
}

impl Object {
    pub(crate) fn key(self) -> String {
        format!("{}-{}", self.size, self.id)
    }
}

/// Generates and checks contents. Clones share the pool.
#[derive(Clone, Debug)]
pub(crate) struct Payloads {
    pool: Bytes,
    /// How many bytes are checked at the end of each chunk.
    checked_tail_bytes: usize,
}

impl Payloads {
    pub(crate) fn new() -> Self {
        let mut prng = Prng::new(1);
        let mut pool = Vec::with_capacity(POOL_BYTES);
        while pool.len() < POOL_BYTES {
            pool.extend_from_slice(&prng.next_u64().to_le_bytes());
        }
        Self { pool: pool.into(), checked_tail_bytes: STAMP_BYTES }
    }

    /// Makes [`Self::check`] compare everything, for benchmarks that have CPU to spare.
    pub(crate) fn checking_every_byte(self) -> Self {
        Self { checked_tail_bytes: CHUNK_BYTES, ..self }
    }

    /// Returns an object's content in pieces, without copying the pool.
    pub(crate) fn pieces(&self, object: Object) -> Vec<Bytes> {
        self.pieces_in(object, 0..object.size)
    }

    /// Like [`Self::pieces`], for a range of whole chunks.
    pub(crate) fn pieces_in(&self, object: Object, range: Range<usize>) -> Vec<Bytes> {
        let starts = range.step_by(CHUNK_BYTES);
        let pieces = starts.flat_map(|start| self.chunk(object, start));
        pieces.filter(|piece| !piece.is_empty()).collect()
    }

    pub(crate) fn sha256(&self, object: Object) -> [u8; 32] {
        let mut hasher = Sha256::new();
        for piece in self.pieces(object) {
            hasher.update(&piece);
        }
        hasher.finalize().into()
    }

    /// Returns the stamp and the remainder of the chunk at offset `start`.
    fn chunk(&self, object: Object, start: usize) -> [Bytes; 2] {
        let length = CHUNK_BYTES.min(object.size - start);
        let fields = [object.size, object.id, start].map(|field| field as u64);
        let stamp: Bytes = fields.into_iter().flat_map(u64::to_le_bytes).take(length).collect();
        let seed = fields.into_iter().fold(0, |seed, field| Prng::new(seed ^ field).next_u64());
        let offset = Prng::new(seed).index(POOL_BYTES - CHUNK_BYTES).unwrap_or(0);
        let remainder = self.pool.slice(offset..offset + length - stamp.len());
        [stamp, remainder]
    }

    /// Checks bytes received at `position`, where they overlap the stamp or the checked tail of a chunk.
    pub(crate) fn check(
        &self,
        object: Object,
        position: usize,
        received: &[u8],
    ) -> anyhow::Result<()> {
        let end = position + received.len();
        ensure!(end <= object.size, "the body is longer than {} bytes", object.size);
        for start in (position - position % CHUNK_BYTES..end).step_by(CHUNK_BYTES) {
            let [stamp, remainder] = self.chunk(object, start);
            let skipped = remainder.len().saturating_sub(self.checked_tail_bytes);
            let tail = (start + stamp.len() + skipped, &remainder[skipped..]);
            for (offset, expected) in [(start, &stamp[..]), tail] {
                let (from, to) = (offset.max(position), (offset + expected.len()).min(end));
                if from < to {
                    let actual = &received[from - position..to - position];
                    let is_equal = actual == &expected[from - offset..to - offset];
                    ensure!(is_equal, "wrong content at offset {from}");
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{CHUNK_BYTES, Object, Payloads};

    #[test]
    fn every_chunk_is_distinct() {
        let payloads = Payloads::new();
        let mut seen = BTreeSet::new();
        for size in [4_096, CHUNK_BYTES, 3 * CHUNK_BYTES] {
            for id in 0..3 {
                let content = payloads.pieces(Object { size, id }).concat();
                assert_eq!(content.len(), size);
                assert!(content.chunks(CHUNK_BYTES).all(|chunk| seen.insert(chunk.to_vec())));
            }
        }
    }

    #[test]
    fn the_full_check_finds_a_wrong_byte_inside_a_chunk() {
        let payloads = Payloads::new().checking_every_byte();
        let object = Object { size: CHUNK_BYTES, id: 1 };
        let mut content = payloads.pieces(object).concat();
        payloads.check(object, 0, &content).unwrap();
        content[CHUNK_BYTES / 2] ^= 1;
        assert!(payloads.check(object, 0, &content).is_err());
    }

    #[test]
    fn the_check_accepts_any_split_and_rejects_other_content() {
        let payloads = Payloads::new();
        let object = Object { size: 2 * CHUNK_BYTES + 10, id: 7 };
        let check = |content: &[u8], step: usize| {
            let mut pieces = content.chunks(step).enumerate();
            pieces.all(|(index, piece)| payloads.check(object, index * step, piece).is_ok())
        };
        let content = payloads.pieces(object).concat();
        for step in [65_536, CHUNK_BYTES - 5, CHUNK_BYTES + 5, 3 * CHUNK_BYTES] {
            assert!(check(&content, step));
            for offset in [0, CHUNK_BYTES - 1, CHUNK_BYTES + 8, object.size - 1] {
                let mut corrupt = content.clone();
                corrupt[offset] ^= 1;
                assert!(!check(&corrupt, step), "offset {offset}, step {step}");
            }
            assert!(!check(&payloads.pieces(Object { id: 8, ..object }).concat(), step));
            assert!(!check(&[&content[..], &[0]].concat(), step));
        }
    }
}
