//! Compares a local file with an object by content. Only the index of a watch uses timestamps.
//!
//! The file is hashed at the object's leaf boundaries, so the result holds for any chunker.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use protocol::dag::{Leaf, LeafStep, Leaves};
use protocol::{Fault, Kind};

use super::SyncContext;
use super::index::Observation;
use crate::args::target::Name;
use crate::client::endpoint::Endpoints;
use crate::transfer::blocking;
use crate::transfer::remote::RemoteFile;
use crate::transfer::upload::source::open_regular;

/// Like [`is_identical`] for a file of a sync, but uses and updates the index if there is one.
pub(super) async fn is_synced(
    sync: SyncContext<'_>,
    relative: &str,
    name: &Name,
    remote: &RemoteFile,
) -> Result<bool, Fault> {
    let path = sync.directory.join(relative);
    let indexed = sync.index().and_then(|index| Some((index, Observation::of(&path)?)));
    if indexed.is_some_and(|(index, seen)| index.confirms(relative, &seen, remote.cid)) {
        return Ok(true);
    }
    let is_same = is_identical(sync.endpoints, &path, name, remote).await?;
    if let Some((index, seen)) = indexed.filter(|_| is_same) {
        index.record(relative, &path, &seen, remote.cid);
    }
    Ok(is_same)
}

/// Whether the file at `path` has the content of `remote`. If the file or the object is unreadable,
/// they count as different, so that the transfer either replaces the unreadable copy or reports the
/// error.
pub(super) async fn is_identical(
    endpoints: &Endpoints,
    path: &Path,
    name: &Name,
    remote: &RemoteFile,
) -> Result<bool, Fault> {
    let file = match open_regular(path) {
        Ok((file, metadata)) if metadata.len() == remote.size => Arc::new(file),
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
                    Ok(file.read_exact_at(&mut bytes, start).is_ok() && cid.matches(&bytes))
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
