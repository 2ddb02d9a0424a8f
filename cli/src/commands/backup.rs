//! `shoal cluster backup`: downloads and verifies a metadata snapshot.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;

use protocol::backup::{BackupDecoder, BackupHeader};
use protocol::{Fault, Kind};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use super::settings::explain_missing_route;
use crate::client::endpoint::{Endpoint, Endpoints, IDLE_TIMEOUT, Routing, UNAVAILABLE_TIMEOUT};
use crate::client::error::EndpointError;
use crate::client::request::ApiRequest;
use crate::client::response::root_cause;
use crate::failure::{Failure, io_fault};
use crate::output;
use crate::transfer::partial::{already_exists, existing};

const OPERATION: &str = "back up the metadata";

/// Writes the backup to `path`, which appears only once it is complete, verified and synced.
pub(crate) async fn run(
    endpoints: &Endpoints,
    path: &Path,
    force: bool,
    json: bool,
) -> Result<(), Failure> {
    match existing(path)? {
        Some(found) if !found.is_file() => {
            let detail = format!("cannot write {}: it is not a regular file", path.display());
            return Err(Fault::new(Kind::Invalid, detail).into());
        }
        Some(_) if !force => return Err(already_exists(path).into()),
        Some(_) | None => {}
    }
    let failed = |error: io::Error| io_fault("cannot write", path, &error);
    let directory = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(".".as_ref());
    // Created with mode 0600, which suits the secrets in it.
    let partial = NamedTempFile::new_in(directory).map_err(failed)?;
    let fetch = async |peer: &Endpoint| download(endpoints, peer, partial.as_file(), path).await;
    let header = endpoints.with_failover_within(Routing::InOrder, UNAVAILABLE_TIMEOUT, fetch).await;
    let header = header.map_err(explain_missing_route)?;
    partial.as_file().sync_all().map_err(failed)?;
    let saved = if force { partial.persist(path) } else { partial.persist_noclobber(path) };
    let bytes = saved.map_err(|error| failed(error.error))?.metadata().map_err(failed)?.len();
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed)?;
    let BackupHeader { cluster, name, index, .. } = header;
    if json {
        let (file, cluster) = (path.to_string_lossy(), cluster.to_string());
        return output::json(
            &json!({ "file": file, "cluster_id": cluster, "index": index, "bytes": bytes }),
        );
    }
    output::line(&output::plain(&format!(
        "saved the metadata of cluster {name} at log index {index} to {} ({})",
        path.display(),
        output::bytes_text(bytes)
    )))
}

async fn download(
    endpoints: &Endpoints,
    peer: &Endpoint,
    mut file: &File,
    path: &Path,
) -> Result<BackupHeader, EndpointError> {
    let unwritable =
        |error: io::Error| EndpointError::Final(io_fault("cannot write", path, &error));
    file.set_len(0).and_then(|()| file.rewind()).map_err(unwritable)?;
    let mut response =
        ApiRequest::get("cluster/backup", OPERATION).send_to(endpoints, peer).await?;
    let mut decoder = BackupDecoder::default();
    loop {
        let chunk = match timeout(IDLE_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(chunk))) => chunk,
            Ok(Ok(None)) => {
                return decoder.finish().map_err(|error| peer.connection_error(OPERATION, &error));
            }
            Ok(Err(error)) => return Err(peer.connection_error(OPERATION, &root_cause(&error))),
            Err(_) => return Err(peer.connection_error(OPERATION, &"the transfer stalled")),
        };
        decoder.push(&chunk).map_err(|error| peer.connection_error(OPERATION, &error))?;
        file.write_all(&chunk).map_err(unwritable)?;
    }
}
