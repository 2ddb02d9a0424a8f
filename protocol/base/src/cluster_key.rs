//! The cluster's Ed25519 key, which signs its catalog and determines its id.
//!
//! The key is created with the cluster and held by every member. Anyone who knows a cluster id can
//! verify its signatures. The caller supplies the random seed.
//!
//! Source: RFC 8032. Verification is strict, so signatures are not malleable.

use core::fmt;

use ed25519_dalek::{Signature as DalekSignature, Signer as _, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::ClusterId;

/// Size of an Ed25519 signature.
pub const SIGNATURE_BYTES: usize = 64;

/// The type of a signed message. Its prefix prevents a signature from being reused for another
/// type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signed {
    Head,
    Entry,
    Roster,
    Digest,
}

impl Signed {
    const fn prefix(self) -> &'static [u8] {
        match self {
            Self::Head => b"shoal catalog head 1\0",
            Self::Entry => b"shoal catalog entry 1\0",
            Self::Roster => b"shoal roster 1\0",
            Self::Digest => b"shoal catalog digest 1\0",
        }
    }

    fn message(self, bytes: &[u8]) -> Vec<u8> {
        [self.prefix(), bytes].concat()
    }
}

/// The stored and replicated form of a cluster's secret key. `Debug` does not print it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSeed(pub [u8; 32]);

impl fmt::Debug for ClusterSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSeed(..)")
    }
}

/// A cluster's secret signing key.
pub struct ClusterKey(SigningKey);

/// Prints only the public key.
impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterKey").field(&self.public()).finish()
    }
}

impl ClusterKey {
    /// Derives the key from 32 random bytes.
    #[must_use]
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&seed))
    }

    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs deterministically, so every member produces the same signature. Cost: about 20 µs.
    pub fn sign(&self, what: Signed, bytes: &[u8]) -> [u8; SIGNATURE_BYTES] {
        self.0.sign(&what.message(bytes)).to_bytes()
    }
}

/// The key that verifies a cluster's signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the id of the cluster that owns this key.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        ClusterId::of_key(&self.0)
    }

    /// Returns whether `signature` is valid for `bytes`. Cost: about 50 µs.
    #[must_use]
    pub fn verify(&self, what: Signed, bytes: &[u8], signature: &[u8]) -> bool {
        let Ok(signature) = <[u8; SIGNATURE_BYTES]>::try_from(signature) else { return false };
        let Ok(key) = VerifyingKey::from_bytes(&self.0) else { return false };
        key.verify_strict(&what.message(bytes), &DalekSignature::from_bytes(&signature)).is_ok()
    }
}
