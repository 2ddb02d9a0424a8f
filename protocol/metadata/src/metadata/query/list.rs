//! Lists a bucket's objects by prefix and delimiter.
//!
//! Keys that contain the delimiter after the prefix are grouped into a common prefix, which the
//! scan skips with one seek. A page therefore costs one row for each object and one seek for each
//! prefix. A listing by owner scans the owner index in the same way.

use protocol_base::limits::SCAN_ROWS;

use super::{NamedObject, page};
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table::{self, corrupt_name, missing};
use crate::metadata::value::ObjectVersion;

/// The parameters of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListQuery {
    /// Only keys that start with this. It may be empty.
    pub prefix: String,
    /// Groups keys by their text up to and including its first occurrence after `prefix`. An empty
    /// delimiter is ignored.
    pub delimiter: Option<String>,
    /// The exclusive start: a key, or the previous page's `next`.
    pub after: Option<String>,
    /// Only objects that this user wrote.
    pub owner: Option<UserName>,
    /// The most objects and prefixes to return, capped at [`protocol_base::limits::LIST_ROWS_MAX`]. 0 lists
    /// nothing.
    pub limit: usize,
}

impl Default for ListQuery {
    /// Requests the first page, without filters.
    fn default() -> Self {
        let limit = protocol_base::limits::LIST_ROWS_MAX;
        Self { prefix: String::new(), delimiter: None, after: None, owner: None, limit }
    }
}

/// A page of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Objects in order of their keys.
    pub objects: Vec<NamedObject>,
    /// Common prefixes, sorted.
    pub prefixes: Vec<String>,
    /// The `after` for the next page, or `None` at the end.
    pub next: Option<String>,
}

/// Returns a page of a bucket. Cost: proportional to the page, plus a read for each row if filtered
/// by owner.
pub fn list(
    source: &dyn Source,
    bucket: &BucketName,
    query: &ListQuery,
) -> Result<Listing, SourceError> {
    let base = match &query.owner {
        Some(owner) => keys::owned_by(owner).terminated(bucket.as_str()).end(),
        None => keys::objects(bucket).end(),
    };
    let since = match &query.owner {
        Some(owner) => super::account(source, owner)?.since,
        None => None,
    };
    Ok(ListingScan { source, bucket, query, base, since, page: Listing::default(), rows: 0 }
        .run()?)
}

struct ListingScan<'a> {
    source: &'a dyn Source,
    bucket: &'a BucketName,
    query: &'a ListQuery,
    /// The key prefix of the bucket's rows in the scanned table.
    base: Vec<u8>,
    /// The log index that created the owner. Older versions belong to a removed user of that name.
    since: Option<u64>,
    page: Listing,
    rows: usize,
}

impl ListingScan<'_> {
    fn row_key(&self, text: &str) -> Vec<u8> {
        [&self.base, text.as_bytes()].concat()
    }

    /// Returns the common prefix that a key is grouped under.
    fn common_prefix<'k>(&self, key: &'k str) -> Option<&'k str> {
        let delimiter = self.query.delimiter.as_deref().filter(|text| !text.is_empty())?;
        let rest = key.strip_prefix(&self.query.prefix)?;
        let end = self.query.prefix.len() + rest.find(delimiter)? + delimiter.len();
        key.get(..end)
    }

    fn run(mut self) -> Result<Listing, ApplyError> {
        let limit = page(self.query.limit);
        let until = keys::prefix_end(&self.row_key(&self.query.prefix));
        let mut from = self.row_key(&self.query.prefix);
        if let Some(after) = &self.query.after {
            let start = if self.common_prefix(after) == Some(after) {
                keys::prefix_end(&self.row_key(after))
            } else {
                keys::next(self.row_key(after))
            };
            from = from.max(start);
        }
        // With a delimiter, read ahead little at first, because a common prefix discards the rest.
        let mut chunk = if self.query.delimiter.is_some() { 2 } else { limit + 1 };
        if limit == 0 {
            return Ok(self.page);
        }
        loop {
            let wanted = chunk.min(SCAN_ROWS).min(limit + 1);
            let rows = self.source.scan(&from, Some(&until), wanted)?;
            let is_last = rows.len() < wanted;
            chunk = wanted * 2;
            let mut skipped = false;
            for (at, value) in &rows {
                let key = self.key_in(at)?;
                if let Some(since) = self.since
                    && self.object(&key, value)?.version < since
                {
                    from = keys::next(at.to_vec());
                    continue;
                }
                let common = self.common_prefix(key.as_str()).map(str::to_owned);
                if self.rows == limit {
                    // Another row exists, so the full page keeps its `next`.
                    return Ok(self.page);
                }
                self.rows += 1;
                if let Some(prefix) = common {
                    from = keys::prefix_end(&self.row_key(&prefix));
                    self.page.prefixes.push(prefix.clone());
                    self.page.next = Some(prefix);
                    (chunk, skipped) = (2, true);
                    break;
                }
                from = keys::next(at.to_vec());
                self.page.next = Some(key.as_str().to_owned());
                let object = self.object(&key, value)?;
                let name = ObjectName { bucket: self.bucket.clone(), key };
                self.page.objects.push(NamedObject { name, object });
            }
            if is_last && !skipped {
                break;
            }
        }
        self.page.next = None;
        Ok(self.page)
    }

    fn key_in(&self, at: &[u8]) -> Result<ObjectKey, ApplyError> {
        let text = at.get(self.base.len()..).and_then(|key| core::str::from_utf8(key).ok());
        text.and_then(|text| ObjectKey::new(text).ok()).ok_or_else(|| corrupt_name(at))
    }

    fn object(&self, key: &ObjectKey, value: &[u8]) -> Result<ObjectVersion, ApplyError> {
        let at = keys::object(self.bucket, key);
        if self.query.owner.is_none() {
            return table::value(&at, value);
        }
        table::get(self.source, &at)?.ok_or_else(|| missing(&at))
    }
}
