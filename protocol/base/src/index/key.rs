//! Encodes and decodes the keys of the block index.
//!
//! A prefix letter selects the kind of key, and its fields follow in lookup order. A block is its
//! digest and codec byte, an owner is 16 bytes, and numbers are big-endian.
//!
//! The table in [`crate::index`] lists every key layout.

use bytes::Bytes;

use super::RowKey;
use crate::placement::Partition;
use crate::{Cid, OwnerId};

/// Size of a block in a key: digest and codec.
const BLOCK_KEY_BYTES: usize = 33;
/// The key of the totals in `Segments`.
pub const TOTALS_KEY: &[u8] = b"t";
/// The key of the scrub cursor in `Segments`.
pub const SCRUB_KEY: &[u8] = b"v";

/// The prefix in `Segments` of the roots that are known to have a lost block.
pub const LOST_KEYS: &[u8] = b"l";
/// The prefix of segment keys.
pub const SEGMENT_KEYS: &[u8] = b"s";

/// Returns the key of a block.
#[must_use]
pub fn block_key(cid: &Cid) -> Bytes {
    Bytes::copy_from_slice(&block_bytes(cid))
}

/// Returns the block at the end of a key.
#[must_use]
pub fn block_in(key: &[u8]) -> Option<Cid> {
    let (codec, digest) = key.last_chunk::<BLOCK_KEY_BYTES>()?.split_last()?;
    Cid::from_form_byte(*codec, digest.try_into().ok()?)
}

/// Returns the owner at the end of a key.
#[must_use]
pub fn owner_in(key: &[u8]) -> Option<OwnerId> {
    Some(OwnerId::from_bytes(*key.last_chunk()?))
}

/// The prefix of the reference keys that sort by block.
pub const REFERENCES: &[u8] = b"c";

/// The prefix of the reference keys that sort by owner.
pub const OWNERS: &[u8] = b"o";

/// Returns the smallest key greater than `key`.
#[must_use]
pub fn key_after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the owner in a reference key that sorts by owner.
#[must_use]
pub fn owner_before_block(key: &[u8]) -> Option<OwnerId> {
    let rest = key.strip_prefix(OWNERS)?;
    Some(OwnerId::from_bytes(*rest.first_chunk()?))
}

/// Returns the two keys of a reference: by block and by owner.
#[must_use]
pub fn reference_keys(cid: &Cid, owner: &OwnerId) -> [Bytes; 2] {
    let block = block_bytes(cid);
    [joined(b"c", &block, owner.as_bytes()), joined(b"o", owner.as_bytes(), &block)]
}

/// Decodes a reference key that sorts by block.
#[must_use]
pub fn reference_in(key: &[u8]) -> Option<RowKey> {
    let rest = key.strip_prefix(REFERENCES)?;
    let (block, owner) = rest.split_at_checked(BLOCK_KEY_BYTES)?;
    let owner = OwnerId::from_bytes(owner.try_into().ok()?);
    Some(RowKey { cid: block_in(block)?, owner })
}

/// Returns the lower bound of a partition's reference keys.
#[must_use]
pub fn references_from(partition: Partition) -> Bytes {
    joined(REFERENCES, &partition.first_digest(), b"")
}

/// Returns the half-open range of a partition's reference keys.
#[must_use]
pub fn references_within(partition: Partition) -> (Bytes, Option<Bytes>) {
    let next = u32::try_from(partition.index() + 1).ok().and_then(Partition::new);
    let until = next.map_or_else(|| range_of(REFERENCES).1, |next| Some(references_from(next)));
    (references_from(partition), until)
}

/// Returns the two keys that mark a block as an owner's root: by block and by owner.
#[must_use]
pub fn root_keys(cid: &Cid, owner: &OwnerId) -> [Bytes; 2] {
    let block = block_bytes(cid);
    [joined(b"r", &block, owner.as_bytes()), joined(b"s", owner.as_bytes(), &block)]
}

/// Returns the key prefix of a block's references.
#[must_use]
pub fn references_of(cid: &Cid) -> Bytes {
    joined(b"c", &block_bytes(cid), b"")
}

/// Returns the key prefix of the owners whose root is this block.
#[must_use]
pub fn roots_of(cid: &Cid) -> Bytes {
    joined(b"r", &block_bytes(cid), b"")
}

/// Returns the key prefix of an owner's references.
#[must_use]
pub fn owned_by(owner: &OwnerId) -> Bytes {
    joined(b"o", owner.as_bytes(), b"")
}

/// Returns the key prefix of an owner's roots.
#[must_use]
pub fn rooted_by(owner: &OwnerId) -> Bytes {
    joined(b"s", owner.as_bytes(), b"")
}

/// Returns the key of a segment.
#[must_use]
pub fn segment_key(number: u32) -> Bytes {
    joined(b"s", &number.to_be_bytes(), b"")
}

/// Returns the number in a segment key.
#[must_use]
pub fn segment_in(key: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(key.strip_prefix(b"s")?.try_into().ok()?))
}

/// Returns the key of a live record in a segment.
#[must_use]
pub fn record_key(number: u32, offset: u64) -> Bytes {
    joined(b"p", &number.to_be_bytes(), &offset.to_be_bytes())
}

/// Returns the key prefix of a segment's live records.
#[must_use]
pub fn records_of(number: u32) -> Bytes {
    joined(b"p", &number.to_be_bytes(), b"")
}

/// Returns the offset in a record key.
#[must_use]
pub fn offset_in(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*key.last_chunk()?))
}

/// Returns the half-open range of keys that start with `prefix`.
#[must_use]
pub fn range_of(prefix: &[u8]) -> (Bytes, Option<Bytes>) {
    let mut until = prefix.to_vec();
    while until.last() == Some(&0xFF) {
        until.pop();
    }
    let until = until.last().copied().map(|last| {
        let end = until.len() - 1;
        until[end] = last + 1;
        Bytes::from(until)
    });
    (Bytes::copy_from_slice(prefix), until)
}

fn block_bytes(cid: &Cid) -> [u8; BLOCK_KEY_BYTES] {
    let mut key = [0; BLOCK_KEY_BYTES];
    key[..32].copy_from_slice(cid.digest());
    key[32] = cid.form_byte();
    key
}

fn joined(tag: &[u8], first: &[u8], second: &[u8]) -> Bytes {
    [tag, first, second].concat().into()
}
