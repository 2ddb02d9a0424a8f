//! Lists another cluster's catalog in the order of its paths, which are `BUCKET/KEY`.
//!
//! A path is a second term in the `cluster` field. A field of its own would change the schema, and
//! so force a rebuild of the local indexes too.

use std::collections::BTreeMap;

use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{ClusterId, Fault};
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::query::ListQuery;
use tantivy::schema::IndexRecordOption;
use tantivy::{DocAddress, DocSet, Searcher, TERMINATED, Term};

use super::document::{Document, Fields, Id, VERSION};
use super::handle::{Index, failed, live_ids};

/// Paths read at a time with a delimiter. A common prefix discards the rest of them.
const GROUPED_READ_AHEAD: usize = 8;

/// The entries of new or merged segments at which [`CatalogSnapshot::changes_since`] gives up.
const COMPARED_MAX: usize = 1 << 15;
/// It also gives up if one segment has lost more documents than this, of any cluster.
const DELETED_MAX: u32 = 1 << 13;

/// One cluster's entries as of one commit of the index.
#[derive(Clone, Debug)]
pub struct CatalogSnapshot {
    index: Index,
    searcher: Searcher,
    cluster: ClusterId,
}

/// A page of a remote bucket.
#[derive(Debug, Default)]
pub struct CatalogPage {
    pub entries: Vec<Document>,
    pub prefixes: Vec<String>,
    /// The `after` for the next page, or `None` at the end.
    pub next: Option<String>,
}

pub(super) fn path_term(cluster: ClusterId, path: &str) -> String {
    format!("{cluster}/{path}")
}

/// Returns whether an earlier build indexed catalog entries. It gave them an empty owner and no path.
pub(super) fn lacks_paths(searcher: &Searcher, fields: &Fields) -> tantivy::Result<bool> {
    let no_owner = Term::from_field_text(fields.owner, "");
    Ok(searcher.doc_freq(&no_owner)? > 0)
}

impl CatalogSnapshot {
    #[must_use]
    pub fn new(index: &Index, cluster: ClusterId) -> Self {
        Self { index: index.clone(), searcher: index.searcher(), cluster }
    }

    /// Lists the keys of `bucket`, or whole paths without one. The query's owner is ignored.
    pub fn list(
        &self,
        bucket: Option<&BucketName>,
        query: &ListQuery,
    ) -> Result<CatalogPage, Fault> {
        let base = path_term(self.cluster, &bucket.map(|it| format!("{it}/")).unwrap_or_default());
        self.index.checked(|| self.page(&base, query))
    }

    /// Returns the bucket and key of each entry that only one of two snapshots has, or `None` if that
    /// would take too long. It reads the segments that were written or merged in between, and the
    /// deletion marks of the others.
    pub fn changes_since(&self, earlier: &Self) -> Result<Option<Vec<(String, String)>>, Fault> {
        self.index.checked(|| {
            let Some(new) = self.unshared(earlier)? else { return Ok(None) };
            let Some(old) = earlier.unshared(self)? else { return Ok(None) };
            let mut names = Vec::new();
            for (snapshot, own, other) in [(self, &new, &old), (earlier, &old, &new)] {
                // A merge moves entries without changing them.
                for (_, address) in own.iter().filter(|(id, _)| !other.contains_key(*id)) {
                    let Document { bucket, key, .. } = snapshot.document(*address)?;
                    names.push((bucket, key));
                }
            }
            Ok(Some(names))
        })
    }

