//! A catalog entry: the signed description of one public object.
//!
//! It never reveals the object's author, the location of its blocks or any private data.

use bytes::Bytes;
use protocol_base::cluster_key::{ClusterKey, PublicKey, Signed};
use protocol_base::format::{FormatError, blob, decode, encode};
use protocol_base::limits::{
    CATALOG_ENTRY_BYTES_MAX, CATALOG_TAGS_BYTES_MAX, CATALOG_TYPE_BYTES_MAX, KEY_BYTES_MAX,
};
use protocol_base::{Cid, Codec, WallTime};
use protocol_metadata::metadata::{
    BucketName, ContentType, ObjectKey, ObjectVersion, Published, Tags,
};
use serde::{Deserialize, Serialize};

use super::CatalogError;

/// The SHA-256 of an encoded entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EntryId(pub [u8; 32]);

/// The published metadata of a public object. Its encoding is frozen (see [`protocol_base::format`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The catalog epoch that the entry belongs to.
    pub epoch: u64,
    /// The catalog change that added the entry. Unique within a catalog.
    pub sequence: u64,
    pub bucket: BucketName,
    pub key: ObjectKey,
    /// The root block of the content.
    pub root: Cid,
    /// Content length in bytes.
    pub size: u64,
    pub content_type: ContentType,
    pub tags: Tags,
    /// When the object was written, by the publishing cluster's clock.
    pub modified: WallTime,
}

impl Entry {
    /// Returns the entry for an object version, or `None` unless it is public and has content.
    #[must_use]
    pub fn of(epoch: u64, published: &Published, version: &ObjectVersion) -> Option<Self> {
        let content = version.content.as_ref().filter(|_| version.public)?;
        Some(Self {
            epoch,
            sequence: published.sequence,
            bucket: published.name.bucket.clone(),
            key: published.name.key.clone(),
            root: content.root,
            size: content.size,
            content_type: content.content_type.clone(),
            tags: version.tags.clone(),
            modified: version.modified,
        })
    }

    #[must_use]
    pub fn id(&self) -> EntryId {
        EntryId(*Cid::of(Codec::Raw, &self.bytes()).digest())
    }

    /// Returns the canonical encoding.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        // Cannot fail: the longest names and tags together are within the limit.
        encode("a catalog entry", self, CATALOG_ENTRY_BYTES_MAX).unwrap_or_default()
    }

    /// Decodes the result of [`Self::bytes`].
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("a catalog entry", bytes, CATALOG_ENTRY_BYTES_MAX)
    }

    /// Returns the reduced form that other clusters store, which may have a different id.
    ///
    /// Tags are limited to [`CATALOG_TAGS_BYTES_MAX`] bytes, less with a long key. A media type
    /// over [`CATALOG_TYPE_BYTES_MAX`] is dropped. The time is capped at `now`, so that a cluster
    /// cannot rank first by claiming a future date.
    #[must_use]
    pub fn clipped(self, now: WallTime) -> Self {
        let mut room = CATALOG_TAGS_BYTES_MAX.saturating_sub(self.key.as_str().len() / 2);
        let tags = self.tags.retained(|name, value| {
            let left = room.checked_sub(name.len() + value.len());
            room = left.unwrap_or(room);
            left.is_some()
        });
        // The longest keys leave no room for the content type either.
        let type_room = KEY_BYTES_MAX.saturating_sub(self.key.as_str().len()) / 4;
        let is_short = self.content_type.as_str().len() <= CATALOG_TYPE_BYTES_MAX.min(type_room);
        let content_type = if is_short { self.content_type } else { ContentType::default() };
        Self { tags, content_type, modified: self.modified.min(now), ..self }
    }

    /// Signs the entry with the cluster's key.
    #[must_use]
    pub fn signed(self, key: &ClusterKey) -> SignedEntry {
        let signature = key.sign(Signed::Entry, &self.id().0);
        SignedEntry { entry: self, signature: Bytes::copy_from_slice(&signature) }
    }
}

/// An entry with its cluster's signature over the entry id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedEntry {
    entry: Entry,
    #[serde(with = "blob")]
    signature: Bytes,
}

impl SignedEntry {
    /// Verifies the signature and returns the entry.
    ///
    /// # Errors
    /// [`CatalogError::Signature`] if `key` did not sign it.
    pub fn checked(self, key: &PublicKey) -> Result<(EntryId, Entry), CatalogError> {
        let id = self.entry.id();
        if !key.verify(Signed::Entry, &id.0, &self.signature) {
            return Err(CatalogError::Signature { what: "a catalog entry" });
        }
        Ok((id, self.entry))
    }
}
