//! Encrypts and decrypts a metadata backup as a stream.
//!
//! The file is a header and a series of chunks, each sealed with its position as the nonce. Only the
//! last chunk is short, so a file that is cut or extended anywhere fails to decrypt.

use core::fmt;

use super::{DataKey, DerivedKey, SALT_BYTES, Secret, TAG_BYTES};

/// The first bytes of an encrypted backup.
pub const BACKUP_MAGIC: &[u8] = b"SHOALENC";

const VERSION: u8 = 1;
const PURPOSE: &str = "shoal backup 1";

/// The kinds of key that a header can name.
const UNDER_SECRET: u8 = 1;
const UNDER_DATA_KEY: u8 = 2;

/// The magic, version, kind of key and salt. A tag of these bytes follows.
const HEADER_BYTES: usize = BACKUP_MAGIC.len() + 2 + SALT_BYTES;

/// The plaintext length of every chunk but the last.
const CHUNK_BYTES: usize = 64 << 10;

/// Why a backup cannot be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// The header is not that of an encrypted backup.
    #[error("it is not an encrypted Shoal backup")]
    NotEncrypted,
    /// A newer build wrote the backup.
    #[error("its encryption has version {0}; install a newer version of Shoal")]
    Version(u8),
    /// Decrypting the backup needs a [`Secret`].
    #[error("the backup is encrypted; give its key with --backup-key-file")]
    NoSecret,
    /// The secret does not authenticate the header.
    #[error(
        "the backup was encrypted with another key, or its header is corrupt; --backup-key-file must name the key that it was made with"
    )]
    WrongSecret,
    /// The data key is missing or does not authenticate the header.
    #[error(
        "the snapshot is encrypted with another peer's data key, or its header is corrupt; restore it in the data directory that it came from, or first copy that directory's data-key file into this one"
    )]
    WrongDataKey,
    /// A chunk does not decrypt.
    #[error("the backup is truncated or corrupt after byte {offset}")]
    Altered {
        /// Where the chunk starts.
        offset: u64,
    },
}

/// Turns the bytes of a backup into those of an encrypted one.
pub struct BackupEncryptor {
    key: DerivedKey,
    /// Output that has not been returned yet.
    header: Vec<u8>,
    /// Input that is not encrypted yet; less than one chunk.
    pending: Vec<u8>,
    chunks: u128,
}

impl fmt::Debug for BackupEncryptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupEncryptor").finish_non_exhaustive()
    }
}

impl BackupEncryptor {
    /// Starts a backup that anyone with `secret` can restore. The salt must be random.
    #[must_use]
    pub fn with_secret(secret: &Secret, salt: [u8; SALT_BYTES]) -> Self {
        Self::new(UNDER_SECRET, &secret.0, salt)
    }

    /// Starts a peer's own snapshot, which a rotation of the operator's secret does not affect. The
    /// salt must be random.
    #[must_use]
    pub fn with_data_key(key: &DataKey, salt: [u8; SALT_BYTES]) -> Self {
        Self::new(UNDER_DATA_KEY, &key.0, salt)
    }

    fn new(kind: u8, material: &[u8], salt: [u8; SALT_BYTES]) -> Self {
        let key = DerivedKey::new(material, &salt, PURPOSE);
        let fields = [BACKUP_MAGIC, &[VERSION, kind], &salt].concat();
        let mut header = fields.clone();
        key.seal_onto(0, &fields, &[], &mut header);
        Self { key, header, pending: Vec::new(), chunks: 0 }
    }

    /// Consumes the next bytes and returns the output that they complete.
    #[must_use]
    pub fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut output = std::mem::take(&mut self.header);
        self.pending.extend_from_slice(bytes);
        let whole = self.pending.len() / CHUNK_BYTES * CHUNK_BYTES;
        for chunk in self.pending[..whole].chunks(CHUNK_BYTES) {
            self.chunks += 1;
            self.key.seal_onto(self.chunks, &[], chunk, &mut output);
        }
        self.pending.drain(..whole);
        output
    }

    /// Returns the rest of the output.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        self.key.seal_onto(self.chunks + 1, &[], &self.pending, &mut self.header);
        self.header
    }
}

/// Decrypts a backup as its bytes arrive. It returns only authenticated bytes.
pub struct BackupDecryptor {
    secret: Option<Secret>,
    data_key: Option<DataKey>,
    /// The key that decrypts the chunks, or `None` until the header has arrived.
    key: Option<DerivedKey>,
    pending: Vec<u8>,
    chunks: u64,
}

impl fmt::Debug for BackupDecryptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupDecryptor").finish_non_exhaustive()
    }
}

impl BackupDecryptor {
    /// Returns a decryptor. The backup's header determines which of the two keys is needed.
    #[must_use]
    pub const fn new(secret: Option<Secret>, data_key: Option<DataKey>) -> Self {
        Self { secret, data_key, key: None, pending: Vec::new(), chunks: 0 }
    }

    /// Consumes the next bytes and returns the plaintext that they complete.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<u8>, DecryptError> {
        self.pending.extend_from_slice(bytes);
        let mut output = Vec::new();
        let mut done = 0;
        if self.key.is_none() {
            let Some(header) = self.pending.first_chunk() else { return Ok(output) };
            self.key = Some(self.open_header(header)?);
            done = HEADER_BYTES + TAG_BYTES;
        }
        while let Some(chunk) = self.pending.get(done..done + CHUNK_BYTES + TAG_BYTES) {
            output.extend(self.open_chunk(chunk)?);
            done += chunk.len();
            self.chunks += 1;
        }
        self.pending.drain(..done);
        Ok(output)
    }

    /// Returns the rest of the plaintext, if the file was complete.
    ///
    /// # Errors
    /// [`DecryptError::Altered`]
    pub fn finish(self) -> Result<Vec<u8>, DecryptError> {
        self.open_chunk(&self.pending)
    }

    fn open_header(
        &self,
        header: &[u8; HEADER_BYTES + TAG_BYTES],
    ) -> Result<DerivedKey, DecryptError> {
        let (fields, tag) = header.split_at(HEADER_BYTES);
        let (material, salt, wrong) = match fields.strip_prefix(BACKUP_MAGIC) {
            Some([VERSION, UNDER_SECRET, salt @ ..]) => {
                let secret = self.secret.as_ref().ok_or(DecryptError::NoSecret)?;
                (&secret.0[..], salt, DecryptError::WrongSecret)
            }
            Some([VERSION, UNDER_DATA_KEY, salt @ ..]) => {
                let key = self.data_key.as_ref().ok_or(DecryptError::WrongDataKey)?;
                (&key.0[..], salt, DecryptError::WrongDataKey)
            }
            Some([VERSION, ..] | []) | None => return Err(DecryptError::NotEncrypted),
            Some([version, ..]) => return Err(DecryptError::Version(*version)),
        };
        let key = DerivedKey::new(material, salt, PURPOSE);
        key.open_tagged(0, fields, tag).map(|_| key).ok_or(wrong)
    }

    fn open_chunk(&self, chunk: &[u8]) -> Result<Vec<u8>, DecryptError> {
        let key = self.key.as_ref().ok_or(DecryptError::Altered { offset: 0 })?;
        let chunks_bytes = self.chunks * (CHUNK_BYTES + TAG_BYTES) as u64;
        let offset = (HEADER_BYTES + TAG_BYTES) as u64 + chunks_bytes;
        key.open_tagged(u128::from(self.chunks) + 1, &[], chunk)
            .ok_or(DecryptError::Altered { offset })
    }
}
