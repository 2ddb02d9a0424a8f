//! Describes a remote folder and a local directory to the planner.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;

use cli_base::platform::{check_download_path, open_regular};
use cli_base::target::parents;
use cli_plan::one_way::{Condition, Listed, PathState, Uncopyable};
use cli_transfer::remote::{RemoteFiles, children, has_children, has_files_below};
use cli_transfer::scan::{EntryKind, Scan};

use crate::one_way::ledger::Ledger;

/// Whether a key is a plain relative path. An empty object whose key ends in a slash marks a folder.
pub(crate) fn is_safe_key(key: &str, size: u64) -> bool {
    let path = key.strip_suffix('/').filter(|_| size == 0).unwrap_or(key);
    check_download_path(path).is_ok()
}

/// Removes and returns the keys that cannot become files.
pub(super) fn remove_unwritable(remote: &mut RemoteFiles) -> BTreeMap<String, Uncopyable> {
    let mut unwritable = BTreeMap::new();
    remote.retain(|key, file| {
        let is_safe = is_safe_key(key, file.size);
        // The marker of the folder itself stands for the directory.
        if !is_safe && (!key.is_empty() || file.size > 0) {
            unwritable.insert(key.clone(), Uncopyable::UnsafeKey);
        }
        is_safe
    });
    let clashing = remote.keys().filter(|key| has_files_below(remote, key));
    unwritable.extend(clashing.map(|key| (key.clone(), Uncopyable::FolderName)));
    remote.retain(|key, _| !unwritable.contains_key(key));
    // A backup deletes nothing, so it can have both a file and an empty folder that once had its name.
    let empty = BTreeSet::from_iter(remote.keys().flat_map(|key| children(remote, key)).cloned());
    remote.retain(|key, _| !empty.contains(key));
    unwritable
}

/// Returns the files of both sides. `local` is empty unless the sync deletes.
///
/// A local symlink counts only if a sync made it, or if the source has a symlink in its place.
pub(super) async fn paths<'a>(
    directory: &Path,
    remote: &'a RemoteFiles,
    unwritable: &'a BTreeMap<String, Uncopyable>,
    local: &'a Scan,
    ledger: &Ledger<'_>,
) -> Vec<PathState<'a>> {
    let mut paths = Vec::with_capacity(remote.len());
    // On a case-insensitive file system, deleting `a` after downloading `A` would delete `A`.
    let new_keys = std::cell::LazyCell::new(|| {
        let keys = remote.keys().filter(|key| !local.entries.contains_key(*key));
        keys.map(|key| key.to_lowercase()).collect::<BTreeSet<_>>()
    });
    let mut respelled = BTreeSet::new();
    for (path, size) in local.files() {
        let is_symlink = local.is_symlink(path);
        if remote.contains_key(path)
            || unwritable.contains_key(path)
            || (is_symlink && !ledger.has_symlink(path))
        {
            continue;
        }
        // Lets Ctrl-C interrupt a long listing.
        tokio::task::consume_budget().await;
        let condition = match open_regular(&directory.join(path)) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied && !is_symlink => {
                Condition::Uncopyable(Uncopyable::NoPermission)
            }
            Ok(_) | Err(_) => Condition::Readable,
        };
        let spelling = new_keys.get(&path.to_lowercase());
        respelled.extend(spelling);
        let is_obstacle = spelling.is_some()
            || has_children(remote, path)
            || parents(path).any(|parent| remote.contains_key(parent));
        let state = PathState::new(path, Listed::Absent, Listed::local(size, condition));
        paths.push(PathState { is_obstacle, ..state });
    }
    let mut directories = BTreeMap::new();
    for (key, file) in remote.iter().filter(|(key, _)| !key.ends_with('/')) {
        tokio::task::consume_budget().await;
        let size = match local.entries.get(key) {
            Some(EntryKind::File { bytes }) => Some(*bytes),
            _ if !respelled.is_empty() && respelled.contains(&key.to_lowercase()) => None,
            _ => stat(directory, key, &mut directories)
                .filter(|it| {
                    it.is_file()
                        || (it.is_symlink() && (file.is_symlink || ledger.has_symlink(key)))
                })
                .map(|it| it.len()),
        };
        let condition = Condition::of_object(file.customer_key, false);
        let destination =
            size.map_or(Listed::Absent, |size| Listed::local(size, Condition::Readable));
        paths.push(PathState::new(
            key,
            Listed::object(file.size, &file.cid, condition),
            destination,
        ));
    }
    for (key, why) in unwritable {
        paths.push(PathState::new(
            key,
            Listed::local(0, Condition::Uncopyable(*why)),
            Listed::Absent,
        ));
    }
    paths
}

/// Describes an entry that has no symlink above it. `directory_cache` caches which paths are directories.
fn stat<'a>(
    root: &Path,
    path: &'a str,
    directory_cache: &mut BTreeMap<&'a str, bool>,
) -> Option<std::fs::Metadata> {
    let stat = |path: &str| root.join(path).symlink_metadata().ok();
    let is_reachable = parents(path).all(|parent| {
        *directory_cache
            .entry(parent)
            .or_insert_with(|| stat(parent).is_some_and(|found| found.is_dir()))
    });
    is_reachable.then(|| stat(path))?
}
