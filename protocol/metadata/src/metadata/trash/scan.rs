//! Visits the object keys of tables that have any number of rows for each.

use protocol_base::limits::{LIST_ROWS_MAX, TRASH_SCAN_KEYS};

use crate::metadata::keys;
use crate::metadata::name::ObjectKey;
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::table::corrupt_name;

/// The part of a bucket that a page covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// Keys start with this.
    pub prefix: String,
    /// The `next` of the previous page, or empty.
    pub start: String,
    /// The most rows and folders, capped at [`LIST_ROWS_MAX`].
    pub limit: usize,
}

/// A page. It examines at most [`TRASH_SCAN_KEYS`] keys, so it can be empty and still have `next`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The rows, sorted by key.
    pub rows: Vec<(ObjectKey, T)>,
    /// The common prefixes, sorted.
    pub prefixes: Vec<String>,
    /// The first key that was not examined.
    pub next: Option<String>,
}

/// Returns what `examine` finds for the keys in any of `tables`. A row's key is its table's prefix
/// and an object key, which a NUL separates from anything further.
pub(super) fn scan<T>(
    source: &dyn Source,
    tables: &[Vec<u8>],
    scope: &Scope,
    delimiter: Option<&str>,
    examine: impl Fn(&ObjectKey) -> Result<Option<T>, ApplyError>,
) -> Result<Page<T>, ApplyError> {
    let first = |table: &[u8], from: &[u8]| seek(source, table, &scope.prefix, from);
    let heads = tables.iter().map(|table| first(table, scope.start.as_bytes()));
    let mut heads = heads.collect::<Result<Vec<_>, _>>()?;
    let mut page = Page { rows: Vec::new(), prefixes: Vec::new(), next: None };
    let mut examined = 0;
    while let Some(key) = heads.iter().flatten().min().cloned() {
        let listed = page.rows.len() + page.prefixes.len();
        if examined == TRASH_SCAN_KEYS || listed >= scope.limit.min(LIST_ROWS_MAX) {
            page.next = Some(key.into());
            break;
        }
        examined += 1;
        let mut from = [key.as_str().as_bytes(), &[1]].concat();
        if let Some(found) = examine(&key)? {
            match delimiter.and_then(|delimiter| folder(&key, &scope.prefix, delimiter)) {
                Some(folder) => {
                    from = keys::prefix_end(folder.as_bytes());
                    page.prefixes.push(folder);
                }
                None => page.rows.push((key, found)),
            }
        }
        for (table, head) in tables.iter().zip(&mut heads) {
            if head.as_ref().is_some_and(|head| head.as_str().as_bytes() < from.as_slice()) {
                *head = first(table, &from)?;
            }
        }
    }
    Ok(page)
}

fn folder(key: &ObjectKey, prefix: &str, delimiter: &str) -> Option<String> {
    let (name, _) = key.as_str().strip_prefix(prefix)?.split_once(delimiter)?;
    (!delimiter.is_empty()).then(|| format!("{prefix}{name}{delimiter}"))
}

/// Returns the first object key that has the prefix and is not below `from`.
pub(in crate::metadata) fn seek(
    source: &dyn Source,
    table: &[u8],
    prefix: &str,
    from: &[u8],
) -> Result<Option<ObjectKey>, ApplyError> {
    let start = [table, from.max(prefix.as_bytes())].concat();
    let until = keys::prefix_end(&[table, prefix.as_bytes()].concat());
    if start >= until || prefix.contains('\0') {
        return Ok(None);
    }
    let Some((row, _)) = source.scan(&start, Some(&until), 1)?.pop() else { return Ok(None) };
    let bytes = row.get(table.len()..).and_then(|rest| rest.split(|byte| *byte == 0).next());
    let text = bytes.and_then(|bytes| core::str::from_utf8(bytes).ok());
    text.and_then(|text| ObjectKey::new(text).ok()).map(Some).ok_or_else(|| corrupt_name(&row))
}
