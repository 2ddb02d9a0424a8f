//! S3 access keys. They need feature level 2.
//!
//! A key is a token plus a row with its credentials, so it is listed, revoked and expired like a
//! token. The secret is stored in plain text, because verifying a signature needs it.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::{Label, UserName};

/// What every access key begins with.
const PREFIX: &str = "SH";

/// The public half of an S3 key. Its text is `SH` and 18 upper-case hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3AccessKey(pub [u8; 9]);

impl S3AccessKey {
    /// Parses the text form. Every key has exactly one.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = u128::from_str_radix(text.strip_prefix(PREFIX)?, 16).ok()?;
        let key = Self(*number.to_be_bytes().last_chunk()?);
        (key.to_string() == text).then_some(key)
    }

    /// Returns what the key's token has in place of a SHA-256 hash. No text is known to hash to it,
    /// so the key cannot be used as a bearer token.
    pub(super) fn token_hash(self) -> [u8; 32] {
        let mut hash = [0; 32];
        hash[..self.0.len()].copy_from_slice(&self.0);
        hash
    }
}

impl fmt::Display for S3AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)?;
        f.write_str(&hex::encode_upper(self.0))
    }
}

/// The secret half of an S3 key. `Debug` hides it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3SecretKey(pub [u8; 20]);

impl S3SecretKey {
    /// Returns the text that clients sign with: 40 lower-case hexadecimal digits.
    #[must_use]
    pub fn expose(&self) -> String {
        hex::encode(self.0)
    }
}

impl fmt::Debug for S3SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("S3SecretKey(..)")
    }
}

/// The credentials of an S3 key, stored under the id of its token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Credentials {
    /// Names the key in requests.
    pub access_key: S3AccessKey,
    /// Signs requests.
    pub secret_key: S3SecretKey,
}

/// The arguments of [`super::Op::CreateS3Key`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateS3Key {
    /// The user that the key authenticates.
    pub user: UserName,
    /// Random bytes from the proposing peer.
    pub credentials: S3Credentials,
    /// The key's purpose.
    pub label: Label,
    /// Its lifetime in milliseconds, counted from the command's time. `None` never expires.
    pub ttl_ms: Option<u64>,
}
