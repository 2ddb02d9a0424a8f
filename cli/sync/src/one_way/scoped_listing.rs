//! Lists only the objects that changed, for a pass of `sync --watch`.

use std::collections::BTreeSet;

use cli_base::target::{BucketPrefix, parents};
use cli_client::listing::{Pages, list_request};
use cli_transfer::filter::Filter;
use cli_transfer::remote::{Folder, RemoteFile, RemoteFiles};
use cli_transfer::scan::{LISTING_ENTRIES_MAX, too_large};
use cli_transfer::scope::Scope;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::Listing;
use protocol_base::Fault;

use super::SyncContext;

/// Lists the objects in the scope that the filter does not exclude.
pub(crate) async fn list(scope: &Scope, sync: SyncContext<'_>) -> Result<RemoteFiles, Fault> {
    let lists = scope.roots().map(|path| list_path(sync, path));
    let mut lists = std::pin::pin!(stream::iter(lists).buffer_unordered(sync.options.jobs.slots));
    let mut files = RemoteFiles::new();
    while let Some(listed) = lists.try_next().await? {
        files.extend(listed.into_iter().filter(|(key, _)| !sync.options.filter.excludes_key(key)));
        if files.len() > LISTING_ENTRIES_MAX {
            return Err(too_large(sync.folder));
        }
    }
    Ok(files)
}

/// Lists the folder markers above the scope. They keep an emptied local directory.
pub(crate) async fn list_markers(
    scope: &Scope,
    sync: SyncContext<'_>,
) -> Result<RemoteFiles, Fault> {
    let folders: BTreeSet<&str> = scope.roots().flat_map(parents).collect();
    let markers = folders.into_iter().map(|folder| format!("{folder}/")).collect();
    list(&Scope { paths: markers }, sync).await
}

/// Lists the object at `path` and those below it.
async fn list_path(sync: SyncContext<'_>, path: &str) -> Result<RemoteFiles, Fault> {
    let name = sync.folder.listed_name(path);
    let location = BucketPrefix { bucket: name.bucket.clone(), prefix: name.key.clone() };
    // A key is the first of the keys that start with it. Unlike a read, a listing works for every
    // key, and tells a missing object from a missing bucket.
    let request = list_request(&location, false).parameter("metadata", true);
    let mut pages = Pages::new(sync.endpoints, request, Some(1), None);
    let mut first = None;
    while let Some(page) = pages.next::<Listing>().await? {
        first = first.or(page.objects.into_iter().next());
    }
    let mut files = RemoteFiles::new();
    let Some(object) = first else { return Ok(files) };
    if object.key.as_ref() == Some(&name.key) {
        files.insert(path.to_owned(), RemoteFile::of(&name, &object)?);
    }
    if !path.is_empty() && !path.ends_with('/') {
        let (folder, everything) = (Folder::new(location), Filter::default());
        let below = folder.list(sync.endpoints, &everything).await?;
        files
            .extend(below.into_iter().flatten().map(|(key, file)| (format!("{path}/{key}"), file)));
    }
    Ok(files)
}
