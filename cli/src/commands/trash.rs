//! `shoal ls --deleted`, and the requests that other commands send to the trash.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::{BucketPrefix, segment};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Page, Pages};
use cli_client::request::ApiRequest;
use protocol_api::{TrashEntry, TrashList, TrashRequest};
use protocol_base::{Fault, Kind};
use reqwest::Method;

use crate::args::List;

fn listing(location: &BucketPrefix) -> ApiRequest {
    let path = format!("trash/{}", segment(&location.bucket));
    ApiRequest::get(path, format!("list the trash of {location}"))
}

/// Builds the request that changes one object.
pub(super) fn change(bucket: &str, body: &TrashRequest, operation: String) -> ApiRequest {
    ApiRequest::write(Method::POST, format!("trash/{}", segment(bucket)), operation).json(body)
}

/// Prints the deleted objects in `location`.
pub(super) async fn list(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    args: &List,
    json: bool,
) -> Result<(), Failure> {
    let request = listing(location)
        .parameter("prefix", &location.prefix)
        .parameter_if("delimiter", (!args.recursive).then_some("/"));
    let mut pages = Pages::new(endpoints, request, args.limit, args.after.clone());
    let (mut rows, mut prefixes) = (json.then(|| JsonRows::open("objects")), Vec::new());
    while let Some(page) = pages.next::<TrashList>().await? {
        match &mut rows {
            Some(rows) => {
                rows.rows(&page.objects)?;
                prefixes.extend(page.prefixes);
            }
            None => output::text(&page_text(&page))?,
        }
    }
    match rows {
        Some(rows) => rows.close(&[("prefixes", prefixes.into()), ("next", pages.cursor())]),
        None => pages.print_cursor(),
    }
}

fn page_text(page: &TrashList) -> String {
    let row = |size: &str, deleted: &str, left: &str, name: &str| {
        output::plain(&format!("{size:>11}  {deleted:<24}  {left:>13}  {name}")) + "\n"
    };
    let mut lines: Vec<(&str, String)> = Vec::new();
    for entry in &page.objects {
        let size = entry.version.as_ref().map_or("-".into(), |_| output::bytes_text(entry.size));
        lines.push((
            entry.key.as_str(),
            row(&size, &entry.deleted, &time_left(entry.left_ms), &entry.key),
        ));
    }
    lines.extend(page.prefixes.iter().map(|prefix| (prefix.as_str(), row("-", "", "", prefix))));
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Rounds down, so that the object is never gone sooner than stated.
fn time_left(left_ms: Option<u64>) -> String {
    let Some(seconds) = left_ms.map(|millis| millis / 1000) else { return "no limit".to_owned() };
    let (minutes, hours) = (seconds / 60, seconds / 3600);
    match seconds {
        0..60 => format!("{seconds}s left"),
        60..3600 => format!("{minutes}m left"),
        3600..86_400 => format!("{hours}h {}m left", minutes % 60),
        _ => format!("{}d {}h left", hours / 24, hours % 24),
    }
}

fn is_folder(location: &BucketPrefix) -> bool {
    location.prefix.is_empty() || location.prefix.ends_with('/')
}

/// Rejects a folder without `--recursive`. The error is a usage message.
pub(super) fn check_target(location: &BucketPrefix, is_recursive: bool) -> Result<(), String> {
    if is_folder(location) && !is_recursive {
        return Err("it is a folder; use --recursive".to_owned());
    }
    Ok(())
}

/// Fetches the pages that cover the key `location`, and with `is_recursive` those of the folder
/// `KEY/`. The former may hold one other key; see [`covers`].
pub(super) async fn fetch<T: Page>(
    endpoints: &Endpoints,
    request: ApiRequest,
    location: &BucketPrefix,
    is_recursive: bool,
) -> Result<Vec<T>, Fault> {
    let (mut found, mut prefix) = (Vec::new(), location.prefix.clone());
    if !is_folder(location) {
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
pub(super) fn covers(location: &BucketPrefix, is_recursive: bool, key: &str) -> bool {
    key.strip_prefix(&location.prefix).is_some_and(|rest| {
        rest.is_empty() || (is_recursive && (is_folder(location) || rest.starts_with('/')))
    })
}

/// Returns the deleted object `location`, and with `is_recursive` those below it.
pub(super) async fn entries(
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

#[cfg(test)]
mod tests {
    use super::{covers, time_left};

    #[test]
    fn time_left_is_rounded_down() {
        for (millis, text) in [
            (999, "0s left"),
            (119_999, "1m left"),
            (3_600_000, "1h 0m left"),
            (30 * 86_400_000 - 1, "29d 23h left"),
        ] {
            assert_eq!(time_left(Some(millis)), text);
        }
        assert_eq!(time_left(None), "no limit");
    }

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
