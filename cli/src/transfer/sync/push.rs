//! Syncs a local directory to a remote folder.
//!
//! Every write and deletion is conditional on the version that was read, so a concurrent change is
//! reported instead of overwritten. Deletions come last.

use protocol::{Fault, Kind};
use reqwest::Method;

use super::compare::{is_identical, is_synced};
use super::guard::{self, SourceCheck};
use super::index::Observation;
use super::renames::FailedSizes;
use super::{SyncContext, snapshot};
use crate::args::{Labels, Match, Preconditions, Storage};
use crate::client::metadata::{customer_key_fault, read_for_update};
use crate::client::request::ApiRequest;
use crate::transfer::remote::RemoteFile;
use crate::transfer::scan::{EntryKind, Scan, VANISHED};
use crate::transfer::upload::source::Source;
use crate::transfer::upload::store::{Uploader, with_live_file};
use crate::transfer::{parents, preserve};

/// Runs the sync. Fails only if the local directory or the remote folder cannot be listed at all.
/// Other failures go to the report.
pub(crate) async fn run(sync: SyncContext<'_>, follow_symlinks: bool) -> Result<(), Fault> {
    let SyncContext { endpoints, directory, folder, report, jobs, .. } = sync;
    // List the remote folder first. Otherwise an object created after the local scan would look
    // extraneous and could be deleted.
    let remote = match sync.list_remote().await {
        // Only a full pass can refill a bucket that was removed.
        Err(fault) if fault.kind == Kind::NotFound && sync.scope().is_none() => {
            folder.warn_of_missing_bucket(report);
            None
        }
        listed => listed?,
    };
    let remote = remote.unwrap_or_default();
    let check = SourceCheck::start(sync).await?;
    let local = Scan::of_sync(sync, follow_symlinks).await?;
    local.report_omissions(directory, false, report);
    let bytes = local.files().map(|(_, bytes)| bytes).sum();
    let progress = &report.start_progress(&folder.to_string(), Some(bytes));
    let uploader = Uploader { endpoints, storage: Storage::default(), progress };
    let failed = FailedSizes::default();
    let upload = async |(relative, size): (&str, u64)| {
        let attempt = async |is_retry| {
            push_file(sync, uploader, relative, remote.get(relative), is_retry).await
        };
        failed.record(size, folder.retrying(endpoints, report, attempt).await)
    };
    report.for_each(local.files(), jobs, upload).await;
    if !local.unreadable.is_empty() {
        // An unreadable directory has no inotify watch, and only a full pass adds one.
        sync.request_rescan();
        if sync.delete {
            let path = directory.display();
            report.warn(&format!("nothing was deleted: {path} could not be listed completely"));
        }
        return Ok(());
    }
    if report.is_stopped() {
        return Ok(());
    }
    let extraneous = remote.keys().map(String::as_str).filter(|key| is_extraneous(&local, key));
    let mut extraneous = check.finish(sync, &local, extraneous.collect()).await?;
    if !sync.delete || extraneous.is_empty() {
        return Ok(());
    }
    local.invalid_sizes().await?.into_iter().for_each(|size| failed.insert(size));
    extraneous.retain(|key| failed.allows_deleting(report, key, remote[*key].size));
    if !guard::allows_deletions(sync, extraneous.len()).await {
        return Ok(());
    }
    let delete = async |relative: &str| {
        let name = folder.name(relative)?;
        if !sync.dry_run {
            let request =
                ApiRequest::write(Method::DELETE, name.path("objects"), format!("delete {name}"))
                    .if_match(Some(&Match::version(&remote[relative].version)));
            folder.retrying(endpoints, report, async |_| request.execute(endpoints).await).await?;
        }
        report.deleted(relative);
        Ok(())
    };
    report.for_each(extraneous, jobs, delete).await;
    Ok(())
}

async fn push_file(
    sync: SyncContext<'_>,
    uploader: Uploader<'_>,
    relative: &str,
    listed: Option<&RemoteFile>,
    is_retry: bool,
) -> Result<(), Fault> {
    let SyncContext { endpoints, report, .. } = sync;
    let (path, name) = (sync.directory.join(relative), sync.folder.name(relative)?);
    // It cannot be compared, and an upload would replace it with plaintext.
    if listed.is_some_and(|listed| listed.customer_key) {
        return Err(customer_key_fault("sync", &name));
    }
    // Read the attributes before the content, so that a newer modification time is never recorded
    // for older content.
    let attributes = sync.preserve.then(|| path.metadata().ok()).flatten();
    let attributes = attributes.as_ref().map(preserve::of_file);
    if let Some(listed) = listed
        && is_synced(sync, relative, &name, listed).await?
    {
        match attributes.filter(|local| listed.attributes.as_ref() != Ok(local)) {
            Some(local) => {
                if !sync.dry_run {
                    preserve::update_object(endpoints, &name, listed.cid, local).await?;
                }
                report.transferred("update", relative, 0);
            }
            None => report.unchanged(),
        }
        uploader.progress.add(listed.size);
        return Ok(());
    }
    let mut labels = Labels::default();
    let mut conditions = Preconditions { if_match: None, if_none_match: "*".parse().ok() };
    if listed.is_some() || is_retry {
        match read_for_update(endpoints, &name, None).await {
            Ok((current, version)) => {
                // The failed attempt may have been committed.
                let stored = RemoteFile::of(&name, &current)?;
                if is_retry && is_identical(endpoints, &path, &name, &stored).await? {
                    report.transferred("upload", relative, stored.size);
                    return Ok(());
                }
                labels = Labels::of(current);
                conditions = Preconditions { if_match: Some(version), if_none_match: None };
            }
            Err(fault) if fault.kind == Kind::NotFound => {}
            Err(fault) => return Err(fault),
        }
    }
    labels.preserve = sync.preserve;
    let seen = sync.pass.and_then(|_| Observation::of(&path));
    let upload = async |source: &Source| -> Result<u64, Fault> {
        if !sync.dry_run {
            let (root, _) = uploader.put(source, &name, &labels, &conditions).await?;
            if let Some((index, seen)) = sync.index().zip(seen) {
                index.record(relative, &path, &seen, root.cid);
            }
        }
        Ok(source.bytes().unwrap_or_default())
    };
    let mut uploaded = with_live_file(&path, &upload).await;
    // A file that never stops growing would otherwise never reach a watch's destination.
    if uploaded.as_ref().is_err_and(|fault| fault.kind == Kind::Conflict)
        && seen.is_some_and(|seen| !seen.is_current(&path))
    {
        let copy = snapshot::take(&path).await?;
        uploaded = Box::pin(upload(&copy)).await.map(Some);
    }
    match uploaded? {
        Some(bytes) => report.transferred("upload", relative, bytes),
        None => report.skip(&path.display(), VANISHED),
    }
    Ok(())
}

/// Whether the local directory definitely has no file for this key. Returns false if the scan
/// skipped the key's path or one of its parents.
fn is_extraneous(local: &Scan, key: &str) -> bool {
    let kind = |path: &str| local.entries.get(path).copied();
    let is_opaque = |path: &str| {
        !matches!(kind(path), None | Some(EntryKind::Directory | EntryKind::File { .. }))
    };
    let is_folder_marker =
        key.is_empty() || key.strip_suffix('/').and_then(kind) == Some(EntryKind::Directory);
    matches!(kind(key), None | Some(EntryKind::Directory))
        && !is_folder_marker
        && !parents(key).any(is_opaque)
}
