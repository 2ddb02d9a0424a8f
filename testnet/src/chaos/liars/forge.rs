//! Encodes and signs catalog heads and entries without validating them.
//!
//! The wire structures are duplicated here because the daemon's own types reject invalid values.

use std::collections::BTreeMap;
use std::time::SystemTime;

use bytes::Bytes;
use libp2p::identity::Keypair;
use protocol_base::format::{Blob, encode};
use protocol_base::{Cid, ClusterId, Codec, WallTime};
use protocol_federation::catalog::{CatalogVersion, EntryId};
use serde::Serialize;

/// Above every limit that a daemon enforces.
const BYTES_MAX: usize = 4 << 20;

/// A catalog head, with its fields in wire order.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Head {
    pub(super) key: [u8; 32],
    pub(super) name: String,
    pub(super) version: CatalogVersion,
    pub(super) entries: u64,
    pub(super) peers: u32,
    pub(super) contacts: Vec<String>,
    pub(super) issued: WallTime,
}

/// A catalog entry, with its fields in wire order.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Entry {
    pub(super) epoch: u64,
    pub(super) sequence: u64,
    pub(super) bucket: String,
    pub(super) key: String,
    pub(super) root: Cid,
    pub(super) size: u64,
    pub(super) content_type: String,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) modified: WallTime,
}

/// Mirrors the first variants of the overlay response, so that `Entries` gets the right tag.
#[derive(Serialize)]
enum OverlayResponse<'a> {
    #[expect(dead_code, reason = "reserves variant index 0")]
    Heads,
    #[expect(dead_code, reason = "reserves variant index 1")]
    Reconcile,
    Entries(&'a [(Entry, Blob)]),
}

/// Returns the system time, which all test daemons share.
pub(super) fn now() -> WallTime {
    #[expect(clippy::disallowed_methods, reason = "real processes run in real time")]
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    WallTime::from_unix_millis(u64::try_from(since.as_millis()).unwrap_or(0))
}

fn bytes(value: &impl Serialize) -> anyhow::Result<Bytes> {
    Ok(encode("a forgery", value, BYTES_MAX)?)
}

pub(super) fn id_of(entry: &Entry) -> anyhow::Result<EntryId> {
    Ok(EntryId(*Cid::of(Codec::Raw, &bytes(entry)?).digest()))
}

/// Encodes a response that contains these entries.
pub(super) fn entries(entries: &[(Entry, Blob)]) -> anyhow::Result<Bytes> {
    bytes(&OverlayResponse::Entries(entries))
}

/// A cluster's signing key.
pub(super) struct Signer(Keypair);

impl Signer {
    pub(super) fn new() -> Self {
        Self(Keypair::generate_ed25519())
    }

    pub(super) fn key(&self) -> [u8; 32] {
        let key = self.0.public().try_into_ed25519().map(|key| key.to_bytes());
        key.unwrap_or_default()
    }

    pub(super) fn cluster(&self) -> ClusterId {
        ClusterId::of_key(&self.key())
    }

    /// Builds a valid head.
    pub(super) fn head(&self, name: &str, entries: u64, contact: &str) -> Head {
        Head {
            key: self.key(),
            name: name.to_owned(),
            version: CatalogVersion { epoch: 1, sequence: entries },
            entries,
            peers: 1,
            contacts: vec![contact.to_owned()],
            issued: now(),
        }
    }

    fn sign(&self, what: &str, message: &[u8]) -> anyhow::Result<Blob> {
        let signature = self.0.sign(&[what.as_bytes(), b"\0", message].concat())?;
        Ok(Blob(signature.into()))
    }

    /// Signs a head with this key, even if the head names another.
    pub(super) fn sign_head(&self, head: &Head) -> anyhow::Result<Bytes> {
        let head = bytes(head)?;
        let signature = self.sign("shoal catalog head 1", &head)?;
        bytes(&(Blob(head), signature))
    }

    pub(super) fn sign_entry(&self, entry: Entry) -> anyhow::Result<(Entry, Blob)> {
        let signature = self.sign("shoal catalog entry 1", &id_of(&entry)?.0)?;
        Ok((entry, signature))
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec};
    use protocol_federation::catalog::{Head as HonestHead, OverlayResponse, PublicKey};

    use super::{Entry, Signer, entries, id_of, now};

    #[test]
    fn valid_forgeries_pass_verification() {
        let signer = Signer::new();
        let contact =
            "/ip4/127.0.0.1/tcp/1/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";
        let head = signer.head("forged", 1, contact);
        let checked = HonestHead::checked(&signer.sign_head(&head).unwrap()).unwrap();
        assert_eq!((checked.cluster(), checked.entries), (signer.cluster(), 1));
        let entry = Entry {
            epoch: 1,
            sequence: 1,
            bucket: "forged".to_owned(),
            key: "a\u{1b}[2Jb".to_owned(),
            root: Cid::of(Codec::Raw, b""),
            size: 0,
            content_type: "text/plain".to_owned(),
            tags: [("a".to_owned(), "b".to_owned())].into(),
            modified: now(),
        };
        let id = id_of(&entry).unwrap();
        let encoded = entries(&[signer.sign_entry(entry).unwrap()]).unwrap();
        let OverlayResponse::Entries(mut encoded) = OverlayResponse::decode(&encoded).unwrap()
        else {
            panic!("{encoded:?}")
        };
        let (found, _) = encoded.remove(0).checked(&PublicKey::from_bytes(signer.key())).unwrap();
        assert_eq!(found, id);
    }
}
