//! Reads and verifies a backup, a snapshot or the names of a rescue copy, which may be encrypted.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use anyhow::{Context, ensure};
use protocol_base::sealing::{BACKUP_MAGIC, BackupDecryptor, DataKey, DecryptError, Secret};
use protocol_metadata::backup::appended::{self, ADDED_BYTES_MAX, Additions, LENGTH_BYTES};
use protocol_metadata::backup::{
    BackupDecoder, BackupError, BackupHeader, DECODE_CHUNK_BYTES, Rows,
};

/// The keys that may decrypt a file.
#[derive(Debug)]
pub(super) struct BackupKeys {
    pub(super) secret: Option<Secret>,
    pub(super) data_key: Option<DataKey>,
    /// Whether to refuse a file that is not encrypted, which anyone could have written.
    pub(super) is_required: bool,
}

/// Returns the log position in the name of a rescue copy's file.
pub(super) fn position_in(path: &Path) -> Option<u64> {
    path.file_prefix()?.to_str()?.strip_prefix("names-")?.parse().ok()
}

/// Verifies `file`, which was opened at `path`, and passes the last value of each row to `consume`.
pub(super) async fn read(
    mut file: &File,
    path: &Path,
    keys: &BackupKeys,
    mut consume: impl AsyncFnMut(Rows) -> anyhow::Result<()>,
) -> anyhow::Result<BackupHeader> {
    let magic = read_up_to(file, appended::MAGIC.len())?;
    if magic != appended::MAGIC {
        return read_part(magic.as_slice().chain(file), keys, consume).await;
    }
    let length = read_up_to(file, LENGTH_BYTES)?.try_into().map_err(|_| BackupError::Truncated)?;
    let start = file.stream_position().context("it must be a regular file")?;
    let base_bytes = u64::from_be_bytes(length);
    ensure!(start.saturating_add(base_bytes) <= file.metadata()?.len(), BackupError::Truncated);
    let is_encrypted = read_up_to(file, BACKUP_MAGIC.len())? == BACKUP_MAGIC;
    let data_key = keys.data_key.as_ref().filter(|_| is_encrypted);
    ensure!(data_key.is_some() || !is_encrypted, DecryptError::WrongDataKey);
    file.seek(SeekFrom::Start(start + base_bytes))?;
    let additions = Additions::decode(&read_up_to(file, ADDED_BYTES_MAX)?, data_key);

    file.seek(SeekFrom::Start(start))?;
    let consume_unchanged = async |rows| consume(additions.unchanged(rows)).await;
    let base = read_part(file.take(base_bytes), keys, consume_unchanged).await?;
    let position = position_in(path);
    let (header, pages) = additions.finish(base, position).context(match position {
        Some(_) => "its last changes are damaged or missing",
        None => "its last changes are incomplete; give it the name that it had in the rescue copy",
    })?;
    for rows in pages {
        consume(rows).await?;
    }
    Ok(header)
}

fn read_up_to(input: impl Read, bytes: usize) -> std::io::Result<Vec<u8>> {
    let mut found = Vec::new();
    input.take(bytes as u64).read_to_end(&mut found)?;
    Ok(found)
}

/// Reads one backup, which ends with `input`.
async fn read_part(
    mut input: impl Read,
    keys: &BackupKeys,
    mut consume: impl AsyncFnMut(Rows) -> anyhow::Result<()>,
) -> anyhow::Result<BackupHeader> {
    let magic = read_up_to(&mut input, BACKUP_MAGIC.len())?;
    let is_encrypted = magic == BACKUP_MAGIC;
    ensure!(
        is_encrypted || !keys.is_required,
        "it is not an encrypted backup, but --backup-key-file is set"
    );
    let mut decryptor =
        is_encrypted.then(|| BackupDecryptor::new(keys.secret.clone(), keys.data_key.clone()));
    let (mut input, mut chunk) = (magic.as_slice().chain(input), vec![0; DECODE_CHUNK_BYTES]);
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
