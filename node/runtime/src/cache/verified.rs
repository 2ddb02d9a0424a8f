//! A block whose bytes are known to match its CID.
//!
//! It is constructed by hashing the bytes, or from a block that the local store has verified.

use bytes::Bytes;
use protocol_base::Cid;

use crate::env::Env;

/// A block that has been verified against its CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedBlock {
    cid: Cid,
    bytes: Bytes,
}

impl VerifiedBlock {
    /// Returns `None` if `bytes` do not match the CID. Cost: one SHA-256 of `bytes`.
    #[must_use]
    pub fn check(cid: Cid, bytes: Bytes) -> Option<Self> {
        cid.matches(&bytes).then_some(Self { cid, bytes })
    }

    /// Like [`Self::check`], without blocking the async thread.
    pub async fn verify<E: Env>(env: &E, cid: Cid, bytes: Bytes) -> Option<Self> {
        env.matches(cid, bytes.clone()).await.then_some(Self { cid, bytes })
    }

    /// Wraps bytes returned by `Store::get_verified`.
    pub const fn from_store(cid: Cid, bytes: Bytes) -> Self {
        Self { cid, bytes }
    }

    #[must_use]
    pub const fn cid(&self) -> Cid {
        self.cid
    }

    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }
}
