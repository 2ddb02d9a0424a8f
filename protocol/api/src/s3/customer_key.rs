//! Encryption with a key that the client supplies (SSE-C).
//!
//! Each object has a random key, which is stored only encrypted with the customer's key. Its content
//! is AES-256-CTR, which keeps lengths and allows ranges. The CID authenticates the ciphertext. Each
//! attempt at a part has a different [`Nonce`], from which its key stream derives.

use core::fmt;

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::{aead, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Fault, Kind, OwnerId};
use protocol_metadata::metadata::s3::{Checksum, Manifest};
use serde::{Deserialize, Serialize};

const KEY_BYTES: usize = 32;
const AES_BLOCK_BYTES: u64 = 16;

/// Binds a sealed key to this use and format.
const PURPOSE: &[u8] = b"shoal object key 1";

/// Distinguishes the parts of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nonce([u8; 16]);

impl Nonce {
    /// The nonce of an object as a whole. No upload has this id.
    pub const WHOLE: Self = Self([0; 16]);

    /// Returns the nonce of the part that an upload stores. Upload ids are never reused.
    #[must_use]
    pub const fn of_part(upload: OwnerId) -> Self {
        Self(*upload.as_bytes())
    }
}

/// The key that a client sent. It is never stored.
#[derive(Clone)]
pub struct CustomerKey([u8; KEY_BYTES]);

/// The key of one object or multipart upload.
#[derive(Clone)]
pub struct ObjectKey(hmac::Key);

impl fmt::Debug for CustomerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CustomerKey")
    }
}

impl fmt::Debug for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ObjectKey")
    }
}

fn failed(_: aws_lc_rs::error::Unspecified) -> Fault {
    Fault::new(Kind::Internal, "the cipher failed")
}

impl CustomerKey {
    #[must_use]
    pub const fn new(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    fn cipher(&self) -> Result<aead::LessSafeKey, Fault> {
        aead::UnboundKey::new(&aead::AES_256_GCM, &self.0)
            .map(aead::LessSafeKey::new)
            .map_err(failed)
    }

    /// Makes an object key from `secret`. Also returns its stored form: the nonce, the encrypted
    /// secret and the tag, in Base64. Both arguments must be random.
    ///
    /// # Errors
    /// [`Kind::Internal`] if the cipher fails.
    pub fn seal(
        &self,
        secret: [u8; KEY_BYTES],
        nonce: [u8; aead::NONCE_LEN],
    ) -> Result<(ObjectKey, String), Fault> {
        let mut sealed = secret.to_vec();
        let unique = aead::Nonce::assume_unique_for_key(nonce);
        self.cipher()?
            .seal_in_place_append_tag(unique, aead::Aad::from(PURPOSE), &mut sealed)
            .map_err(failed)?;
        Ok((ObjectKey::new(&secret), STANDARD.encode([&nonce[..], &sealed].concat())))
    }

    /// Returns the object key, or `None` if it was sealed with another key.
    #[must_use]
    pub fn open(&self, stored: &str) -> Option<ObjectKey> {
        let mut bytes = STANDARD.decode(stored).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut()?;
        let nonce = aead::Nonce::assume_unique_for_key(*nonce);
        let secret =
            self.cipher().ok()?.open_in_place(nonce, aead::Aad::from(PURPOSE), sealed).ok()?;
        Some(ObjectKey::new(secret))
    }
}

impl ObjectKey {
    fn new(secret: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    fn derive(&self, purpose: u8, input: &[u8; 16]) -> hmac::Tag {
        hmac::sign(&self.0, &[&[purpose], &input[..]].concat())
    }

    /// Encrypts or decrypts the bytes at `offset` of a part, or of an object that has no parts.
    ///
    /// # Errors
    /// [`Kind::Internal`] if the cipher fails.
    pub fn apply(&self, nonce: Nonce, offset: u64, bytes: &[u8]) -> Result<Bytes, Fault> {
        let key = UnboundCipherKey::new(&AES_256, self.derive(0, &nonce.0).as_ref());
        let key = key.and_then(EncryptingKey::ctr).map_err(failed)?;
        // The key stream starts at a whole cipher block.
        let skipped = usize::try_from(offset % AES_BLOCK_BYTES).unwrap_or(0);
        let mut buffer = [&[0; 16][..skipped], bytes].concat();
        let counter = u128::from(offset / AES_BLOCK_BYTES).to_be_bytes();
        key.less_safe_encrypt(&mut buffer, EncryptionContext::Iv128(counter.into()))
            .map_err(failed)?;
        Ok(Bytes::from(buffer).slice(skipped..))
    }

    /// Returns the ETag for content with this MD5. It is the same for a repeated part, and reveals
    /// nothing without the key.
    #[must_use]
    pub fn etag(&self, md5: &[u8; 16]) -> [u8; 16] {
        let tag = self.derive(1, md5);
        core::array::from_fn(|at| tag.as_ref()[at])
    }

    /// Encrypts or decrypts a checksum, which would otherwise identify the content.
    pub fn mask(&self, nonce: Nonce, checksum: &mut Option<Checksum>) {
        let digest = checksum.iter_mut().flat_map(|checksum| &mut checksum.digest);
        digest.zip(self.derive(2, &nonce.0).as_ref()).for_each(|(byte, mask)| *byte ^= mask);
    }
}

/// The part list of an object that has a customer key. Its checksums are masked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedManifest {
    pub parts: Manifest,
    /// One for each part.
    pub nonces: Vec<Nonce>,
}

impl SealedManifest {
    /// Returns the block.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("a part list", self, BLOCK_BYTES_MAX as usize)
    }

    /// Parses the block.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let manifest: Self = decode("a part list", bytes, BLOCK_BYTES_MAX as usize)?;
        if manifest.nonces.len() != manifest.parts.0.len() {
            let detail = "it has not one nonce for each part".to_owned();
            return Err(FormatError::Malformed { what: "a part list", detail });
        }
        Ok(manifest)
    }
}
