//! Encrypts the values of a disk's maps. The real and the simulated driver pass every value through
//! here, so callers of [`Disk`](super::Disk) see only plaintext.

use bytes::Bytes;
use protocol_base::sealing::Cipher;

use super::disk::{DiskError, Map};

/// Converts between map values and their stored form. Without a cipher, the two are the same.
#[derive(Clone, Debug, Default)]
pub struct ValueCipher(Option<Cipher>);

impl ValueCipher {
    #[must_use]
    pub const fn new(cipher: Option<Cipher>) -> Self {
        Self(cipher)
    }

    #[must_use]
    pub const fn cipher(&self) -> Option<&Cipher> {
        self.0.as_ref()
    }

    /// Returns the stored form of a value.
    #[must_use]
    pub fn seal(&self, map: Map, key: &[u8], value: &Bytes) -> Bytes {
        self.cipher_of(map)
            .map_or_else(|| value.clone(), |cipher| cipher.seal_value(map.name(), key, value))
    }

    /// The inverse of [`Self::seal`].
    ///
    /// # Errors
    /// [`DiskError::Corrupt`] if the value was altered or belongs to another key.
    pub fn open(&self, map: Map, key: &[u8], stored: Bytes) -> Result<Bytes, DiskError> {
        let Some(cipher) = self.cipher_of(map) else { return Ok(stored) };
        cipher.open_value(map.name(), key, stored).ok_or_else(|| DiskError::Corrupt {
            detail: format!("a value in column family {} fails authentication", map.name()),
        })
    }

    /// Like [`Self::open`], for the result of a lookup. An altered small block is returned as
    /// missing, so that the store repairs it and the rest of the lookup succeeds.
    pub fn open_found(
        &self,
        map: Map,
        key: &[u8],
        found: Option<Bytes>,
    ) -> Result<Option<Bytes>, DiskError> {
        match found.map(|stored| self.open(map, key, stored)) {
            Some(Err(_)) if map == Map::Small => Ok(None),
            opened => opened.transpose(),
        }
    }

    fn cipher_of(&self, map: Map) -> Option<&Cipher> {
        match map {
            // These maps need no encryption. They only say where blocks are, which their keys and the record
            // headers reveal too.
            Map::Blocks | Map::References | Map::Segments => None,
            Map::Small
            | Map::Peers
            | Map::Catalogs
            | Map::Jobs
            | Map::RaftLog
            | Map::RaftState
            | Map::Metadata => self.cipher(),
        }
    }
}
