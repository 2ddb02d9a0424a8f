//! Paginates the tables that have several rows per key: versions and multipart uploads.

use protocol_base::limits::{LIST_ROWS_MAX, SCAN_ROWS};
use serde::de::DeserializeOwned;

use crate::metadata::name::ObjectKey;
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::{keys, table};

/// What to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageQuery {
    /// Keys start with this.
    pub prefix: String,
    /// Keys that contain this after the prefix are folded into a common prefix. May be empty.
    pub delimiter: String,
    /// The last key or common prefix of the previous page. May be empty.
    pub key_marker: String,
    /// Rows and common prefixes per page, up to [`LIST_ROWS_MAX`].
    pub limit: usize,
}

impl PageQuery {
    /// Moves a marker that lies within a common prefix to that prefix. S3 lists a common prefix
    /// only if it sorts after the marker.
    #[must_use]
    pub fn with_folded_marker(&self) -> Self {
        let key_marker = self.folded(&self.key_marker).unwrap_or(&self.key_marker).to_owned();
        Self { key_marker, ..self.clone() }
    }

    fn folded<'k>(&self, key: &'k str) -> Option<&'k str> {
        let rest = key.strip_prefix(&self.prefix).filter(|_| !self.delimiter.is_empty())?;
        key.get(..self.prefix.len() + rest.find(&self.delimiter)? + self.delimiter.len())
    }
}

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The rows with their keys, in order.
    pub rows: Vec<(ObjectKey, T)>,
    /// The common prefixes, in order.
    pub prefixes: Vec<String>,
    /// The last key or common prefix, if more follows.
    pub next: Option<String>,
}

/// Returns the object key in a table key of the form `base` key 0 number.
pub(super) fn key_in(base: &[u8], at: &[u8]) -> Result<ObjectKey, ApplyError> {
    let bytes = at.get(base.len()..at.len().saturating_sub(9));
    let text = bytes.and_then(|bytes| core::str::from_utf8(bytes).ok());
    text.and_then(|text| ObjectKey::new(text).ok()).ok_or_else(|| table::corrupt_name(at))
}

/// Lists the table under `base`. With `resume`, the page starts at that number within the marker's
/// key. Otherwise it starts after the key.
pub(super) fn walk<T: DeserializeOwned>(
    source: &dyn Source,
    base: &[u8],
    query: &PageQuery,
    resume: Option<u64>,
) -> Result<Page<T>, ApplyError> {
    let at = |text: &str| [base, text.as_bytes()].concat();
    let marker = query.key_marker.as_str();
    let start = match resume {
        _ if marker.is_empty() => Vec::new(),
        _ if query.folded(marker) == Some(marker) => keys::prefix_end(&at(marker)),
        Some(number) => [keys::next(at(marker)), number.to_be_bytes().to_vec()].concat(),
        None => keys::prefix_end(&keys::next(at(marker))),
    };
    let mut from = start.max(at(&query.prefix));
    let until = keys::prefix_end(&at(&query.prefix));
    let mut page = Page { rows: Vec::new(), prefixes: Vec::new(), next: None };
    // A common prefix discards the rest of a batch, so batches start small.
    let mut batch = 2;
    loop {
        let rows = source.scan(&from, Some(&until), batch)?;
        if rows.is_empty() {
            return Ok(Page { next: None, ..page });
        }
        batch = (2 * batch).min(SCAN_ROWS);
        for (row, value) in rows {
            if page.rows.len() + page.prefixes.len() >= query.limit.min(LIST_ROWS_MAX) {
                return Ok(page);
            }
            let key = key_in(base, &row)?;
            if let Some(prefix) = query.folded(key.as_str()) {
                (from, batch) = (keys::prefix_end(&at(prefix)), 2);
                page.next = Some(prefix.to_owned());
                page.prefixes.push(prefix.to_owned());
                break;
            }
            from = keys::next(row.to_vec());
            page.next = Some(key.to_string());
            page.rows.push((key, table::value(&row, &value)?));
        }
    }
}
