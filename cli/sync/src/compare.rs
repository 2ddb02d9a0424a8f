//! Compares a local file with an object by content. Only the index of a watch uses timestamps.
//!
//! The file is hashed at the object's leaf boundaries, so the result holds for any chunker.

use std::path::Path;
use std::sync::Arc;

use cli_base::output::Progress;
use cli_base::platform::{open_regular, read_exact_at};
use cli_base::target::Name;
use cli_client::endpoint::Endpoints;
use cli_plan::one_way::Difference;
use cli_transfer::blocking;
use cli_transfer::remote::{RemoteFile, RemoteFiles};
use protocol_base::dag::{Leaf, LeafStep, Leaves};
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Cid, Codec, Fault, Kind};

use super::SyncContext;
use super::index::Observation;
use crate::ledger::{Ledger, SyncedFile, needs_stamp};

/// Compares files of a sync with their objects, and uses and updates the index if there is one.
/// Each file with equal content is recorded in `ledger` and passed to `has_other_labels`.
pub(crate) async fn files(
    sync: SyncContext<'_>,
    remote: &RemoteFiles,
    ledger: &Ledger,
    paths: &[&str],
    progress: &Progress,
    has_other_labels: impl Fn(&str) -> Result<bool, Fault>,
) -> Vec<Result<Difference, Fault>> {
    let mut files = Vec::new();
    let mut single_blocks = Vec::new();
    for relative in paths {
        let object = &remote[*relative];
        let path = sync.directory.join(relative);
        let indexed = sync.options.index().and_then(|it| Some((it, Observation::of(&path)?)));
        let is_known = indexed.is_some_and(|(it, seen)| it.confirms(relative, &seen, object.cid));
        let metadata = needs_stamp(object.cid, object.size).then(|| path.metadata().ok()).flatten();
        let synced = SyncedFile::new(object.cid, metadata.as_ref());
        let is_single_block =
            object.cid.codec() == Codec::Raw && object.size <= u64::from(BLOCK_BYTES_MAX);
        single_blocks.push((is_single_block && !is_known).then_some((
            path,
            object.size,
            object.cid,
        )));
        files.push((*relative, object, indexed, is_known, synced));
    }
    let hashed = blocking(move || {
        let files = single_blocks.into_iter();
        Ok(files.map(|file| file.map(|(path, size, cid)| is_block(&path, size, cid))).collect())
    });
    let hashed: Vec<Option<bool>> = match hashed.await {
        Ok(hashed) => hashed,
        Err(fault) => return vec![Err(fault); paths.len()],
    };
    let mut results = Vec::new();
    for ((relative, object, indexed, is_known, synced), hashed) in files.into_iter().zip(hashed) {
        let path = || sync.directory.join(relative);
        let is_same = match hashed {
            Some(is_same) => Ok(is_same),
            None if is_known => Ok(true),
            None => {
                let name = sync.folder.listed_name(relative);
                sync.retrying(async |_| is_identical(sync.endpoints, &path(), &name, object).await)
                    .await
            }
        };
        results.push(is_same.and_then(|is_same| {
            if !is_same {
                return Ok(Difference::Content);
            }
            if let Some((index, seen)) = indexed.filter(|_| !is_known) {
                index.record(relative, &path(), &seen, object.cid);
            }
            ledger.matched(relative, synced);
            progress.add(object.size);
            Ok(if has_other_labels(relative)? { Difference::Labels } else { Difference::None })
        }));
    }
    results
}

/// Whether the whole file is the block `cid`.
fn is_block(path: &Path, size: u64, cid: Cid) -> bool {
    let (Ok((file, metadata)), Ok(length)) = (open_regular(path), usize::try_from(size)) else {
        return false;
    };
    let mut bytes = vec![0; length];
    metadata.len() == size && read_exact_at(&file, &mut bytes, 0).is_ok() && cid.matches(&bytes)
}

/// Whether the file at `path` has the content of `remote`. If the file or the object is unreadable,
/// they count as different, so that the transfer either replaces the unreadable copy or reports the
/// error.
pub(crate) async fn is_identical(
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
                    Ok(read_exact_at(&file, &mut bytes, start).is_ok() && cid.matches(&bytes))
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
