//! The fixed-size identifiers of peers, clusters and block owners.
//!
//! Serde encodes their bytes, for use in binary formats. `Display` and `FromStr` handle the one
//! text form of each. Random ids are generated in `node`.

use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::cid::{Cid, Codec};

/// The bytes that precede an Ed25519 key in a libp2p peer id: a 36-byte identity multihash around
/// the Protobuf `PublicKey { type: Ed25519, data }`. Source: libp2p specs, `peer-ids/peer-ids.md`.
const PEER_ID_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// The text is not a valid id of the expected type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not {expected}")]
pub struct IdError {
    text: String,
    expected: &'static str,
}

/// A peer's Ed25519 public key. The text form is its libp2p peer id, `12D3Koo…`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PeerId([u8; 32]);

impl PeerId {
    #[must_use]
    pub const fn from_public_key(key: [u8; 32]) -> Self {
        Self(key)
    }

    #[must_use]
    pub const fn public_key(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the binary libp2p peer id, a multihash that wraps the key.
    #[must_use]
    pub fn to_libp2p_bytes(&self) -> [u8; 38] {
        let mut bytes = [0; 38];
        bytes[..6].copy_from_slice(&PEER_ID_PREFIX);
        bytes[6..].copy_from_slice(&self.0);
        bytes
    }

    /// Parses a binary libp2p peer id. Returns `None` unless it holds an Ed25519 key.
    #[must_use]
    pub fn from_libp2p_bytes(bytes: &[u8]) -> Option<Self> {
        let key = bytes.strip_prefix(&PEER_ID_PREFIX)?;
        Some(Self(key.try_into().ok()?))
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bs58::encode(self.to_libp2p_bytes()).into_string())
    }
}

impl fmt::Debug for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for PeerId {
    type Err = IdError;

    fn from_str(text: &str) -> Result<Self, IdError> {
        let mut bytes = [0; 38];
        // The fixed buffer bounds the decoding, however long the text is.
        match bs58::decode(text).onto(&mut bytes) {
            Ok(38) => Self::from_libp2p_bytes(&bytes),
            Ok(_) | Err(_) => None,
        }
        .ok_or_else(|| IdError { text: truncated(text), expected: "a peer id (12D3Koo…)" })
    }
}

/// A cluster's id. The text form is 32 lowercase hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId([u8; 16]);

/// The id of an upload, which owns references to blocks. The text form is 32 lowercase hexadecimal
/// digits.
///
/// A block is kept while any owner references it, so releasing one upload does not affect the
/// blocks that it shares with others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OwnerId([u8; 16]);

impl OwnerId {
    /// A pseudo-owner for a block that replaces a corrupt replica. It adds no reference, so the
    /// block is stored only if it already has one.
    pub const REPAIR: Self = Self([0; 16]);
}

macro_rules! hex_id {
    ($name:ident, $expected:literal) => {
        impl $name {
            #[must_use]
            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(bytes)
            }

            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; 16] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&hex::encode(self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = IdError;

            fn from_str(text: &str) -> Result<Self, IdError> {
                let error = || IdError { text: truncated(text), expected: $expected };
                let digits = text.as_bytes();
                if digits.len() != 32 || !digits.iter().all(|d| matches!(d, b'0'..=b'9' | b'a'..=b'f')) {
                    return Err(error());
                }
                let mut bytes = [0; 16];
                hex::decode_to_slice(digits, &mut bytes).map_err(|_| error())?;
                Ok(Self(bytes))
            }
        }
    };
}

impl ClusterId {
    /// Derives a cluster's id from its Ed25519 public key, as the first half of a SHA-256. Finding
    /// another key with a given id takes 2^128 attempts.
    #[must_use]
    pub fn of_key(key: &[u8; 32]) -> Self {
        let named = [b"shoal cluster".as_slice(), key].concat();
        let digest = Cid::of(Codec::Raw, &named);
        let (half, _) = digest.digest().split_first_chunk().unwrap_or((&[0; 16], &[]));
        Self(*half)
    }
}

hex_id!(ClusterId, "a cluster id (32 hexadecimal digits)");
hex_id!(OwnerId, "an owner id (32 hexadecimal digits)");

/// Truncates `text` to 80 characters for an error message.
fn truncated(text: &str) -> String {
    text.chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use super::{ClusterId, PeerId};

    #[test]
    fn a_peer_id_has_the_libp2p_text_form() {
        // The libp2p id of every Ed25519 key starts with 12D3Koo.
        let peer = PeerId::from_public_key([0; 32]);
        let text = peer.to_string();
        assert!(text.starts_with("12D3Koo"), "{text}");
        assert_eq!(text.parse(), Ok(peer));
    }

    #[test]
    fn rejects_invalid_text() {
        for text in
            ["", "12D3Koo", "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG", &"1".repeat(10_000)]
        {
            assert!(text.parse::<PeerId>().is_err(), "{text}");
        }
        for text in [
            "",
            "0",
            &"g".repeat(32),
            &"A".repeat(32),
            &"0".repeat(33),
            "é0000000000000000000000000000000",
        ] {
            assert!(text.parse::<ClusterId>().is_err(), "{text}");
        }
        assert_eq!("00ff".repeat(8).parse::<ClusterId>().unwrap().to_string(), "00ff".repeat(8));
    }
}
