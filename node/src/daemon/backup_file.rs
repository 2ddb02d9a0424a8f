//! Reads and verifies a backup or a snapshot, which may be encrypted.

use std::fs::File;
use std::io::Read;

use anyhow::ensure;
use protocol_base::sealing::{BACKUP_MAGIC, BackupDecryptor, DataKey, Secret};
use protocol_metadata::backup::{BackupDecoder, BackupHeader, DECODE_CHUNK_BYTES, Rows};

/// The keys that may decrypt a file.
#[derive(Debug)]
pub(super) struct BackupKeys {
    pub(super) secret: Option<Secret>,
    pub(super) data_key: Option<DataKey>,
    /// Whether to refuse a file that is not encrypted, which anyone could have written.
    pub(super) is_required: bool,
}

/// Verifies a backup and passes its rows to `consume`.
pub(super) async fn read(
    file: &File,
    keys: &BackupKeys,
    mut consume: impl AsyncFnMut(Rows) -> anyhow::Result<()>,
) -> anyhow::Result<BackupHeader> {
    let mut magic = Vec::new();
    file.take(BACKUP_MAGIC.len() as u64).read_to_end(&mut magic)?;
    let is_encrypted = magic == BACKUP_MAGIC;
    ensure!(
        is_encrypted || !keys.is_required,
        "it is not an encrypted backup, but --backup-key-file is set"
    );
    let mut decryptor =
        is_encrypted.then(|| BackupDecryptor::new(keys.secret.clone(), keys.data_key.clone()));
    let (mut input, mut chunk) = (magic.as_slice().chain(file), vec![0; DECODE_CHUNK_BYTES]);
    let mut decoder = BackupDecoder::default();
    loop {
        let length = input.read(&mut chunk)?;
        let rows = if let Some(ended) = decryptor.take_if(|_| length == 0) {
            decoder.push(&ended.finish()?)?
        } else if let Some(decryptor) = &mut decryptor {
            decoder.push(&decryptor.push(&chunk[..length])?)?
        } else {
            decoder.push(&chunk[..length])?
        };
        if !rows.is_empty() {
            consume(rows).await?;
        }
        if length == 0 {
            return Ok(decoder.finish()?);
        }
    }
}
