//! A catalog head: the signed announcement of a catalog's version, small enough to gossip.
//!
//! Heads of one cluster are ordered by epoch, sequence and issue time. Only the latest counts, so
//! replaying an old head has no effect. A head reveals nothing about individual entries.

use bytes::Bytes;
use protocol_base::cluster_key::{ClusterKey, PublicKey, Signed};
use protocol_base::format::{blob, decode, encode};
use protocol_base::limits::{
    ADDRESS_BYTES_MAX, CATALOG_CONTACTS_MAX, CATALOG_EXPIRY, CATALOG_HEAD_BYTES_MAX,
    CLUSTER_PEERS_MAX,
};
use protocol_base::{ClusterId, PeerId, WallTime};
use protocol_metadata::metadata::DisplayName;
use serde::{Deserialize, Serialize};

use super::CatalogError;

/// Bits allowed for a sequence; an epoch gets the rest of 64. No honest cluster exceeds either.
pub(super) const SEQUENCE_BITS: u32 = 48;

/// A catalog's version. Later versions compare greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CatalogVersion {
    /// Incremented whenever the catalog starts over.
    pub epoch: u64,
    /// The number of the latest change.
    pub sequence: u64,
}

/// A cluster's announcement of its catalog. Its encoding is frozen (see [`protocol_base::format`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The signing key, from which the cluster id is derived.
    pub key: PublicKey,
    /// The cluster's display name, which need not be unique.
    pub name: DisplayName,
    /// The catalog's version.
    pub version: CatalogVersion,
    /// Number of entries in the catalog.
    pub entries: u64,
    /// Number of peers in the cluster.
    pub peers: u32,
    /// Multiaddresses of some of the cluster's peers, each ending in `/p2p/<peer id>`.
    pub contacts: Vec<String>,
    /// When the head was issued, by the signer's clock.
    pub issued: WallTime,
}

/// An encoded head and its signature.
#[derive(Serialize, Deserialize)]
struct SignedHead {
    #[serde(with = "blob")]
    head: Bytes,
    #[serde(with = "blob")]
    signature: Bytes,
}

/// Returns whether a cluster whose last head was issued at `issued` is presumed gone.
pub(super) fn is_expired(issued: WallTime, wall: WallTime) -> bool {
    wall.since(issued) > CATALOG_EXPIRY
}

impl Head {
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.key.cluster()
    }

    /// Returns the key that orders the heads of one cluster.
    #[must_use]
    pub const fn order(&self) -> (CatalogVersion, WallTime) {
        (self.version, self.issued)
    }

    /// Returns whether this is a *closing head*, with which a cluster says that it no longer publishes
    /// to everyone.
    #[must_use]
    pub const fn is_closing(&self) -> bool {
        self.peers == 0 && self.contacts.is_empty()
    }

    /// Returns whether the head is so old that its cluster is presumed gone.
    pub(super) fn has_expired(&self, wall: WallTime) -> bool {
        is_expired(self.issued, wall)
    }

    /// Returns the peer ids of the contacts.
    pub fn speakers(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.contacts.iter().filter_map(|contact| contact.rsplit_once("/p2p/")?.1.parse().ok())
    }

    /// Selects the contacts for a head from the addresses of `peers`.
    ///
    /// Public and relay addresses come first, and the peers take turns. It skips other ports and
    /// protocols of a host already listed.
    #[must_use]
    pub fn contacts_of(peers: &[(PeerId, &[String])]) -> Vec<String> {
        protocol_base::address::for_contacts(peers, CATALOG_CONTACTS_MAX)
    }

    /// Returns whether an address is acceptable as a contact.
    #[must_use]
    pub fn can_name(contact: &str) -> bool {
        contact.len() <= ADDRESS_BYTES_MAX && contact.is_ascii() && contact.starts_with('/')
    }

    /// Encodes and signs the head.
    ///
    /// # Errors
    /// [`CatalogError::Format`] if the contacts do not fit.
    pub fn sign(&self, key: &ClusterKey) -> Result<Bytes, CatalogError> {
        let head = encode("a catalog head", self, CATALOG_HEAD_BYTES_MAX)?;
        let signature = Bytes::copy_from_slice(&key.sign(Signed::Head, &head));
        Ok(encode(
            "a signed catalog head",
            &SignedHead { head, signature },
            CATALOG_HEAD_BYTES_MAX,
        )?)
    }

    /// Decodes and verifies a signed head from any source. Cost: about 50 µs, less for malformed
    /// input.
    ///
    /// # Errors
    /// [`CatalogError`] if it is too long, malformed or not signed by its cluster, or if its
    /// contacts or version are invalid.
    pub fn checked(bytes: &[u8]) -> Result<Self, CatalogError> {
        let signed: SignedHead = decode("a signed catalog head", bytes, CATALOG_HEAD_BYTES_MAX)?;
        let head: Self = decode("a catalog head", &signed.head, CATALOG_HEAD_BYTES_MAX)?;
        if !head.key.verify(Signed::Head, &signed.head, &signed.signature) {
            return Err(CatalogError::Signature { what: "a catalog head" });
        }
        let CatalogVersion { epoch, sequence } = head.version;
        if epoch >> (u64::BITS - SEQUENCE_BITS) != 0 || sequence >> SEQUENCE_BITS != 0 {
            return Err(CatalogError::Standing);
        }
        let are_speakers = head.speakers().count() == head.contacts.len();
        let are_few =
            head.contacts.len() <= CATALOG_CONTACTS_MAX && head.peers as usize <= CLUSTER_PEERS_MAX;
        if are_few && are_speakers && head.contacts.iter().all(|contact| Self::can_name(contact)) {
            Ok(head)
        } else {
            Err(CatalogError::Contacts)
        }
    }
}
