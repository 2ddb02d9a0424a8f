//! Syncs a remote folder to a local directory.
//!
//! Keys are untrusted: only plain relative paths are written. Symlinks and special files below the
//! directory are never followed, replaced or deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use protocol::api::FileAttributes;
use protocol::dag::ByteRange;
use protocol::{Fault, Kind};

use super::baseline::{Baseline, Layout};
use super::compare::is_synced;
use super::renames::FailedSizes;
use super::{SyncContext, guard};
use crate::args::target::Name;
use crate::client::metadata::customer_key_fault;
use crate::failure::io_fault;
use crate::output::Progress;
use crate::transfer::download::fetch::Fetch;
use crate::transfer::download::partial;
use crate::transfer::remote::{RemoteFile, RemoteFiles, has_children};
use crate::transfer::scan::{EntryKind, Scan};
use crate::transfer::upload::source::open_regular;
use crate::transfer::{parents, preserve};

/// Bytes in flight per file.
const WINDOW_BYTES: u64 = 4 << 20;

/// Runs the sync. If the copy is complete, saves it as the baseline for later syncs in either
/// direction.
pub(crate) async fn run(sync: SyncContext<'_>) -> Result<(), Fault> {
    let remote = download(sync, true).await?;
    if sync.scope().is_none() && has_files(&remote) && sync.report.status().is_ok() {
        let directories: BTreeSet<&str> = remote.keys().flat_map(|key| parents(key)).collect();
        let layout = Layout::of(sync.directory, directories).await?;
        let bucket_created = sync.folder.bucket_created(sync.endpoints).await;
        Baseline { bucket_created, layout }.save(sync);
    }
    Ok(())
}

/// Downloads the folder and returns its listing. Fails only if the folder or the local directory
/// cannot be listed at all; other failures go to the report. Without `replace`, a local file with
/// different content is reported as a failure.
pub(crate) async fn download(sync: SyncContext<'_>, replace: bool) -> Result<RemoteFiles, Fault> {
    let SyncContext { endpoints, directory, folder, report, .. } = sync;
    let mut remote = match sync.list_remote().await? {
        Some(remote) => remote,
        None if folder.is_bucket() => RemoteFiles::new(),
        // A watch waits for the first object, and outlasts the deletion of the last.
        None if sync.pass.is_some() => {
            report.warn(&format!("no object has the prefix {folder} (the watch keeps waiting)"));
            RemoteFiles::new()
        }
        // A mistyped prefix must not empty the destination.
        None => {
            let detail = format!("cannot download {folder}: no object has this prefix");
            return Err(Fault::new(Kind::NotFound, detail));
        }
    };
    if let Some(scope) = sync.scope().filter(|_| sync.delete) {
        remote.extend(scope.list_markers(sync).await?);
    }
    let failed = FailedSizes::default();
    let skipped = remove_unwritable(sync, &mut remote, &failed);
    if sync.preserve {
        let files = remote.iter().filter(|(key, _)| !key.ends_with('/'));
        let count =
            files.filter(|(_, file)| file.attributes == Ok(FileAttributes::default())).count();
        if count > 0 {
            report.warn(&format!("objects in {folder} without a recorded mode or time: {count}"));
        }
    }
    if !sync.dry_run {
        fs::create_dir_all(directory)
            .map_err(|error| io_fault("cannot create", directory, &error))?;
    }
    let mut local = Scan::default();
    if sync.delete && directory.exists() {
        local = Scan::of_sync(sync, false).await?;
        local.unreadable.drain(..).for_each(|fault| report.fail(fault));
        for path in &local.invalid_names {
            report.skip(&path.display(), "its name is not UTF-8");
        }
    }
    let (mut obstacles, mut others) = extraneous(&local, &remote, &skipped);
    let is_file = |(_, kind): &&(&str, EntryKind)| matches!(kind, EntryKind::File { .. });
    let count = obstacles.iter().chain(&others).filter(is_file).count();
    // A partial pass lists only the keys that changed. Its gate checks the bucket instead.
    let is_source_present = count == 0
        || sync.scope().is_some()
        || has_files(&remote)
        || guard::is_remote_emptied(sync).await;
    if !is_source_present || !guard::allows_deletions(sync, count).await {
        obstacles.clear();
        others.clear();
    }
    delete(sync, &obstacles).await;

    let bytes = remote.values().map(|file| file.size).sum();
    let progress = &report.start_progress(&folder.to_string(), Some(bytes));
    // A dry run treats the entries that block a download as deleted.
    let removed = obstacles.iter().filter(|_| sync.dry_run).map(|(path, _)| *path).collect();
    let puller = Puller { sync, replace, progress, removed };
    let download = async |(relative, file): (&String, &RemoteFile)| {
        let attempt = async |_| puller.file(relative, file).await;
        failed.record(file.size, folder.retrying(endpoints, report, attempt).await)
    };
    report.for_each(&remote, sync.jobs, download).await;
    report_case_collisions(sync, &remote);
    others.retain(|(path, kind)| {
        let EntryKind::File { bytes } = kind else { return true };
        failed.allows_deleting(report, path, *bytes)
    });
    delete(sync, &others).await;
    Ok(remote)
}

