//! Turns a block into a record's payload before it reaches the writer, and back after it is read.
//!
//! A payload is compressed first and then encrypted. Each step is optional.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use node_runtime::env::{Disk, Env};
use protocol_base::Cid;
use protocol_base::compression::{compress, decompress, looks_compressible};
use protocol_base::record::{RECORD_HEADER_BYTES, SEALED_HEADER_BYTES, StoredHeader, checksum};
use protocol_base::sealing::{Cipher, Seal};

use super::handle::{Shared, Store};

/// With AES instructions, encrypting or decrypting this much costs no more than a thread handoff.
const INLINE_CIPHER_BYTES_MAX: usize = 128 << 10;

/// The form in which a block is stored.
#[derive(Debug)]
pub(super) struct Payload {
    pub(super) bytes: Bytes,
    /// The length and checksum of the block, if it was compressed.
    pub(super) original: Option<(u32, u64)>,
    pub(super) seal: Option<Seal>,
}

impl Payload {
    const fn plain(bytes: Bytes) -> Self {
        Self { bytes, original: None, seal: None }
    }

    fn compressed(block: &[u8]) -> Option<Self> {
        let original = Some((u32::try_from(block.len()).ok()?, checksum(block)));
        Some(Self { bytes: compress(block)?, original, seal: None })
    }

    fn sealed(self, cipher: &Cipher, cid: &Cid) -> Self {
        let (bytes, seal) = cipher.seal_record(cid, self.original_bytes(), &self.bytes);
        Self { bytes, seal: Some(seal), ..self }
    }

    pub(super) fn original_bytes(&self) -> Option<u32> {
        self.original.map(|(bytes, _)| bytes)
    }
}

impl<E: Env> Store<E> {
    /// Compresses new blocks from now until the store stops.
    pub fn enable_compression(&self) {
        self.shared.compresses.store(true, Ordering::Relaxed);
    }

    pub fn compresses(&self) -> bool {
        self.shared.compresses.load(Ordering::Relaxed)
    }

    /// Returns the form in which to store a block. A small block stays as it is, because the disk
    /// encrypts the values of the index.
    pub(super) async fn pack(&self, cid: Cid, block: Bytes) -> Payload {
        if block.len() < self.shared.settings.small_block_bytes as usize {
            return Payload::plain(block);
        }
        let cipher = self.shared.env.disk().cipher().cloned();
        // Testing the sample costs less than a thread handoff.
        let compresses = self.compresses() && looks_compressible(&block);
        let is_slow = compresses || (cipher.is_some() && block.len() > INLINE_CIPHER_BYTES_MAX);
        let work = move || {
            let compressed = if compresses { Payload::compressed(&block) } else { None };
            let payload = compressed.unwrap_or(Payload::plain(block));
            match &cipher {
                Some(cipher) => payload.sealed(cipher, &cid),
                None => payload,
            }
        };
        if is_slow { self.shared.env.compute(work).await } else { work() }
    }
}

impl<E: Env> Shared<E> {
    /// Returns the length of this store's record headers. A small block is charged as much.
    pub(super) fn header_bytes(&self) -> usize {
        if self.env.is_encrypted() { SEALED_HEADER_BYTES } else { RECORD_HEADER_BYTES }
    }

    /// Returns the block in a record, and a checksum that identifies it: that of the block if it was
    /// compressed, and otherwise the header's. Returns `None` if the payload cannot be decrypted or
    /// decompressed.
    pub(super) async fn unpack(
        &self,
        header: StoredHeader,
        payload: Bytes,
    ) -> Option<(Bytes, u64)> {
        let cipher = self.env.disk().cipher().cloned();
        let is_slow = header.original_bytes.is_some()
            || (cipher.is_some() && payload.len() > INLINE_CIPHER_BYTES_MAX);
        let work = move || {
            let payload = match &cipher {
                Some(cipher) => cipher.open_record(&header, payload)?,
                None => header.seal.is_none().then_some(payload)?,
            };
            let Some(original_bytes) = header.original_bytes else {
                return Some((payload, header.record.payload_checksum));
            };
            let block = decompress(&payload, original_bytes)?;
            let sum = checksum(&block);
            Some((block, sum))
        };
        if is_slow { self.env.compute(work).await } else { work() }
    }
}
