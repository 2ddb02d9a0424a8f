//! The layouts of `shoal ls` and `shoal versions`, for a terminal and for a pipe.

use cli_base::failure::Failure;
use cli_base::target::Name;
use cli_base::{human, output};
use protocol_api::{Listing, Object};

use super::listing::{LongTable, Totals};
use super::visibility;
use crate::common::suggest;

/// A row of a listing: its key, and its object unless it is only a common prefix.
type Entry<'a> = (&'a str, Option<&'a Object>);

/// The files of a listing on a terminal.
#[derive(Debug)]
pub(crate) struct FileTable<'a> {
    /// What the user listed, after the bucket. `None` for a listing across buckets.
    prefix: Option<&'a str>,
    table: LongTable<4>,
    totals: Totals,
}

impl<'a> FileTable<'a> {
    pub(crate) fn new(prefix: Option<&'a str>) -> Self {
        let table = LongTable::new(["SIZE", "SAVED", "NAME", "CID"]);
        Self { prefix, table, totals: Totals::default() }
    }

    pub(crate) fn add(&mut self, page: &Listing) -> Result<(), Failure> {
        let folder = self.prefix.and_then(|it| Some(&it[..=it.rfind('/')?])).unwrap_or("");
        for entry @ (key, object) in entries(page, self.prefix.is_some()) {
            let file = object.filter(|object| object.size > 0 || !key.ends_with('/'));
            // The listed folder's own marker is not in that folder.
            if file.is_none() && key == folder {
                continue;
            }
            let name = name(entry, self.prefix.is_some());
            let relative = name.strip_prefix(folder).filter(|_| key != folder).unwrap_or(&name);
            let cid = file.filter(|file| output::shows_ids() && file.bucket.is_some());
            self.table.add([
                self.totals.add(file.map(|file| file.size)),
                file.map(|file| human::time(&file.modified)).unwrap_or_default(),
                format!("{relative}{}", object.map(labels_text).unwrap_or_default()),
                cid.and_then(|file| file.cid.clone()).unwrap_or_default(),
            ])?;
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<(), Failure> {
        self.table.finish(self.totals.text().as_deref().unwrap_or("No files"))
    }
}

/// The versions of a file on a terminal, newest first.
#[derive(Debug)]
pub(crate) struct VersionTable {
    table: LongTable<6>,
    count: u64,
    /// The newest version that has content and is not current.
    previous: Option<String>,
}

impl VersionTable {
    pub(crate) fn new() -> Self {
        let table = LongTable::new(["VERSION", "SIZE", "SAVED", "BY", "STATE", "CID"]);
        Self { table, count: 0, previous: None }
    }

    pub(crate) fn add(&mut self, object: &Object) -> Result<(), Failure> {
        let has_content = object.cid.is_some();
        let state = match (has_content, object.current) {
            (false, _) => "deleted",
            (true, true) => "current",
            (true, false) => "",
        };
        self.count += 1;
        if state.is_empty() && self.previous.is_none() {
            self.previous.clone_from(&object.version);
        }
        self.table.add([
            object.version.clone().unwrap_or_default(),
            if has_content { output::bytes_text(object.size) } else { "-".to_owned() },
            human::time(&object.modified),
            object.owner.clone(),
            format!("{state}{}", labels_text(object)).trim_start().to_owned(),
            object.cid.clone().filter(|_| output::shows_ids()).unwrap_or_default(),
        ])
    }

    pub(crate) fn finish(self, name: &Name) -> Result<(), Failure> {
        self.table.finish(&human::count(self.count, "version"))?;
        let Some(version) = self.previous else { return Ok(()) };
        let command = suggest::command(&["restore", &name.to_string(), &version]);
        output::suggestion(&format!("To bring back version {version}:"), &command)
    }
}

/// Formats a version for a pipe.
pub(crate) fn version_text(object: &Object) -> String {
    let version = object.version.as_deref().unwrap_or("-");
    let content = object.cid.as_deref().unwrap_or("deleted");
    let current = if object.current { "  current" } else { "" };
    let size = output::bytes_text(object.size);
    let line = format!(
        "{version:>12}  {size:>11}  {:<30}  {:<12}  {content}{current}{}",
        object.modified,
        object.owner,
        labels_text(object)
    );
    output::plain(&line) + "\n"
}

/// Formats a page for a pipe. Without labels, each line ends with the name.
///
/// `root` is the bucket, share list or CID in which the keys start. It makes each name a path that a command accepts.
pub(crate) fn page_text(page: &Listing, root: Option<&str>, with_labels: bool) -> String {
    let has_bucket = root.is_some();
    let line = |entry: Entry<'_>| {
        let (name, object) = (name(entry, has_bucket), entry.1);
        let root = root.unwrap_or_default();
        let is_joined = root.is_empty() || root.ends_with(':') || name.is_empty();
        let name = format!("{root}{}{name}", if is_joined { "" } else { "/" });
        let size = object.map_or("-".to_owned(), |object| output::bytes_text(object.size));
        let modified = object.map_or("", |object| object.modified.as_str());
        let labels = object.filter(|_| with_labels).map(labels_text).unwrap_or_default();
        output::plain(&format!("{size:>11}  {modified:<30}  {name}{labels}")) + "\n"
    };
    entries(page, has_bucket).into_iter().map(line).collect()
}

fn entries(page: &Listing, has_bucket: bool) -> Vec<Entry<'_>> {
    let objects = page.objects.iter().map(|it| (it.key.as_deref().unwrap_or_default(), Some(it)));
    let mut entries: Vec<_> =
        objects.chain(page.prefixes.iter().map(|prefix| (prefix.as_str(), None))).collect();
    if has_bucket {
        // Merge the page's sorted objects and sorted prefixes.
        entries.sort_by_key(|(key, _)| *key);
    }
    entries
}

fn name((key, object): Entry<'_>, has_bucket: bool) -> String {
    let Some(object) = object else { return key.to_owned() };
    let name = match (&object.bucket, &object.cid) {
        (Some(_), _) if has_bucket => key.to_owned(),
        (Some(bucket), _) => format!("{bucket}/{key}"),
        (None, cid) => cid.clone().unwrap_or_default(),
    };
    match object.version.as_ref().filter(|_| !object.current) {
        Some(version) => format!("{name}  (version {version})"),
        None => name,
    }
}

fn labels_text(info: &Object) -> String {
    let labels = visibility::labels(info);
    if labels.is_empty() { String::new() } else { format!("  [{}]", labels.join(", ")) }
}
