//! Seals records and database values under a peer's data key.
//!
//! Each message has a 128-bit number. A process counts up from a random start, so a number depends
//! on nothing that a crash can roll back. Its high bits select a derived key and its low bits are
//! the nonce, which keeps each key far below the usage limits of AES-GCM.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use parking_lot::RwLock;

use super::{DataKey, DerivedKey, TAG_BYTES};
use crate::Cid;
use crate::index::block_key;
use crate::record::StoredHeader;

const NUMBER_BYTES: usize = 16;

/// The bytes that encryption adds to a record or a value.
pub const SEAL_BYTES: usize = NUMBER_BYTES + TAG_BYTES;

/// One derived key seals at most 2^20 messages, which is 2 TiB of the largest blocks.
const MESSAGES_PER_KEY_BITS: u32 = 20;

/// Derived keys in memory, at under 1 KiB each. Deriving one again takes microseconds.
const CACHED_KEYS_MAX: usize = 1_024;

const PURPOSE: &str = "shoal seal 1";

/// A message's number, followed by its authentication tag.
pub type Seal = [u8; SEAL_BYTES];

/// Encrypts and decrypts a peer's data. Clones share the message counter.
#[derive(Clone)]
pub struct Cipher(Arc<CipherState>);

struct CipherState {
    data_key: DataKey,
    first_number: u128,
    messages: AtomicU64,
    keys: RwLock<BTreeMap<u128, Arc<DerivedKey>>>,
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher(..)")
    }
}

impl Cipher {
    /// Returns a cipher that numbers its messages from `first_number`. `first_number` must be drawn at random for each
    /// call.
    #[must_use]
    pub fn new(data_key: DataKey, first_number: [u8; NUMBER_BYTES]) -> Self {
        Self(Arc::new(CipherState {
            data_key,
            first_number: u128::from_be_bytes(first_number),
            messages: AtomicU64::new(0),
            keys: RwLock::default(),
        }))
    }

    #[must_use]
    pub fn data_key(&self) -> &DataKey {
        &self.0.data_key
    }

    /// Encrypts a record's payload, which keeps its length. `original_bytes` is as in
    /// [`StoredHeader`].
    #[must_use]
    pub fn seal_record(
        &self,
        cid: &Cid,
        original_bytes: Option<u32>,
        payload: &[u8],
    ) -> (Bytes, Seal) {
        let (sealed, seal) = self.seal(&record_context(cid, original_bytes), payload, 0);
        (sealed.into(), seal)
    }

    /// Decrypts a record's payload, in place unless the buffer is shared. Returns `None` if the
    /// record is not encrypted, was altered or belongs to another block.
    #[must_use]
    pub fn open_record(&self, header: &StoredHeader, payload: Bytes) -> Option<Bytes> {
        let context = record_context(&header.record.cid, header.original_bytes);
        let mut bytes = BytesMut::from(payload);
        self.open(&context, header.seal.as_ref()?, &mut bytes).map(|()| bytes.freeze())
    }

    /// Encrypts the value of a key in a table, and appends its seal.
    #[must_use]
    pub fn seal_value(&self, table: &str, key: &[u8], value: &[u8]) -> Bytes {
        let (mut sealed, seal) = self.seal(&value_context(table, key), value, SEAL_BYTES);
        sealed.extend_from_slice(&seal);
        sealed.into()
    }

    /// The inverse of [`Self::seal_value`]. Returns `None` if the value was altered or belongs to
    /// another key.
    #[must_use]
    pub fn open_value(&self, table: &str, key: &[u8], stored: Bytes) -> Option<Bytes> {
        let mut stored = BytesMut::from(stored);
        let (bytes, seal) = stored.split_last_chunk_mut()?;
        self.open(&value_context(table, key), seal, bytes)?;
        stored.truncate(stored.len() - SEAL_BYTES);
        Some(stored.freeze())
    }

    fn seal(&self, context: &[u8], plain: &[u8], spare_bytes: usize) -> (Vec<u8>, Seal) {
        let count = self.0.messages.fetch_add(1, Ordering::Relaxed);
        let number = self.0.first_number.wrapping_add(count.into());
        let (sealed, tag) = self.key_of(number).seal(number, context, plain, spare_bytes);
        let mut seal = [0; SEAL_BYTES];
        seal[..NUMBER_BYTES].copy_from_slice(&number.to_be_bytes());
        seal[NUMBER_BYTES..].copy_from_slice(&tag);
        (sealed, seal)
    }

    fn open(&self, context: &[u8], seal: &Seal, bytes: &mut [u8]) -> Option<()> {
        let (number, tag) = seal.split_first_chunk()?;
        let number = u128::from_be_bytes(*number);
        self.key_of(number).open(number, context, tag, bytes)
    }

    fn key_of(&self, number: u128) -> Arc<DerivedKey> {
        let id = number >> MESSAGES_PER_KEY_BITS;
        if let Some(key) = self.0.keys.read().get(&id) {
            return Arc::clone(key);
        }
        let key = Arc::new(DerivedKey::new(&self.0.data_key.0, &id.to_be_bytes(), PURPOSE));
        let mut keys = self.0.keys.write();
        if keys.len() >= CACHED_KEYS_MAX {
            keys.pop_first();
        }
        keys.insert(id, Arc::clone(&key));
        key
    }
}

/// Returns the associated data that a record's seal authenticates. The record's position is left out, so that
/// compaction can copy a record without encrypting it again.
fn record_context(cid: &Cid, original_bytes: Option<u32>) -> Vec<u8> {
    [&b"record\0"[..], &block_key(cid), &original_bytes.unwrap_or(0).to_be_bytes()].concat()
}

fn value_context(table: &str, key: &[u8]) -> Vec<u8> {
    [table.as_bytes(), &[0], key].concat()
}
