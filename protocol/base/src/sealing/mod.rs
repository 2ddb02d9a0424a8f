//! Encryption at rest: the formats of a peer's data key, records, database values and backups.
//!
//! Everything is sealed with AES-256-GCM under a key derived with HKDF-SHA-256. The operator's
//! [`Secret`] wraps a random [`DataKey`], from which a [`Cipher`] derives the keys of the data.
//! Callers supply all randomness. `docs/internals/protocol.md` specifies the formats.

mod backup;
mod cipher;
mod keys;
#[cfg(test)]
mod sealing_test;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

pub use backup::{BACKUP_MAGIC, BackupDecryptor, BackupEncryptor, DecryptError};
pub use cipher::{Cipher, SEAL_BYTES, Seal};
pub use keys::{DataKey, KeyError, Secret};

/// The length of the random salt in a file's header.
pub const SALT_BYTES: usize = 32;

const TAG_BYTES: usize = 16;

/// An AES-256-GCM key. Its user must not seal two messages with the same number.
struct DerivedKey(LessSafeKey);

impl DerivedKey {
    fn new(material: &[u8], salt: &[u8], purpose: &str) -> Self {
        let extracted = Salt::new(HKDF_SHA256, salt).extract(material);
        let info = [purpose.as_bytes()];
        let key = extracted.expand(&info, &AES_256_GCM).expect("HKDF can produce 32 bytes");
        Self(LessSafeKey::new(key.into()))
    }

    /// Encrypts into a new buffer, which has room for `spare_bytes` more, and returns the tag too.
    fn seal(
        &self,
        number: u128,
        context: &[u8],
        plain: &[u8],
        spare_bytes: usize,
    ) -> (Vec<u8>, [u8; TAG_BYTES]) {
        let mut sealed = vec![0; plain.len() + spare_bytes];
        let mut tag = [0; TAG_BYTES];
        sealed.truncate(plain.len());
        self.0
            .seal_out_of_place_scatter(
                nonce(number),
                Aad::from(context),
                plain,
                &mut sealed,
                &[],
                &mut tag,
            )
            .expect("the buffers have the right lengths");
        (sealed, tag)
    }

    /// Decrypts in place. After `None`, the bytes are garbage.
    fn open(&self, number: u128, context: &[u8], tag: &[u8], bytes: &mut [u8]) -> Option<()> {
        let opened =
            self.0.open_in_place_separate_tag(nonce(number), Aad::from(context), tag, bytes);
        opened.ok().map(drop)
    }

    /// Appends the ciphertext and its tag to `output`.
    fn seal_onto(&self, number: u128, context: &[u8], plain: &[u8], output: &mut Vec<u8>) {
        let (sealed, tag) = self.seal(number, context, plain, 0);
        output.extend_from_slice(&sealed);
        output.extend_from_slice(&tag);
    }

    /// The inverse of [`Self::seal_onto`].
    fn open_tagged(&self, number: u128, context: &[u8], tagged: &[u8]) -> Option<Vec<u8>> {
        let (sealed, tag) = tagged.split_last_chunk::<TAG_BYTES>()?;
        let mut bytes = sealed.to_vec();
        self.open(number, context, tag, &mut bytes).map(|()| bytes)
    }
}

/// Returns the low 96 bits of a message's number.
fn nonce(number: u128) -> Nonce {
    let [_, _, _, _, low @ ..] = number.to_be_bytes();
    let low: [u8; NONCE_LEN] = low;
    Nonce::assume_unique_for_key(low)
}
