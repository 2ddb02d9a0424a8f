//! Limits a pass of `sync --watch` to the paths that changed.

use std::collections::BTreeSet;
use std::ops::Bound;

use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{FileAttributes, ObjectInfo, ObjectInfoList};
use protocol_base::Fault;

use super::SyncContext;
use crate::args::target::BucketPrefix;
use crate::client::listing::{Pages, list_request};
use crate::transfer::filter::Filter;
use crate::transfer::parents;
use crate::transfer::remote::{Folder, RemoteFile, RemoteFiles};
use crate::transfer::scan::{LISTING_ENTRIES_MAX, too_large};

/// Relative paths, each with everything below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(super) paths: BTreeSet<String>,
}

impl Scope {
    pub(crate) fn contains(&self, path: &str) -> bool {
        parents(path).chain([path]).any(|path| self.paths.contains(path))
    }

    /// Whether `path` is in the scope or is a directory above a part of it.
    pub(crate) fn touches(&self, path: &str) -> bool {
        let below = format!("{path}/");
        let range = (Bound::Included(below.as_str()), Bound::Unbounded);
        self.contains(path)
            || self.paths.range::<str, _>(range).next().is_some_and(|at| at.starts_with(&below))
    }

    /// Yields the paths that are not below another one.
    pub(super) fn roots(&self) -> impl Iterator<Item = &str> {
        let paths = self.paths.iter().map(String::as_str);
        paths.filter(|path| !parents(path).any(|parent| self.paths.contains(parent)))
    }

    /// Lists the objects in the scope that the filter does not exclude.
    pub(super) async fn list(&self, sync: SyncContext<'_>) -> Result<RemoteFiles, Fault> {
        let lists = self.roots().map(|path| list_path(sync, path));
        let mut lists = std::pin::pin!(stream::iter(lists).buffer_unordered(sync.options.jobs));
        let mut files = RemoteFiles::new();
        while let Some(listed) = lists.try_next().await? {
            files.extend(
                listed.into_iter().filter(|(key, _)| !sync.options.filter.excludes_key(key)),
            );
            if files.len() > LISTING_ENTRIES_MAX {
                return Err(too_large(sync.folder));
            }
        }
        Ok(files)
    }

    /// Lists the folder markers above the scope. They keep an emptied local directory.
    pub(super) async fn list_markers(&self, sync: SyncContext<'_>) -> Result<RemoteFiles, Fault> {
        let folders: BTreeSet<&str> = self.roots().flat_map(parents).collect();
        let markers = folders.into_iter().map(|folder| format!("{folder}/")).collect();
        Self { paths: markers }.list(sync).await
    }
}

/// Lists the object at `path` and those below it.
async fn list_path(sync: SyncContext<'_>, path: &str) -> Result<RemoteFiles, Fault> {
    let name = sync.folder.listed_name(path);
    let location = BucketPrefix { bucket: name.bucket.clone(), prefix: name.key.clone() };
    // A key is the first of the keys that start with it. Unlike a read, a listing works for every
    // key, and tells a missing object from a missing bucket.
    let request =
        list_request(&location, false).parameter_if("metadata", sync.preserve.then_some(true));
    let mut pages = Pages::new(sync.endpoints, request, Some(1), None);
    let mut first = None;
    while let Some(page) = pages.next::<ObjectInfoList>().await? {
        first = first.or(page.objects.into_iter().next());
    }
    let mut files = RemoteFiles::new();
    let Some(ObjectInfo { details, status }) = first else { return Ok(files) };
    if details.object.key.as_ref() == Some(&name.key) {
        let file = RemoteFile {
            attributes: FileAttributes::parse(&details.metadata).map_err(Box::new),
            customer_key: status.customer_key,
            ..RemoteFile::of(&name, &details.object)?
        };
        files.insert(path.to_owned(), file);
    }
    if !path.is_empty() && !path.ends_with('/') {
        let (folder, everything) = (Folder::new(location), Filter::default());
        let below = folder.list(sync.endpoints, &everything, sync.preserve).await?;
        files
            .extend(below.into_iter().flatten().map(|(key, file)| (format!("{path}/{key}"), file)));
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::Scope;

    #[test]
    fn a_path_covers_its_descendants_but_not_longer_names() {
        let scope = Scope { paths: ["a/b", "a/b/c", "a-z", "x"].map(str::to_owned).into() };
        for (path, contains, touches) in [
            ("a/b", true, true),
            ("a/b/d/e", true, true),
            ("a", false, true),
            ("a/bc", false, false),
            ("xy", false, false),
        ] {
            assert_eq!((scope.contains(path), scope.touches(path)), (contains, touches), "{path}");
        }
        assert_eq!(scope.roots().collect::<Vec<_>>(), ["a-z", "a/b", "x"]);
    }
}
