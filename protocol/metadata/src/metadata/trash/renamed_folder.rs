//! Follows a folder through its recorded renames, from feature level 7.
//!
//! The state machine sees only the moves of single files, so a rename takes two steps. When the move
//! of `a/x` to `b/x` gives `b/` its first file, the state machine records that `b/` may be the new
//! name of `a/`. The client then reports the rename, and the record becomes valid if `a/` is empty.
//! Neither step suffices alone: the last file can leave a folder, and clients also report merges.

use super::late_edit::EditBase;
use super::rows::{self, FolderArrival};
use super::trail::Trail;
use crate::metadata::name::ObjectKey;
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::Bucket;

/// Returns the present name of the folder that held `member`, if it has been renamed.
///
/// The member identifies the folder, because a later folder can take the same name. The result is
/// `None` if that file has since been deleted, or has left the folder by itself.
pub fn new_name(
    source: &dyn Source,
    bucket: &Bucket,
    folder: &str,
    member: &EditBase,
    shared_since: Option<u64>,
) -> Result<Option<String>, SourceError> {
    let trail = Trail::of(source, bucket, member.key.clone(), member.version)?;
    if trail.key.is_none() || !member.key.as_str().starts_with(folder) {
        return Ok(None);
    }
    // The recipient of a share must not learn a name that was gone before the share began.
    if trail.moves.first().is_some_and(|(departure, _)| shared_since > Some(*departure)) {
        return Ok(None);
    }
    let (mut name, mut key) = (folder.to_owned(), &member.key);
    for (index, new_key) in &trail.moves {
        for (from, to) in folder_pairs(key, new_key).filter(|(from, _)| from.len() <= name.len()) {
            if arrival(source, bucket, to, *index)?.is_some_and(|(_, it)| it.covers(from, *index)) {
                name = format!("{to}{}", &name[from.len()..]);
                break;
            }
        }
        if !new_key.as_str().starts_with(&name) {
            return Ok(None);
        }
        key = new_key;
    }
    Ok((name != folder).then_some(name))
}

/// Yields the folders in which two keys have the same relative name, innermost first. The move of
/// `a/b/x` to `c/b/x` can belong to a rename of `a/b/` to `c/b/`, or of `a/` to `c/`.
pub(in crate::metadata) fn folder_pairs<'a>(
    from: &'a ObjectKey,
    to: &'a ObjectKey,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let (from, to) = (from.as_str(), to.as_str());
    let slashes = from.rmatch_indices('/').zip(to.rmatch_indices('/'));
    let splits = slashes.map(|((old, _), (new, _))| (from.split_at(old + 1), to.split_at(new + 1)));
    splits.take_while(|(old, new)| old.1 == new.1).map(|(old, new)| (old.0, new.0))
}

/// Returns the key and value of a folder's last arrival up to a log index.
pub(in crate::metadata) fn arrival(
    source: &dyn Source,
    bucket: &Bucket,
    folder: &str,
    until: u64,
) -> Result<Option<(Vec<u8>, FolderArrival)>, ApplyError> {
    let newest = rows::arrival(bucket, folder, until);
    let prefix = rows::arrivals_in(bucket).terminated(folder).end();
    let found = table::rows(source, &prefix, Some(&newest), 1)?.pop();
    found.map(|(row, value)| Ok((row.to_vec(), table::value(&row, &value)?))).transpose()
}
