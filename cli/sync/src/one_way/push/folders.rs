//! Stores the markers of the directories that the keys of their files do not describe: those that are
//! empty or have an unusual mode, and with `--preserve` all.

use std::fs::Metadata;

use cli_transfer::preserve;
use cli_transfer::remote::RemoteFiles;
use cli_transfer::scan::Scan;
use cli_transfer::upload::store::Uploader;

use crate::one_way::SyncContext;
use crate::one_way::baseline::ROOT;

/// A local directory, and the relative key of its marker.
struct Directory<'a> {
    path: &'a str,
    key: String,
    metadata: Metadata,
}

fn directories<'a>(sync: SyncContext<'a>, local: &'a Scan) -> impl Iterator<Item = Directory<'a>> {
    let scope = sync.options.scope();
    let has_root = scope.is_none() && sync.folder.has_own_marker();
    // A deletion can empty a directory above the scope.
    let is_wanted =
        move |path: &&str| scope.is_none_or(|it| it.contains(path)) || local.is_empty(path);
    let paths = has_root.then_some(ROOT).into_iter().chain(local.directories().filter(is_wanted));
    paths.filter_map(move |path| {
        let key = if path == ROOT { String::new() } else { format!("{path}/") };
        Some(Directory { path, key, metadata: sync.directory.join(path).metadata().ok()? })
    })
}

pub(super) async fn create(
    sync: SyncContext<'_>,
    uploader: Uploader<'_>,
    local: &Scan,
    remote: &RemoteFiles,
) {
    let SyncContext { directory, folder, preserve, options, .. } = sync;
    let may_be_unmounted = local.is_empty(ROOT) && !remote.is_empty();
    let wanted = directories(sync, local).filter(|it| {
        !may_be_unmounted
            && !remote.contains_key(&it.key)
            && local.needs_marker(it.path, &it.metadata, preserve)
    });
    let create = async |Directory { path, key, .. }: Directory<'_>| {
        if !options.dry_run {
            let (path, name) = (directory.join(path), folder.name(&key)?);
            sync.retrying(async |_| uploader.put_folder(&path, &name).await).await?;
        } else if path != ROOT && local.is_empty(path) {
            options.report.plan("upload", &key);
        }
        Ok(())
    };
    options.report.for_each_file(wanted, options.jobs, |_| Some(0), create).await;
}

pub(super) async fn update(sync: SyncContext<'_>, local: &Scan, remote: &RemoteFiles) {
    let SyncContext { endpoints, folder, options, .. } = sync;
    let changed = directories(sync, local).filter(|_| !options.dry_run).filter_map(|it| {
        let marker = remote.get(&it.key)?;
        Some((
            it.key,
            marker.cid,
            preserve::changed(marker.attributes, &it.metadata, sync.preserve)?,
        ))
    });
    let update = async |(key, cid, attributes): (String, _, _)| {
        let name = folder.name(&key)?;
        sync.retrying(async |_| preserve::update_object(endpoints, &name, cid, attributes).await)
            .await
    };
    options.report.for_each_file(changed, options.jobs, |_| Some(0), update).await;
}
