//! The operator's secret, and the file in which it wraps a peer's data key.
//!
//! The file holds the magic, a version, a salt, the encrypted key with its tag, and a checksum. The
//! checksum tells a damaged file from a wrong secret.

use core::fmt;

use super::{DerivedKey, SALT_BYTES, TAG_BYTES};
use crate::record::checksum;

const MAGIC: &[u8] = b"SHOALKEY";
const VERSION: u8 = 1;
const PURPOSE: &str = "shoal data key 1";
const KEY_BYTES: usize = 32;
const HEADER_BYTES: usize = MAGIC.len() + 1 + SALT_BYTES;

/// Why a key cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The secret is too short.
    #[error(
        "it has {0} bytes, but a key needs at least 32; create one with `openssl rand -hex 32`"
    )]
    TooShort(usize),
    /// The secret is too long.
    #[error("it is larger than 64 KiB, so it is probably not a key")]
    TooLong,
    /// The wrapped key fails its checksum.
    #[error("it is damaged")]
    Damaged,
    /// A newer build wrapped the key.
    #[error("it has version {0}; install a newer version of Shoal")]
    Version(u8),
    /// Another secret wrapped the key.
    #[error("it was encrypted with another key")]
    WrongSecret,
}

/// The contents of the operator's key file. `Debug` hides them.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub(super) Vec<u8>);

impl Secret {
    /// The size of the largest key file.
    pub const FILE_BYTES_MAX: u64 = 64 << 10;

    /// Reads a key file. Editors and secret stores add and remove final line breaks, so those after
    /// the first 32 bytes do not count.
    ///
    /// # Errors
    /// [`KeyError::TooShort`], [`KeyError::TooLong`]
    pub fn parse(mut file: &[u8]) -> Result<Self, KeyError> {
        if file.len() < KEY_BYTES {
            return Err(KeyError::TooShort(file.len()));
        }
        if file.len() as u64 > Self::FILE_BYTES_MAX {
            return Err(KeyError::TooLong);
        }
        while let [rest @ .., b'\n' | b'\r'] = file
            && rest.len() >= KEY_BYTES
        {
            file = rest;
        }
        Ok(Self(file.to_vec()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The key of one peer's data. It never changes. `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct DataKey(pub(super) [u8; KEY_BYTES]);

impl DataKey {
    /// Creates a data key from `bytes`, which must be random.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    /// Returns the file that holds this key under `secret`. The salt must be random.
    #[must_use]
    pub fn wrap(&self, secret: &Secret, salt: [u8; SALT_BYTES]) -> Vec<u8> {
        let header = [MAGIC, &[VERSION], &salt].concat();
        let mut file = header.clone();
        DerivedKey::new(&secret.0, &salt, PURPOSE).seal_onto(0, &header, &self.0, &mut file);
        file.extend(checksum(&file).to_be_bytes());
        file
    }

    /// The inverse of [`Self::wrap`].
    ///
    /// # Errors
    /// [`KeyError::Damaged`], [`KeyError::Version`], [`KeyError::WrongSecret`]
    pub fn from_wrapped(file: &[u8], secret: &Secret) -> Result<Self, KeyError> {
        let (body, sum) = file.split_last_chunk().ok_or(KeyError::Damaged)?;
        let rest = body.strip_prefix(MAGIC).filter(|_| checksum(body) == u64::from_be_bytes(*sum));
        match rest.and_then(<[u8]>::first) {
            Some(&VERSION) if body.len() == HEADER_BYTES + KEY_BYTES + TAG_BYTES => {}
            Some(&VERSION) | None => return Err(KeyError::Damaged),
            Some(version) => return Err(KeyError::Version(*version)),
        }
        let (header, tagged) = body.split_at(HEADER_BYTES);
        let key = DerivedKey::new(&secret.0, &header[HEADER_BYTES - SALT_BYTES..], PURPOSE);
        let opened = key.open_tagged(0, header, tagged).and_then(|bytes| bytes.try_into().ok());
        opened.map(Self).ok_or(KeyError::WrongSecret)
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey(..)")
    }
}
