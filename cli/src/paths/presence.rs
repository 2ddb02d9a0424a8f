//! Finds out whether a bucket and key name a file, a folder, both, something deleted or nothing.
//!
//! A folder is a prefix that some key has. Each question costs one listing of one row, so commands
//! ask only after a failure, or where the answer changes what they do.

use cli_base::target::{BucketPrefix, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Page, Pages, list_request};
use cli_client::request::ApiRequest;
use protocol_api::{Listing, TrashList};
use protocol_base::{Fault, Kind};

use crate::common::trash;

/// What a path names. Live files and folders come before deleted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    File,
    Folder,
    /// A file, and a folder of the same name.
    Both,
    DeletedFile,
    DeletedFolder,
    /// Nothing that the user may list. A command must not conclude that the path is free.
    Nothing,
}

pub(crate) async fn of(endpoints: &Endpoints, path: &BucketPrefix) -> Result<Presence, Fault> {
    match tokio::try_join!(is_file(endpoints, path), is_folder(endpoints, path))? {
        (true, true) => return Ok(Presence::Both),
        (true, false) => return Ok(Presence::File),
        (false, true) => return Ok(Presence::Folder),
        (false, false) if split_cluster(&path.bucket).is_some() => return Ok(Presence::Nothing),
        (false, false) => {}
    }
    let in_trash = |path: &BucketPrefix| trash::listing(path).parameter("prefix", &path.prefix);
    let is_deleted_file = !path.is_folder()
        && first::<TrashList>(endpoints, in_trash(path)).await?.is_some_and(|page| {
            page.objects.iter().any(|entry| entry.key == path.prefix && entry.version.is_some())
        });
    if is_deleted_file {
        return Ok(Presence::DeletedFile);
    }
    let deleted = first::<TrashList>(endpoints, in_trash(&path.to_folder())).await?;
    Ok(if deleted.is_some() { Presence::DeletedFolder } else { Presence::Nothing })
}

/// Returns whether `path` is a folder that the user may list, whether or not a file has its name.
pub(crate) async fn is_folder(endpoints: &Endpoints, path: &BucketPrefix) -> Result<bool, Fault> {
    Ok(first::<Listing>(endpoints, list_request(&path.to_folder(), false)).await?.is_some())
}

pub(crate) async fn is_file(endpoints: &Endpoints, path: &BucketPrefix) -> Result<bool, Fault> {
    // A key sorts first among those that start with it.
    let has_key =
        |page: Listing| page.objects.iter().any(|it| it.key.as_ref() == Some(&path.prefix));
    Ok(!path.is_folder() && first(endpoints, list_request(path, false)).await?.is_some_and(has_key))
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