/// Whether a listing contains any object that is not a folder marker.
fn has_files(remote: &RemoteFiles) -> bool {
    remote.keys().any(|key| !key.ends_with('/'))
}

/// Reports different objects that became one file because the file system ignores case.
fn report_case_collisions(sync: SyncContext<'_>, remote: &RemoteFiles) {
    let inode = |key: &str| {
        sync.directory.join(key).symlink_metadata().ok().map(|found| (found.dev(), found.ino()))
    };
    let mut by_folded_key = BTreeMap::new();
    for (key, file) in remote.iter().filter(|(key, _)| !key.ends_with('/')) {
        let (first, cid) = *by_folded_key.entry(key.to_lowercase()).or_insert((key, file.cid));
        if cid != file.cid && inode(key).is_some_and(|own| inode(first) == Some(own)) {
            let reason =
                format!("it and {first} are the same file on this file system; rename one");
            sync.report.omit(format!("{}{key}", sync.folder), &reason);
        }
    }
}

/// Reports and removes the keys that cannot become files, and returns them.
fn remove_unwritable(
    sync: SyncContext<'_>,
    remote: &mut RemoteFiles,
    failed: &FailedSizes,
) -> BTreeSet<String> {
    let skip = |key: &str, reason| sync.report.omit(format!("{}{key}", sync.folder), reason);
    remote.retain(|key, file| {
        // An empty object whose key ends in a slash marks a folder.
        if key.is_empty() && file.size == 0 {
            return false;
        }
        let path = key.strip_suffix('/').filter(|_| file.size == 0).unwrap_or(key);
        let is_safe = path.split('/').all(|part| !matches!(part, "" | "." | ".."));
        if !is_safe {
            skip(key, "its key is not a safe relative path; rename it with `shoal mv`");
            failed.insert(file.size);
        }
        is_safe
    });
    let clashing: BTreeSet<String> =
        remote.keys().filter(|key| has_children(remote, key)).cloned().collect();
    for key in &clashing {
        skip(key, "a folder has the same name; rename it with `shoal mv`");
        failed.insert(remote.remove(key).map_or(0, |file| file.size));
    }
    clashing
}

type Deletions<'a> = Vec<(&'a str, EntryKind)>;

/// Returns the local entries that are absent from the remote folder, with children before their
/// parents. The first list holds the entries that block a download, and the second holds the rest.
fn extraneous<'a>(
    local: &'a Scan,
    remote: &RemoteFiles,
    skipped: &BTreeSet<String>,
) -> (Deletions<'a>, Deletions<'a>) {
    let entries = local.entries.iter().rev().map(|(path, kind)| (path.as_str(), *kind));
    let entries = entries.filter(|(path, kind)| match kind {
        EntryKind::File { .. } | EntryKind::Partial => {
            !remote.contains_key(*path) && !skipped.contains(*path)
        }
        EntryKind::Directory => !has_children(remote, path),
        EntryKind::Symlink | EntryKind::Skipped(_) | EntryKind::Excluded => false,
    });
    // On a case-insensitive file system, deleting `a` after downloading `A` would delete `A`.
    let new_keys = remote.keys().filter(|key| !local.entries.contains_key(*key));
    let folded = std::cell::LazyCell::new(|| {
        new_keys.map(|key| key.to_lowercase()).collect::<BTreeSet<_>>()
    });
    entries.partition(|(path, _)| {
        has_children(remote, path)
            || parents(path).chain([*path]).any(|path| remote.contains_key(path))
            || folded.contains(&path.to_lowercase())
    })
}

