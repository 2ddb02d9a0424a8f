//! Computes the SHA-256 of each chunk once, however often the client reads it.
//!
//! An upload reads a file to name it and again to send it, and a sync rereads files to detect
//! changes. The client therefore remembers digests by a fingerprint of the content, which is several
//! times faster to compute. The fingerprint is an authentication tag under a key that never leaves
//! this process, so no one can construct two chunks that share one.

use std::num::NonZero;
use std::sync::LazyLock;

use aws_lc_rs::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::sha256::{self, Digest};
use protocol_base::{Cid, Codec};

use crate::hash_queue::HashQueue;

/// Shorter chunks cost little to hash again, and would displace longer ones.
pub const REMEMBERED_BYTES_MIN: usize = 32 << 10;
/// This covers 64 GiB of files in about 6 MiB.
const REMEMBERED_MAX: NonZero<usize> = NonZero::new(1 << 16).expect("it is not zero");

type Fingerprint = [u8; 16];

static QUEUE: LazyLock<Option<HashQueue>> =
    LazyLock::new(|| (sha256::lanes() > 1).then(HashQueue::start).flatten());

/// Returns the CID of a block.
pub fn cid(codec: Codec, bytes: &[u8]) -> Cid {
    Cid::from_digest(codec, digests(&[bytes])[0])
}

/// Announces that a block of `transfer` is on its way to [`concurrent_cid`].
pub fn announce_block(transfer: Cid) {
    if let Some(queue) = QUEUE.as_ref() {
        queue.announce(transfer);
    }
}

/// Like [`cid`], for blocks that arrive on several threads at once. They share vector lanes, if the processor has any.
/// A block that was announced for a `transfer` may wait briefly for others.
pub fn concurrent_cid(
    codec: Codec,
    bytes: &(impl AsRef<[u8]> + Clone + Send + 'static),
    transfer: Option<Cid>,
) -> Cid {
    let hash = |new: &[&[u8]]| match (new, QUEUE.as_ref()) {
        ([chunk], Some(queue)) if chunk.len() >= REMEMBERED_BYTES_MIN => {
            vec![queue.digest(transfer, bytes.clone())]
        }
        (_, queue) => {
            if let Some((queue, transfer)) = queue.zip(transfer) {
                queue.withdraw(transfer);
            }
            sha256::digest_each(new)
        }
    };
    Cid::from_digest(codec, recall_or_hash(&[bytes.as_ref()], hash)[0])
}

/// Returns the SHA-256 of each chunk.
pub fn digests(chunks: &[&[u8]]) -> Vec<Digest> {
    recall_or_hash(chunks, sha256::digest_each)
}

/// `hash` receives the chunks whose digests are not remembered.
fn recall_or_hash(chunks: &[&[u8]], hash: impl FnOnce(&[&[u8]]) -> Vec<Digest>) -> Vec<Digest> {
    let fingerprints: Vec<_> = chunks.iter().map(|chunk| fingerprint(chunk)).collect();
    let recall =
        |fingerprint: &Option<Fingerprint>| remembered().get(fingerprint.as_ref()?).copied();
    let recalled: Vec<_> = fingerprints.iter().map(recall).collect();
    let new = chunks.iter().zip(&recalled).filter(|(_, digest)| digest.is_none());
    let new: Vec<_> = new.map(|(chunk, _)| *chunk).collect();
    let mut computed = hash(&new).into_iter();
    let complete = |(fingerprint, digest): (Option<Fingerprint>, Option<Digest>)| {
        let digest = digest.or_else(|| computed.next()).expect("each new chunk was hashed");
        if let Some(fingerprint) = fingerprint {
            remembered().put(fingerprint, digest);
        }
        digest
    };
    fingerprints.into_iter().zip(recalled).map(complete).collect()
}

fn remembered() -> MutexGuard<'static, LruCache<Fingerprint, Digest>> {
    static DIGESTS: LazyLock<Mutex<LruCache<Fingerprint, Digest>>> =
        LazyLock::new(|| Mutex::new(LruCache::sparse(REMEMBERED_MAX)));
    DIGESTS.lock()
}

/// Returns `None` if the chunk is not to be remembered.
fn fingerprint(chunk: &[u8]) -> Option<Fingerprint> {
    static KEY: LazyLock<Option<LessSafeKey>> = LazyLock::new(|| {
        // Some ARM processors lack the carry-less multiplication that makes GCM fast.
        let cipher = if cfg!(target_arch = "x86_64") { &AES_256_GCM } else { &CHACHA20_POLY1305 };
        let mut key = [0; 32];
        aws_lc_rs::rand::fill(&mut key).ok()?;
        UnboundKey::new(cipher, &key).ok().map(LessSafeKey::new)
    });
    if chunk.len() < REMEMBERED_BYTES_MIN {
        return None;
    }
    // Repeating the nonce is safe, because nothing is encrypted and no tag is revealed.
    let nonce = Nonce::assume_unique_for_key([0; 12]);
    let tag = KEY.as_ref()?.seal_in_place_separate_tag(nonce, Aad::from(chunk), &mut []).ok()?;
    tag.as_ref().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::{Cid, Codec, REMEMBERED_BYTES_MIN, concurrent_cid, digests, sha256};

    #[test]
    fn remembered_and_new_chunks_get_their_own_digests() {
        let zeros = vec![0; REMEMBERED_BYTES_MIN + 1];
        let mut flipped = zeros.clone();
        flipped[REMEMBERED_BYTES_MIN] = 1;
        let chunks: [&[u8]; 6] = [&zeros, b"short", &flipped, &zeros[1..], &zeros, b""];
        for count in [1, 3, 6, 6] {
            let expected: Vec<_> = chunks[..count].iter().map(|it| sha256::digest(it)).collect();
            assert_eq!(digests(&chunks[..count]), expected);
        }
    }

    #[test]
    fn a_queued_block_keeps_its_cid() {
        for length in [0, REMEMBERED_BYTES_MIN - 1, REMEMBERED_BYTES_MIN, 1 << 20, 1 << 20] {
            let block = vec![7; length];
            assert_eq!(concurrent_cid(Codec::Raw, &block, None), Cid::of(Codec::Raw, &block));
        }
    }
}