    /// Returns the entries that `other` does not have in the same segment, unless they are too many.
    fn unshared(&self, other: &Self) -> Result<Option<BTreeMap<Id, DocAddress>>, Fault> {
        let (after, last) = Id::range_of(self.cluster);
        let (field, mut found) = (self.index.0.fields.id, BTreeMap::new());
        for (ordinal, segment) in (0..).zip(self.searcher.segment_readers()) {
            let mut others = other.searcher.segment_readers().iter();
            match others.find(|it| it.segment_id() == segment.segment_id()) {
                None => {
                    let ids = live_ids(segment, field, Some(&after), Some(&last), COMPARED_MAX);
                    let ids = ids.map_err(|error| failed(&error))?.into_iter();
                    found.extend(ids.map(|(doc, id)| (id, DocAddress::new(ordinal, doc))));
                }
                // A segment only ever loses documents.
                Some(twin) if twin.num_docs() >= segment.num_docs() => {}
                Some(twin) if segment.num_docs() - twin.num_docs() > DELETED_MAX => {
                    return Ok(None);
                }
                Some(twin) => {
                    for doc in segment.doc_ids_alive().filter(|doc| twin.is_deleted(*doc)) {
                        let address = DocAddress::new(ordinal, doc);
                        let id = self.document(address)?.id();
                        if after < id && id <= last {
                            found.insert(id, address);
                        }
                    }
                }
            }
            if found.len() >= COMPARED_MAX {
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    fn document(&self, address: DocAddress) -> Result<Document, Fault> {
        Fields::stored_document(&self.searcher.doc(address).map_err(|error| failed(&error))?)
    }

    fn page(&self, base: &str, query: &ListQuery) -> Result<CatalogPage, Fault> {
        let term = |key: &str, end: &[u8]| [base.as_bytes(), key.as_bytes(), end].concat();
        // No key contains NUL, and UTF-8 never contains 0xff.
        let after = |row: &str| match common_prefix(query, row) == Some(row) {
            true => term(row, &[0xff]),
            false => term(row, &[0]),
        };
        let until = term(&query.prefix, &[0xff]);
        let cursor = query.after.as_deref().map(after).unwrap_or_default();
        let mut from = term(&query.prefix, &[]).max(cursor);
        let limit = query.limit.min(LIST_ROWS_MAX);
        let read_ahead = if query.delimiter.is_some() { GROUPED_READ_AHEAD } else { limit + 1 };
        let mut page = CatalogPage::default();
        loop {
            let paths = self.paths(&from, &until, read_ahead).map_err(|error| failed(&error))?;
            if paths.is_empty() {
                return Ok(CatalogPage { next: None, ..page });
            }
            for (path, address) in paths {
                if page.entries.len() + page.prefixes.len() == limit {
                    return Ok(page);
                }
                let key = path.strip_prefix(base).unwrap_or(&path);
                let common = common_prefix(query, key);
                let row = common.unwrap_or(key);
                from = after(row);
                page.next = Some(row.to_owned());
                if common.is_some() {
                    page.prefixes.push(row.to_owned());
                    break;
                }
                page.entries.push(self.document(address)?);
            }
        }
    }

    /// Returns the first `limit` path terms of a range. If a catalog lists a path twice, the later
    /// entry counts.
    fn paths(
        &self,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> tantivy::Result<Vec<(String, DocAddress)>> {
        let mut found = BTreeMap::new();
        for (ordinal, segment) in (0..).zip(self.searcher.segment_readers()) {
            let sequences = segment.fast_fields().u64(VERSION)?;
            let index = segment.inverted_index(self.index.0.fields.cluster)?;
            let mut terms = index.terms().range().ge(from).lt(until).into_stream()?;
            let mut taken = 0;
            while taken < limit
                && let Some((term, info)) = terms.next()
            {
                let mut docs = index.read_postings_from_terminfo(info, IndexRecordOption::Basic)?;
                let mut latest = None;
                while docs.doc() != TERMINATED {
                    let doc = docs.doc();
                    if !segment.is_deleted(doc) {
                        let entry = (sequences.first(doc), DocAddress::new(ordinal, doc));
                        latest = latest.max(Some(entry));
                    }
                    docs.advance();
                }
                if let Some(latest) = latest {
                    let path = String::from_utf8_lossy(term).into_owned();
                    let known = found.entry(path).or_insert(latest);
                    *known = latest.max(*known);
                    taken += 1;
                }
            }
        }
        Ok(found.into_iter().take(limit).map(|(path, (_, address))| (path, address)).collect())
    }
}

/// Returns the common prefix that a key is grouped under.
fn common_prefix<'a>(query: &ListQuery, key: &'a str) -> Option<&'a str> {
    let delimiter = query.delimiter.as_deref().filter(|text| !text.is_empty())?;
    let rest = key.strip_prefix(&query.prefix)?;
    key.get(..query.prefix.len() + rest.find(delimiter)? + delimiter.len())
}
