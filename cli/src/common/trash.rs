//! The requests that commands send to the trash.

use cli_base::target::{BucketPrefix, segment};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Page, Pages};
use cli_client::request::ApiRequest;
use protocol_api::{TrashEntry, TrashList, TrashRequest};
use protocol_base::{Fault, Kind};
use reqwest::Method;

pub(crate) fn listing(location: &BucketPrefix) -> ApiRequest {
    let path = format!("trash/{}", segment(&location.bucket));
    ApiRequest::get(path, format!("list the trash of {location}"))
}

/// Builds the request that changes one object.
pub(crate) fn change(bucket: &str, body: &TrashRequest, operation: String) -> ApiRequest {
    ApiRequest::write(Method::POST, format!("trash/{}", segment(bucket)), operation).json(body)
}

/// Rejects a folder without `--recursive`. The error is a usage message.
pub(crate) fn check_target(location: &BucketPrefix, is_recursive: bool) -> Result<(), String> {
    if location.is_folder() && !is_recursive {
        return Err("it is a folder; use --recursive".to_owned());
    }
    Ok(())
}

/// Fetches the pages that cover the key `location`, and with `is_recursive` those of the folder
/// `KEY/`. The former may hold one other key; see [`covers`].
pub(crate) async fn fetch<T: Page>(
    endpoints: &Endpoints,
    request: ApiRequest,
    location: &BucketPrefix,
    is_recursive: bool,
) -> Result<Vec<T>, Fault> {
    let (mut found, mut prefix) = (Vec::new(), location.prefix.clone());
    if !location.is_folder() {
        // A key sorts first among those that start with it.
        let exact = request.clone().parameter("prefix", &prefix).parameter("limit", 1);
        match exact.send(endpoints).await {
            Ok(page) => found.push(page),
            // A policy may allow only the folder.
            Err(fault) if fault.kind == Kind::Denied && is_recursive => {}
            Err(fault) => return Err(fault),
        }
        prefix.push('/');
    }
    if is_recursive {
        let mut pages = Pages::new(endpoints, request.parameter("prefix", &prefix), None, None);
        while let Some(page) = pages.next().await? {
            found.push(page);
        }
    }
    Ok(found)
}

/// Returns whether a key from [`fetch`] was asked for, so that `a` never includes `ab`.
pub(crate) fn covers(location: &BucketPrefix, is_recursive: bool, key: &str) -> bool {
    key.strip_prefix(&location.prefix).is_some_and(|rest| {
        rest.is_empty() || (is_recursive && (location.is_folder() || rest.starts_with('/')))
    })
}

/// Returns the deleted object `location`, and with `is_recursive` those below it.
pub(crate) async fn entries(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
) -> Result<Vec<TrashEntry>, Fault> {
    let pages: Vec<TrashList> = fetch(endpoints, listing(location), location, is_recursive).await?;
    let mut entries: Vec<TrashEntry> = pages.into_iter().flat_map(|page| page.objects).collect();
    entries.retain(|entry| covers(location, is_recursive, &entry.key));
    entries.dedup_by(|one, other| one.key == other.key);
    Ok(entries)
}

/// Returns the deleted object `location`. With `is_recursive` the user also means the folder of that name,
/// and a policy may allow only that.
pub(crate) async fn file_entry(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
) -> Result<Option<TrashEntry>, Fault> {
    match entries(endpoints, location, false).await {
        Err(fault) if fault.kind == Kind::Denied && is_recursive => Ok(None),
        found => Ok(found?.pop()),
    }
}

#[cfg(test)]
mod tests {
    use super::covers;

    #[test]
    fn a_target_covers_its_key_and_its_folder_but_no_longer_name() {
        let covered = |target: &str, is_recursive| {
            let location = target.parse().unwrap();
            ["a", "a/b", "ab"].map(|key| covers(&location, is_recursive, key))
        };
        assert_eq!(covered("docs/a", false), [true, false, false]);
        assert_eq!(covered("docs/a", true), [true, true, false]);
        assert_eq!(covered("docs/a/", true), [false, true, false]);
        assert_eq!(covered("docs", true), [true, true, true]);
    }
}