async fn delete(sync: SyncContext<'_>, entries: &Deletions<'_>) {
    let delete_one = async |(relative, kind): (&str, EntryKind)| {
        // Lets Ctrl-C interrupt a long run of deletions.
        tokio::task::yield_now().await;
        let path = sync.directory.join(relative);
        let removed = match kind {
            _ if sync.dry_run => Ok(()),
            // A partial pass also gets the directories above its scope, which may be mount points.
            EntryKind::Directory if fs::read_dir(&path).is_ok_and(|mut it| it.next().is_some()) => {
                Ok(())
            }
            EntryKind::Directory => fs::remove_dir(&path),
            // After a failure, keep the partial file so that the next run can resume from it.
            EntryKind::Partial if sync.report.first_failure().is_some() => Ok(()),
            EntryKind::Partial => partial::remove_abandoned(&path),
            EntryKind::File { .. } => fs::remove_file(&path),
            EntryKind::Symlink | EntryKind::Skipped(_) | EntryKind::Excluded => Ok(()),
        };
        match removed {
            Ok(()) if matches!(kind, EntryKind::File { .. }) => sync.report.deleted(relative),
            // A directory stays if it holds excluded or skipped entries.
            Err(error)
                if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) =>
            {
                return Err(io_fault("cannot delete", &path, &error));
            }
            Ok(()) | Err(_) => {}
        }
        Ok(())
    };
    sync.report.for_each(entries.iter().copied(), 1, delete_one).await;
}

struct Puller<'a> {
    sync: SyncContext<'a>,
    replace: bool,
    progress: &'a Progress,
    /// Paths that a dry run would have deleted by now.
    removed: BTreeSet<&'a str>,
}

impl Puller<'_> {
    async fn file(&self, relative: &str, remote: &RemoteFile) -> Result<(), Fault> {
        let SyncContext { directory, report, .. } = self.sync;
        let path = directory.join(relative);
        let has_parent = self.create_parents(relative, &path)?;
        if relative.ends_with('/') {
            return Ok(());
        }
        let name = self.sync.folder.listed_name(relative);
        if remote.customer_key {
            return Err(customer_key_fault("download", &name));
        }
        let attributes =
            *remote.attributes.as_ref().map_err(|error| preserve::invalid(&name, error))?;
        if has_parent && let Some(existing) = self.existing(relative)? {
            if !existing.is_file() {
                return Err(obstructed(&path, &path, &existing));
            }
            if is_synced(self.sync, relative, &name, remote).await? {
                self.progress.add(remote.size);
                if attributes.matches(preserve::of_file(&existing)) {
                    report.unchanged();
                    return Ok(());
                }
                if !self.sync.dry_run {
                    open_regular(&path)
                        .and_then(|(file, _)| preserve::apply(attributes, &file))
                        .map_err(|error| {
                            io_fault("cannot set the mode and time of", &path, &error)
                        })?;
                }
                report.transferred("update", relative, 0);
                return Ok(());
            }
            if !self.replace {
                return Err(partial::already_exists(&path));
            }
        }
        if !self.sync.dry_run {
            self.download(&name, remote, &path, attributes).await.map_err(|fault| {
                let detail = format!("{}{relative}: {}", self.sync.folder, fault.detail);
                Fault::new(fault.kind, detail)
            })?;
        }
        report.transferred("download", relative, remote.size);
        Ok(())
    }

    async fn download(
        &self,
        name: &Name,
        remote: &RemoteFile,
        path: &Path,
        attributes: FileAttributes,
    ) -> Result<(), Fault> {
        let endpoints = self.sync.endpoints;
        let origin = remote.origin(name);
        let fetch = Fetch {
            endpoints,
            origin,
            cid: remote.cid,
            root: endpoints.block(origin, remote.cid).await?,
            ancestors: &[],
            range: ByteRange::default(),
            window_bytes: WINDOW_BYTES,
            progress: self.progress,
        };
        fetch.save(path, self.replace, attributes).await.map(drop)
    }

    /// Creates the parent directories of a file. Returns false if one is missing and this is a dry
    /// run, which creates nothing.
    fn create_parents(&self, relative: &str, target: &Path) -> Result<bool, Fault> {
        for parent in parents(relative) {
            let path = self.sync.directory.join(parent);
            match self.existing(parent)? {
                Some(existing) if existing.is_dir() => {}
                Some(existing) => return Err(obstructed(target, &path, &existing)),
                None if self.sync.dry_run => return Ok(false),
                None => {
                    fs::create_dir(&path)
                        .map_err(|error| io_fault("cannot create", &path, &error))?;
                    partial::sync_parent(&path)?;
                }
            }
        }
        Ok(true)
    }

    fn existing(&self, relative: &str) -> Result<Option<fs::Metadata>, Fault> {
        if self.removed.contains(relative) {
            return Ok(None);
        }
        partial::existing(&self.sync.directory.join(relative))
    }
}

fn obstructed(target: &Path, obstacle: &Path, existing: &fs::Metadata) -> Fault {
    let what = match existing.file_type() {
        kind if kind.is_symlink() => "a symlink, which downloads do not follow",
        kind if kind.is_dir() => "a directory",
        kind if kind.is_file() => "a file",
        _ => "a special file",
    };
    let (target, obstacle) = (target.display(), obstacle.display());
    Fault::new(
        Kind::Conflict,
        format!("cannot write {target}: {obstacle} is {what}; move or remove it"),
    )
}
