//! Compares a batch of local files with their objects. Only the index of a watch uses timestamps.

use std::path::Path;

use cli_base::output::Progress;
use cli_plan::one_way::Difference;
use cli_transfer::remote::{RemoteFile, RemoteFiles};
use cli_transfer::{blocking, symlink};
use protocol_base::{Cid, Codec, Fault};

use super::SyncContext;
use super::ledger::Ledger;
use crate::remote::compare::{is_identical, read_block};

/// Whether the local symlink at `path` has the target that `object` stores.
pub(crate) fn is_same_symlink(path: &Path, object: &RemoteFile) -> bool {
    object.is_symlink
        && symlink::local_target(path).is_ok_and(|it| Cid::of(Codec::Raw, &it) == object.cid)
}

/// Each file with equal content is recorded in `ledger` and passed to `has_other_labels`. A path for
/// which `is_symlink` holds is not followed.
pub(crate) async fn files(
    sync: SyncContext<'_>,
    remote: &RemoteFiles,
    ledger: &Ledger<'_>,
    paths: &[&str],
    progress: &Progress,
    is_symlink: impl Fn(&str) -> bool,
    has_other_labels: impl Fn(&str) -> Result<bool, Fault>,
) -> Vec<Result<Difference, Fault>> {
    let mut stamps = Vec::new();
    let mut files = Vec::new();
    for relative in paths {
        let object = &remote[*relative];
        let path = sync.directory.join(relative);
        let as_symlink = is_symlink(relative).then(|| is_same_symlink(&path, object));
        let stamp =
            ledger.observe(relative, object.cid, object.size).filter(|_| as_symlink.is_none());
        let is_known = stamp.is_some_and(|stamp| ledger.confirms(relative, object.cid, stamp));
        stamps.push(stamp);
        files.push((path, object.size, object.cid, as_symlink.or(is_known.then_some(true))));
    }
    // A file of several blocks stays undecided, because it needs the object's interior nodes.
    let decided = files.into_iter().map(|(path, size, cid, known)| {
        known
            .or_else(|| (cid.codec() == Codec::Raw).then(|| read_block(&path, size, cid).is_some()))
    });
    let decided: Vec<Option<bool>> = match blocking(move || Ok(decided.collect())).await {
        Ok(decided) => decided,
        Err(fault) => return vec![Err(fault); paths.len()],
    };
    let mut results = Vec::new();
    for ((relative, stamp), decided) in paths.iter().zip(stamps).zip(decided) {
        let object = &remote[*relative];
        let is_same = match decided {
            Some(is_same) => Ok(is_same),
            None => {
                let (path, name) =
                    (sync.directory.join(relative), sync.folder.listed_name(relative));
                sync.retrying(async |_| is_identical(sync.endpoints, &path, &name, object).await)
                    .await
            }
        };
        results.push(is_same.and_then(|is_same| {
            if !is_same {
                return Ok(Difference::Content);
            }
            ledger.matched(relative, object.cid, stamp);
            progress.add(object.size);
            Ok(if has_other_labels(relative)? { Difference::Labels } else { Difference::None })
        }));
    }
    results
}
