//! Compares a local file with an object by content.
//!
//! The file is hashed at the object's leaf boundaries, so the result holds for any chunker.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cli_base::chunk_hash;
use cli_base::platform::{open_regular, read_exact_at};
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_transfer::blocking;
use cli_transfer::remote::RemoteFile;
use protocol_base::dag::{Leaf, LeafStep, Leaves};
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Cid, Fault, Kind};

/// Returns the content of a file, if all of it is the block `cid`.
pub(crate) fn read_block(path: &Path, size: u64, cid: Cid) -> Option<Bytes> {
    let (file, metadata) = open_regular(path).ok()?;
    let fits = metadata.len() == size && size <= u64::from(BLOCK_BYTES_MAX);
    let mut bytes = vec![0; usize::try_from(size).ok().filter(|_| fits)?];
    read_exact_at(&file, &mut bytes, 0).ok()?;
    is_block(&bytes, cid).then(|| bytes.into())
}

fn is_block(bytes: &[u8], cid: Cid) -> bool {
    chunk_hash::cid(cid.codec(), bytes) == cid
}

/// Whether the file at `path` has the content of `remote`. If the file or the object is unreadable,
/// they count as different, so that the transfer either replaces the unreadable copy or reports the
/// error.
pub async fn is_identical(
    endpoints: &Endpoints,
    path: &Path,
    name: &Name,
    remote: &RemoteFile,
) -> Result<bool, Fault> {
    let has_size = path.metadata().is_ok_and(|metadata| metadata.len() == remote.size);
    Ok(has_size && starts_with(endpoints, path, name, remote).await?)
}

/// Like [`is_identical`], but the file may be longer.
pub(crate) async fn starts_with(
    endpoints: &Endpoints,
    path: &Path,
    name: &Name,
    remote: &RemoteFile,
) -> Result<bool, Fault> {
    let file = match open_regular(path) {
        Ok((file, metadata)) if metadata.len() >= remote.size => Arc::new(file),
        Ok(_) | Err(_) => return Ok(false),
    };
    let mut leaves = Leaves::new(remote.cid, remote.size);
    let mut compared = 0;
    loop {
        let matches = match leaves.step() {
            Ok(LeafStep::End) => return Ok(compared == remote.size),
            Ok(LeafStep::Fetch(cid)) => {
                match endpoints
                    .block_with_ancestors(remote.origin(name), leaves.ancestors(), cid)
                    .await
                {
                    Ok(block) => leaves.supply(&block).is_ok(),
                    Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Corrupt) => false,
                    Err(fault) => return Err(fault),
                }
            }
            Ok(LeafStep::Leaf(Leaf { start, bytes_len, cid: Some(cid) })) => {
                compared += u64::from(bytes_len);
                let file = Arc::clone(&file);
                blocking(move || {
                    let mut bytes = vec![0; bytes_len as usize];
                    Ok(read_exact_at(&file, &mut bytes, start).is_ok() && is_block(&bytes, cid))
                })
                .await?
            }
            Ok(LeafStep::Leaf(_)) | Err(_) => false,
        };
        if !matches {
            return Ok(false);
        }
    }
}
