//! Lists the trash of one folder, or all of the user's deletions.

use std::collections::BTreeMap;

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::home::whoami;
use cli_client::listing::Pages;
use cli_client::request::ApiRequest;
use cli_client::shared::{is_folder, received};
use protocol_api::{Buckets, GrantAccess, TrashEntry, TrashList};
use protocol_base::{Fault, Kind};
use serde::Serialize;
use serde_json::Value;

use super::suggest;
use super::trash::listing;
use crate::render::listing::{LongTable, Totals};

/// The most deleted files with a reused name that a listing points out for one place.
const REUSED_SHOWN: usize = 5;

/// Which rows of the trash to list.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    pub(crate) is_recursive: bool,
    /// Whether a path without a final slash also selects longer names.
    pub(crate) is_prefix: bool,
    /// Whether a terminal shows one row for a folder that was deleted as a whole.
    pub(crate) groups_deletions: bool,
    pub(crate) limit: Option<u64>,
    pub(crate) after: Option<String>,
}

pub(crate) async fn at(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    selection: Selection,
    json: bool,
) -> Result<(), Failure> {
    let Selection { is_recursive, is_prefix, groups_deletions, limit, after } = selection;
    let mut printer = Printer::new(json, false, groups_deletions);
    let is_file = !is_prefix && !location.is_folder();
    let request = listing(location)
        .parameter("prefix", &location.prefix)
        .parameter_if("delimiter", (!is_recursive && !is_file).then_some("/"));
    // A key sorts first among those that start with it.
    let mut pages = Pages::new(endpoints, request, if is_file { Some(1) } else { limit }, after);
    while let Some(mut page) = pages.next::<TrashList>().await? {
        page.objects.retain(|entry| !is_file || entry.key == location.prefix);
        printer.add(location, page)?;
    }
    printer.finish(if is_file { Value::Null } else { pages.cursor() })?;
    if json {
        return Ok(());
    }
    note_reused(endpoints, location).await;
    if is_file { Ok(()) } else { pages.print_cursor() }
}

/// Says on a terminal where the deleted files are whose names other files have taken.
async fn note_reused(endpoints: &Endpoints, place: &BucketPrefix) {
    if !output::is_terminal() {
        return;
    }
    let request = listing(place).parameter("prefix", &place.prefix).parameter("reused", true);
    let page = request.parameter("limit", REUSED_SHOWN).send::<TrashList>(endpoints).await;
    // The listing of the trash itself has reported any lack of rights.
    for entry in page.into_iter().flat_map(|page| page.objects) {
        let name = format!("{}/{}", place.bucket, entry.key);
        let command = suggest::command(&["restore", &name, &entry.version.unwrap_or_default()]);
        output::warning(&format!(
            "the deleted {name} is now an earlier version of the file that took its name; `{command}` brings it back"
        ));
    }
}

/// Lists the trash of the user's buckets, and what they deleted in other places.
pub(crate) async fn own(endpoints: &Endpoints, json: bool) -> Result<(), Failure> {
    let (user, mut printer) = (whoami(endpoints).await?.name, Printer::new(json, true, true));
    let places = writable_places(endpoints, &user).await?;
    for (place, is_own) in &places {
        let request = listing(place).parameter("prefix", &place.prefix);
        let mut pages = Pages::new(endpoints, request, None, None);
        loop {
            match pages.next::<TrashList>().await {
                Ok(Some(mut page)) => {
                    page.objects.retain(|entry| *is_own || entry.deleted_by == user);
                    printer.add(place, page)?;
                }
                Ok(None) => break,
                // One bucket's policy must not hide the other places.
                Err(fault) if fault.kind == Kind::Denied => {
                    output::fault(&fault);
                    break;
                }
                Err(fault) => return Err(fault.into()),
            }
        }
    }
    printer.finish(Value::Null)?;
    for (place, _) in places.iter().filter(|(_, is_own)| *is_own && !json) {
        note_reused(endpoints, place).await;
    }
    Ok(())
}

/// Returns the buckets and shared folders in which `user` can delete, and whether they own each.
async fn writable_places(
    endpoints: &Endpoints,
    user: &str,
) -> Result<Vec<(BucketPrefix, bool)>, Fault> {
    let mut places = Vec::new();
    let mut pages = Pages::new(endpoints, ApiRequest::get("buckets", "list buckets"), None, None);
    while let Some(page) = pages.next::<Buckets>().await? {
        for bucket in page.buckets.into_iter().filter(|bucket| bucket.access != "read") {
            let is_own = bucket.owner == user;
            places.push((BucketPrefix { bucket: bucket.name, prefix: String::new() }, is_own));
        }
    }
    for share in received(endpoints).await? {
        if share.access == GrantAccess::Write && is_folder(&share) {
            places.push((BucketPrefix { bucket: share.bucket, prefix: share.key }, false));
        }
    }
    places.sort_by_cached_key(|(place, _)| place.to_string());
    places.dedup_by(|(inner, _), (outer, _)| inner.to_string().starts_with(&outer.to_string()));
    Ok(places)
}

#[derive(Serialize)]
struct JsonEntry<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    bucket: Option<&'a str>,
    #[serde(flatten)]
    entry: &'a TrashEntry,
}

