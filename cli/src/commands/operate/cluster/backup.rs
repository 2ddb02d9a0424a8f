//! `shoal cluster backup`: downloads and verifies a metadata snapshot, and optionally encrypts it.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use cli_base::failure::{Failure, io_fault};
use cli_base::{output, platform};
use cli_client::endpoint::{Endpoint, Endpoints, IDLE_TIMEOUT, Routing, UNAVAILABLE_TIMEOUT};
use cli_client::error::EndpointError;
use cli_client::request::ApiRequest;
use cli_client::response::root_cause;
use cli_transfer::download::partial::{already_exists, existing};
use protocol_base::sealing::{BACKUP_MAGIC, BackupDecryptor, BackupEncryptor, SALT_BYTES, Secret};
use protocol_base::{Fault, Kind};
use protocol_metadata::backup::{
    BackupDecoder, BackupError, BackupHeader, COMPRESSED_MEDIA_TYPE, DECODE_CHUNK_BYTES,
};
use protocol_metadata::metadata::FeatureLevel;
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use super::settings;

const OPERATION: &str = "back up the metadata";
/// The start of a backup that has its header, also if it is encrypted.
const START_BYTES: u64 = 100_000;

/// Writes the backup to `path`, which appears only once it is complete, verified and synced.
pub(crate) async fn run(
    endpoints: &Endpoints,
    path: &Path,
    force: bool,
    key_file: Option<&Path>,
    json: bool,
) -> Result<(), Failure> {
    let secret = key_file.map(|key_file| read_secret(key_file, path)).transpose()?;
    if secret.is_none() && settings::encryption(endpoints, None).await?.required {
        let detail = format!(
            "cannot {OPERATION} unencrypted, because this cluster requires encryption; add \
             --encryption-key-file FILE"
        );
        return Err(Fault::new(Kind::Invalid, detail).into());
    }
    let replaced = match existing(path)? {
        Some(found) if !found.is_file() => {
            let detail = format!("cannot write {}: it is not a regular file", path.display());
            return Err(Fault::new(Kind::Invalid, detail).into());
        }
        Some(_) if !force => return Err(already_exists(path).into()),
        Some(_) => header_of(path, secret.clone())?,
        None => None,
    };
    let failed = |error: io::Error| io_fault("cannot write", path, &error);
    let directory = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(".".as_ref());
    // Created with mode 0600, which suits the secrets in it.
    let partial = NamedTempFile::new_in(directory).map_err(failed)?;
    let fetch = async |peer: &Endpoint| {
        download(endpoints, peer, partial.as_file(), path, secret.as_ref()).await
    };
    let header =
        endpoints.with_failover_within(Routing::InOrder, UNAVAILABLE_TIMEOUT, fetch).await?;
    if let Some(old) = replaced.filter(|old| old.cluster != header.cluster) {
        let reason = format!("it is the backup of another cluster, {} ({})", old.name, old.cluster);
        return Err(not_replaced(path, &reason).into());
    }
    partial.as_file().sync_all().map_err(failed)?;
    let saved = if force { partial.persist(path) } else { partial.persist_noclobber(path) };
    let bytes = saved.map_err(|error| failed(error.error))?.metadata().map_err(failed)?.len();
    platform::sync_directory_strictly(directory).map_err(failed)?;
    if secret.is_none() && endpoints.root().await.is_ok() {
        output::warning(
            "this backup holds the key of the cluster's CA, which can impersonate any private address to the devices that trust it. \
             Encrypt backups with --encryption-key-file. If someone else gets this one, run `shoal cluster ca --replace`",
        );
    }
    let BackupHeader { cluster, name, index, .. } = header;
    if json {
        let (file, cluster) = (path.to_string_lossy(), cluster.to_string());
        return output::json(&json!({
            "file": file, "cluster_id": cluster, "index": index, "bytes": bytes,
            "encrypted": secret.is_some(),
        }));
    }
    let index = if output::shows_ids() { format!(" at log index {index}") } else { String::new() };
    output::line(&output::plain(&format!(
        "saved the metadata of cluster {name}{index} to {} ({}{})",
        path.display(),
        output::bytes_text(bytes),
        if secret.is_some() { ", encrypted" } else { "" }
    )))
}

