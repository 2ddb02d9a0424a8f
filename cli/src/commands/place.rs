//! Resolves a remote path to a file, a folder, both, something deleted or nothing.
//!
//! A folder is a prefix that some key has. Each question costs one listing of one row, so commands
//! ask only after a failure, or where the answer changes what they do.

use std::time::Duration;

use cli_base::target::{BucketPrefix, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Page, Pages, list_request};
use cli_client::request::ApiRequest;
use protocol_api::{Listing, TrashList};
use protocol_base::{Fault, Kind};

use super::trash;

/// How long a command waits for an answer that can only add advice.
pub(super) const NOTICE_TIMEOUT: Duration = Duration::from_secs(5);

/// What a path names. Live files and folders come before deleted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    File,
    Folder,
    /// A file, and a folder of the same name.
    Both,
    DeletedFile,
    DeletedFolder,
    /// Nothing that the user may list. A command must not conclude that the path is free.
    Nothing,
}

pub(super) async fn resolve(endpoints: &Endpoints, path: &BucketPrefix) -> Result<Place, Fault> {
    let (file, folder) = path.exact_and_folder().map_err(|it| Fault::new(Kind::Invalid, it))?;
    // A key sorts first among those that start with it.
    let is_file = file.is_some()
        && first::<Listing>(endpoints, list_request(path, false)).await?.is_some_and(|page| {
            page.objects.iter().any(|object| object.key.as_ref() == Some(&path.prefix))
        });
    let is_folder = first::<Listing>(endpoints, list_request(&folder, false)).await?.is_some();
    match (is_file, is_folder) {
        (true, true) => return Ok(Place::Both),
        (true, false) => return Ok(Place::File),
        (false, true) => return Ok(Place::Folder),
        (false, false) if split_cluster(&path.bucket).is_some() => return Ok(Place::Nothing),
        (false, false) => {}
    }
    let in_trash = |path: &BucketPrefix| trash::listing(path).parameter("prefix", &path.prefix);
    let is_deleted_file = file.is_some()
        && first::<TrashList>(endpoints, in_trash(path)).await?.is_some_and(|page| {
            page.objects.iter().any(|entry| entry.key == path.prefix && entry.version.is_some())
        });
    if is_deleted_file {
        return Ok(Place::DeletedFile);
    }
    let deleted = first::<TrashList>(endpoints, in_trash(&folder)).await?;
    Ok(if deleted.is_some() { Place::DeletedFolder } else { Place::Nothing })
}

/// Returns whether `path` is known to be a folder, whether or not a file has its name.
pub(super) async fn is_folder(endpoints: &Endpoints, path: &BucketPrefix) -> bool {
    let Ok((_, folder)) = path.exact_and_folder() else { return false };
    let request = list_request(&folder, false).timeout(NOTICE_TIMEOUT).no_unavailable_retries();
    matches!(first::<Listing>(endpoints, request).await, Ok(Some(_)))
}

/// Returns a page with the first row of a listing, unless it is empty or hidden from the user.
async fn first<T: Page>(endpoints: &Endpoints, request: ApiRequest) -> Result<Option<T>, Fault> {
    let mut pages = Pages::new(endpoints, request, Some(1), None);
    loop {
        match Box::pin(pages.next::<T>()).await {
            Ok(Some(page)) if page.row_count() == 0 => {}
            // A policy may allow only the folder, and the bucket may not exist.
            Err(fault) if matches!(fault.kind, Kind::Denied | Kind::NotFound) => return Ok(None),
            page => return page,
        }
    }
}