/// The listed files that one folder operation deleted.
struct Deletion {
    /// The folder's whole path.
    path: String,
    name: String,
    totals: Totals,
    /// The entry that expires first.
    first: TrashEntry,
}

/// Prints pages of the trash as JSON, as a table for a terminal, or as lines for a pipe.
struct Printer {
    json_rows: Option<JsonRows>,
    json_prefixes: Vec<String>,
    shows_buckets: bool,
    groups_deletions: bool,
    /// By operation. A row waits here until the listing has passed its folder.
    deletions: BTreeMap<String, Deletion>,
    table: LongTable<4>,
    totals: Totals,
    /// The time and name of the latest deletion that can be restored.
    latest: Option<(String, String)>,
}

impl Printer {
    fn new(json: bool, shows_buckets: bool, groups_deletions: bool) -> Self {
        Self {
            json_rows: json.then(|| JsonRows::open("objects")),
            json_prefixes: Vec::new(),
            shows_buckets,
            groups_deletions,
            deletions: BTreeMap::new(),
            table: LongTable::new(["SIZE", "DELETED", "EXPIRY", "NAME"]),
            totals: Totals::default(),
            latest: None,
        }
    }

    fn add(&mut self, place: &BucketPrefix, page: TrashList) -> Result<(), Failure> {
        let bucket = place.bucket.as_str();
        let shown_bucket = self.shows_buckets.then_some(bucket);
        if let Some(rows) = &mut self.json_rows {
            self.json_prefixes.extend(page.prefixes);
            let entries =
                page.objects.iter().map(|entry| JsonEntry { bucket: shown_bucket, entry });
            return rows.rows(&entries.collect::<Vec<_>>());
        }
        let objects = page.objects.iter().map(|entry| (&entry.key, Some(entry)));
        let mut entries: Vec<_> =
            page.prefixes.iter().map(|it| (it, None)).chain(objects).collect();
        entries.sort_by_key(|(key, _)| *key);
        for (key, entry) in entries {
            let has_bucket = self.shows_buckets || !output::is_terminal();
            let path_of = |key: &str| format!("{bucket}/{key}");
            let name_of = |key: &str| if has_bucket { path_of(key) } else { key.to_owned() };
            let name = name_of(key);
            let deleted = entry.map(|entry| output::time_text(&entry.deleted)).unwrap_or_default();
            let left = entry.map(|entry| time_left(entry.left_ms)).unwrap_or_default();
            let restorable = entry.filter(|entry| entry.version.is_some());
            if !output::is_terminal() {
                let size = restorable.map_or("-".into(), |entry| output::bytes_text(entry.size));
                let line = format!("{size:>11}  {deleted:<24}  {left:>13}  {name}");
                output::whole_line(&output::plain(&line))?;
                continue;
            }
            let file = entry.filter(|_| !key.ends_with('/'));
            let size = self.totals.add(file.map(|file| file.size));
            self.print_deletions(Some(&path_of(key)))?;
            if let Some(entry) = entry
                && let Some((id, folder)) =
                    entry.deletion.clone().zip(entry.deleted_folder.as_ref())
                && self.groups_deletions
                && folder.len() > place.prefix.len()
            {
                let deletion = self.deletions.entry(id).or_insert_with(|| Deletion {
                    path: path_of(folder),
                    name: name_of(folder),
                    totals: Totals::default(),
                    first: entry.clone(),
                });
                deletion.totals.add(file.map(|file| file.size));
                continue;
            }
            if let Some(file) = file.and(restorable) {
                self.latest = self.latest.take().max(Some((file.deleted.clone(), path_of(key))));
            }
            self.table.add([size, deleted, left, name])?;
        }
        Ok(())
    }

    /// Prints the rows of the deleted folders that do not contain `next_path`.
    fn print_deletions(&mut self, next_path: Option<&str>) -> Result<(), Failure> {
        let is_complete = |_: &String, it: &mut Deletion| {
            !next_path.is_some_and(|path| path.starts_with(&it.path))
        };
        for (_, Deletion { path, name, totals, first }) in
            self.deletions.extract_if(.., is_complete)
        {
            let (size, files) = totals.size_and_files();
            let (deleted, left) = (output::time_text(&first.deleted), time_left(first.left_ms));
            self.table.add([size, deleted, left, format!("{name} ({files})")])?;
            self.latest = self.latest.take().max(Some((first.deleted, path)));
        }
        Ok(())
    }

    fn finish(mut self, cursor: Value) -> Result<(), Failure> {
        if let Some(rows) = self.json_rows {
            return rows.close(&[("prefixes", self.json_prefixes.into()), ("next", cursor)]);
        }
        if !output::is_terminal() {
            return Ok(());
        }
        self.print_deletions(None)?;
        self.table.finish(self.totals.text().as_deref().unwrap_or("No deleted files"))?;
        let Some((_, name)) = self.latest else { return Ok(()) };
        let command = suggest::command(&["restore", &name]);
        let kind = if name.ends_with('/') { "folder" } else { "file" };
        output::suggestion(&format!("To bring back the {kind} that was deleted last:"), &command)
    }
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

#[cfg(test)]
mod tests {
    use super::time_left;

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
}