fn not_replaced(path: &Path, reason: &str) -> Fault {
    let detail = format!(
        "cannot replace {}: {reason}; if this machine was reinstalled, `shoald recover --from` needs \
         that file, so keep it and choose another name",
        path.display()
    );
    Fault::new(Kind::Conflict, detail)
}

/// Returns the header of a file that is about to be replaced, or `None` if it is no usable backup.
/// Fails if it is one whose cluster this command cannot tell.
fn header_of(path: &Path, secret: Option<Secret>) -> Result<Option<BackupHeader>, Fault> {
    let mut start = Vec::new();
    File::open(path)
        .and_then(|file| file.take(START_BYTES).read_to_end(&mut start))
        .map_err(|error| io_fault("cannot read", path, &error))?;
    if start.starts_with(BACKUP_MAGIC) {
        let mut decryptor = BackupDecryptor::new(secret, None);
        let opened = decryptor.push(&start).and_then(|chunk| match chunk.is_empty() {
            true => decryptor.finish(),
            false => Ok(chunk),
        });
        let reason = "it is an encrypted backup that --encryption-key-file does not open";
        start = opened.map_err(|_| not_replaced(path, reason))?;
    }
    let mut decoder = BackupDecoder::default();
    if let Err(error @ BackupError::Unsupported(_)) = decoder.push(&start) {
        return Err(not_replaced(path, &error.to_string()));
    }
    Ok(decoder.header().cloned())
}

fn read_secret(key_file: &Path, backup: &Path) -> Result<Secret, Fault> {
    let invalid = |why: &dyn std::fmt::Display| {
        Fault::new(
            Kind::Invalid,
            format!("cannot use {} as an encryption key: {why}", key_file.display()),
        )
    };
    if backup
        .canonicalize()
        .is_ok_and(|backup| key_file.canonicalize().is_ok_and(|key| key == backup))
    {
        return Err(invalid(&"the backup would replace it"));
    }
    let mut bytes = Vec::new();
    File::open(key_file)
        .and_then(|file| file.take(Secret::FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| io_fault("cannot read", key_file, &error))?;
    Secret::parse(&bytes).map_err(|error| invalid(&error))
}

/// Each attempt needs its own salt, because it encrypts different bytes.
fn start_encrypting(secret: &Secret) -> io::Result<BackupEncryptor> {
    let mut salt = [0; SALT_BYTES];
    let random = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    random.fill(&mut salt).map_err(|_| io::Error::other("the random number generator failed"))?;
    Ok(BackupEncryptor::with_secret(secret, salt))
}

async fn download(
    endpoints: &Endpoints,
    peer: &Endpoint,
    mut file: &File,
    path: &Path,
    secret: Option<&Secret>,
) -> Result<BackupHeader, EndpointError> {
    let unwritable =
        |error: io::Error| EndpointError::Final(io_fault("cannot write", path, &error));
    file.set_len(0).and_then(|()| file.rewind()).map_err(unwritable)?;
    let mut response = ApiRequest::get("cluster/backup", OPERATION)
        .header("accept", format!("{COMPRESSED_MEDIA_TYPE}; level={}", FeatureLevel::LATEST))
        .send_to(endpoints, peer)
        .await?;
    let mut decoder = BackupDecoder::default();
    let mut encryptor = secret.map(start_encrypting).transpose().map_err(unwritable)?;
    loop {
        let chunk = match timeout(IDLE_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(chunk))) => chunk,
            Ok(Ok(None)) => break,
            Ok(Err(error)) => return Err(peer.connection_error(OPERATION, &root_cause(&error))),
            Err(_) => return Err(peer.connection_error(OPERATION, &"the transfer stalled")),
        };
        for piece in chunk.chunks(DECODE_CHUNK_BYTES) {
            decoder.push(piece).map_err(|error| peer.connection_error(OPERATION, &error))?;
        }
        let sealed = encryptor.as_mut().map(|encryptor| encryptor.push(&chunk));
        file.write_all(sealed.as_deref().unwrap_or(&chunk)).map_err(unwritable)?;
    }
    let header = decoder.finish().map_err(|error| peer.connection_error(OPERATION, &error))?;
    if let Some(encryptor) = encryptor {
        file.write_all(&encryptor.finish()).map_err(unwritable)?;
    }
    Ok(header)
}
