//! SHA-256 of one message, of a stream, or of several messages at once.
//!
//! One message cannot use vector instructions, because each step depends on the last. Several can,
//! with one message in each lane. That pays only on a processor without SHA instructions.

use std::sync::atomic::{AtomicU64, Ordering};

use aws_lc_rs::digest::{Context, SHA256};

pub type Digest = [u8; 32];

/// A pass over all lanes takes less time than hashing its longest message this many times.
pub(crate) const PASS_COST: usize = 3;

static HASHED_BYTES: AtomicU64 = AtomicU64::new(0);
static LANE_BYTES: AtomicU64 = AtomicU64::new(0);

/// Returns how many bytes this process has hashed.
#[must_use]
pub fn hashed_bytes() -> u64 {
    HASHED_BYTES.load(Ordering::Relaxed)
}

/// Returns how many of the hashed bytes shared a pass with other messages.
#[must_use]
pub fn lane_bytes() -> u64 {
    LANE_BYTES.load(Ordering::Relaxed)
}

fn count(bytes: &[u8]) {
    HASHED_BYTES.fetch_add(bytes.len() as u64, Ordering::Relaxed);
}

/// Hashes a message that arrives in pieces.
#[derive(Clone)]
pub struct Hasher(Context);

impl Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        count(bytes);
        self.0.update(bytes);
    }

    #[must_use]
    pub fn finish(self) -> Digest {
        let mut digest = Digest::default();
        digest.copy_from_slice(self.0.finish().as_ref());
        digest
    }
}

impl Default for Hasher {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl std::fmt::Debug for Hasher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hasher").finish_non_exhaustive()
    }
}

#[must_use]
pub fn digest(bytes: &[u8]) -> Digest {
    count(bytes);
    let mut digest = Digest::default();
    digest.copy_from_slice(aws_lc_rs::digest::digest(&SHA256, bytes).as_ref());
    digest
}

/// Returns how many messages this processor hashes at once, which is 1 if it gains nothing from lanes.
#[must_use]
pub fn lanes() -> usize {
    vector::lanes()
}

/// Returns whether one pass over messages of these lengths is faster than hashing each in turn.
pub fn fills_lanes(lengths: impl Iterator<Item = usize>) -> bool {
    let (total, longest) = lengths.fold((0, 1), |(sum, most), it| (sum + it, most.max(it)));
    total >= PASS_COST * longest
}

/// Returns the digest of each message.
#[must_use]
pub fn digest_each(messages: &[&[u8]]) -> Vec<Digest> {
    let mut digests = Vec::with_capacity(messages.len());
    for batch in messages.chunks(lanes()) {
        if fills_lanes(batch.iter().map(|message| message.len())) {
            let bytes = batch.iter().map(|message| message.len() as u64).sum();
            HASHED_BYTES.fetch_add(bytes, Ordering::Relaxed);
            LANE_BYTES.fetch_add(bytes, Ordering::Relaxed);
            digests.extend(vector::digest_each(batch));
        } else {
            digests.extend(batch.iter().map(|message| digest(message)));
        }
    }
    digests
}

#[cfg(all(feature = "sha-lanes", target_arch = "x86_64"))]
mod vector {
    use std::sync::LazyLock;

    use super::{Digest, digest};

    pub(super) fn lanes() -> usize {
        static LANES: LazyLock<usize> = LazyLock::new(|| {
            let is_faster = !is_x86_feature_detected!("sha") && is_x86_feature_detected!("avx2");
            if is_faster && is_correct() { tape_sha256::lane_width() } else { 1 }
        });
        *LANES
    }

    /// Compares the kernel that this processor selects with AWS-LC, because a wrong CID is permanent.
    fn is_correct() -> bool {
        let bytes: Vec<u8> = (0..=u8::MAX).cycle().step_by(7).take(512).collect();
        // The kernel has one path for equal lengths, and another for unequal ones.
        [0, 9].into_iter().all(|step| {
            let lanes = 0..tape_sha256::lane_width();
            let messages: Vec<_> = lanes.map(|lane| &bytes[lane..][..192 + lane * step]).collect();
            digest_each(&messages).into_iter().eq(messages.iter().map(|message| digest(message)))
        })
    }

    pub(super) fn digest_each(messages: &[&[u8]]) -> Vec<Digest> {
        let mut digests = vec![Digest::default(); messages.len()];
        tape_sha256::hash_many(messages, &mut digests);
        digests
    }
}

#[cfg(not(all(feature = "sha-lanes", target_arch = "x86_64")))]
mod vector {
    use super::{Digest, digest};

    pub(super) const fn lanes() -> usize {
        1
    }

    pub(super) fn digest_each(messages: &[&[u8]]) -> Vec<Digest> {
        messages.iter().map(|message| digest(message)).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Digest, Hasher, digest, digest_each, fills_lanes, vector};
    use crate::limits::CHUNK_BYTES;

    /// Checks every path against the first. The kernel also runs where `digest_each` avoids it.
    fn assert_paths_agree(messages: &[&[u8]]) {
        let expected: Vec<Digest> = messages.iter().map(|message| digest(message)).collect();
        assert_eq!(digest_each(messages), expected);
        assert_eq!(vector::digest_each(messages), expected);
        for (message, expected) in messages.iter().zip(expected) {
            let mut hasher = Hasher::default();
            message.chunks(100).for_each(|piece| hasher.update(piece));
            assert_eq!(hasher.finish(), expected);
        }
    }

    proptest! {
        #[test]
        fn all_paths_agree(
            messages in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 0..40),
        ) {
            assert_paths_agree(&messages.iter().map(Vec::as_slice).collect::<Vec<_>>());
        }
    }

    #[test]
    fn all_paths_agree_on_whole_chunks() {
        let chunk = CHUNK_BYTES as usize;
        let bytes: Vec<u8> = (0..251).cycle().take(chunk + 17).collect();
        let messages: Vec<_> = (0..17).map(|start| &bytes[start..][..chunk]).collect();
        assert_paths_agree(&messages);
    }

    #[test]
    fn one_long_message_keeps_short_ones_out_of_the_lanes() {
        assert!(fills_lanes([100; 3].into_iter()));
        for lengths in [&[][..], &[0; 8], &[100; 2], &[100, 9, 9, 9, 9, 9, 9, 9]] {
            assert!(!fills_lanes(lengths.iter().copied()), "{lengths:?}");
        }
    }
}
