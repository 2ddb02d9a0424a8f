//! Lists and counts the documents and the published terms of the content index.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use parking_lot::Mutex;
use protocol_base::Fault;
use tantivy::collector::DocSetCollector;
use tantivy::index::SegmentId;
use tantivy::query::{AllQuery, BooleanQuery, EnableScoring, Query, TermQuery, Weight};
use tantivy::schema::IndexRecordOption;
use tantivy::{DocSet, SegmentReader, TERMINATED, Term};

use super::handle::ContentIndex;
use super::schema::{Progress, Stamp, StateColumn};
use crate::index::document::{Id, VERSION};
use crate::index::handle::live_ids;
use crate::index::query::{BoxedQuery, exact};
use crate::index::visible::Visible;

/// Published terms that are collected in one pass over the segments. A single streaming pass would
/// need the dictionaries of all segments in memory at once.
const TERM_BATCH: usize = if cfg!(test) { 5 } else { 32_768 };

/// The number of objects with each [`Progress`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContentCounts {
    pub indexed: u64,
    pub pending: u64,
    pub skipped: u64,
    /// Those of the indexed objects that have more text than is indexed.
    pub truncated: u64,
}

impl AddAssign for ContentCounts {
    fn add_assign(&mut self, other: Self) {
        self.indexed += other.indexed;
        self.pending += other.pending;
        self.skipped += other.skipped;
        self.truncated += other.truncated;
    }
}

fn count_in(segment: &SegmentReader, weight: &dyn Weight) -> tantivy::Result<ContentCounts> {
    let states = StateColumn::open(segment)?;
    let mut counts = ContentCounts::default();
    let mut docs = weight.scorer(segment, 1.0)?;
    let mut doc = docs.doc();
    while doc != TERMINATED {
        if !segment.is_deleted(doc) {
            let stamp = states.stamp(doc, 0)?;
            counts.truncated +=
                u64::from(stamp.is_truncated && stamp.progress == Progress::Indexed);
            match stamp.progress {
                Progress::Pending => counts.pending += 1,
                Progress::Indexed => counts.indexed += 1,
                Progress::Skipped => counts.skipped += 1,
            }
        }
        doc = docs.advance();
    }
    Ok(counts)
}

/// The counts of whole segments, by their id and their number of deleted documents. Nothing else in a segment changes.
pub(super) type SegmentCounts = Mutex<BTreeMap<(SegmentId, u32), ContentCounts>>;

impl ContentIndex {
    /// Returns the stamp of a committed document.
    pub fn stamp(&self, id: &Id) -> Result<Option<Stamp>, Fault> {
        let term = Term::from_field_text(self.names().id, id.as_str());
        let query = TermQuery::new(term, IndexRecordOption::Basic);
        self.read(|searcher| {
            let Some(found) = searcher.search(&query, &DocSetCollector)?.into_iter().min() else {
                return Ok(None);
            };
            let segment = searcher.segment_reader(found.segment_ord);
            let version = segment.fast_fields().u64(VERSION)?.first(found.doc_id).unwrap_or(0);
            StateColumn::open(segment)?.stamp(found.doc_id, version).map(Some)
        })
    }

    /// Returns up to `limit` committed ids with their stamps, in order, where `after < id <= last`.
    pub fn stamps(
        &self,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, Stamp)>, Fault> {
        self.read(|searcher| {
            let mut found: Vec<(Id, Stamp)> = Vec::new();
            for segment in searcher.segment_readers() {
                let bound = found.last().filter(|_| found.len() == limit).map(|(id, _)| id);
                let ids = live_ids(segment, self.names().id, after, bound.or(last), limit)?;
                if ids.is_empty() {
                    continue;
                }
                let versions = segment.fast_fields().u64(VERSION)?;
                let states = StateColumn::open(segment)?;
                for (doc, id) in ids {
                    found.push((id, states.stamp(doc, versions.first(doc).unwrap_or(0))?));
                }
                found.sort_by(|a, b| a.0.cmp(&b.0));
                found.truncate(limit);
            }
            Ok(found)
        })
    }

    /// Returns the first `limit` ids of pending documents that follow `after`.
    pub fn pending(&self, after: Option<&Id>, limit: usize) -> Result<Vec<Id>, Fault> {
        self.read(|searcher| {
            let mut found: Vec<Id> = Vec::new();
            for segment in searcher.segment_readers() {
                let bound = found.last().filter(|_| found.len() == limit);
                let ids = live_ids(segment, self.fields.pending, after, bound, limit)?;
                found.extend(ids.into_iter().map(|(_, id)| id));
                found.sort();
                found.truncate(limit);
            }
            Ok(found)
        })
    }

    /// Counts the `visible` pending documents. Unlike [`Self::counts`], it skips the finished ones.
    pub fn pending_count(&self, visible: Option<&Visible>) -> Result<u64, Fault> {
        let term = Term::from_field_bool(self.fields.is_pending, true);
        let pending: BoxedQuery = Box::new(TermQuery::new(term, IndexRecordOption::Basic));
        self.read(|searcher| {
            let all = pending.count(searcher)?;
            let Some(visible) = visible.filter(|_| all > 0) else { return Ok(all as u64) };
            let both = BooleanQuery::intersection(vec![pending, visible.query(self.names())]);
            Ok(both.count(searcher)? as u64)
        })
    }

    /// Counts the `visible` documents of one bucket or of all. Cost: linear in their number. Without a
    /// filter, only the segments that changed since the last such call are read.
    pub fn counts(
        &self,
        visible: Option<&Visible>,
        bucket: Option<&str>,
    ) -> Result<ContentCounts, Fault> {
        let mut filters: Vec<BoxedQuery> = vec![Box::new(AllQuery)];
        filters.extend(visible.map(|visible| visible.query(self.names())));
        filters.extend(bucket.map(|bucket| exact(self.names().all.bucket, bucket)));
        let query = BooleanQuery::intersection(filters);
        self.read(|searcher| {
            let weight = query.weight(EnableScoring::disabled_from_searcher(searcher))?;
            let is_whole = visible.is_none() && bucket.is_none();
            let cache = || self.segment_counts.lock();
            let mut by_segment = BTreeMap::new();
            for segment in searcher.segment_readers() {
                let key = (segment.segment_id(), segment.num_deleted_docs());
                let cached = cache().get(&key).copied().filter(|_| is_whole);
                by_segment.insert(key, cached.map_or_else(|| count_in(segment, &*weight), Ok)?);
            }
            let mut total = ContentCounts::default();
            for counts in by_segment.values() {
                total += *counts;
            }
            if is_whole {
                *cache() = by_segment;
            }
            Ok(total)
        })
    }

    /// Returns a query for the public documents that have a body.
    pub(super) fn published(&self) -> BoxedQuery {
        let term = Term::from_field_bool(self.fields.has_published_body, true);
        Box::new(TermQuery::new(term, IndexRecordOption::Basic))
    }

    /// Returns the number of public documents that have a body.
    pub fn published_documents(&self) -> Result<u64, Fault> {
        self.read(|searcher| Ok(self.published().count(searcher)? as u64))
    }

    /// Visits each term of the public bodies in byte order, with the number of bodies that have it.
    pub fn published_terms(&self, visit: &mut dyn FnMut(&str, u32)) -> Result<(), Fault> {
        self.read(|searcher| {
            let mut after: Option<String> = None;
            loop {
                let mut batch: BTreeMap<String, u32> = BTreeMap::new();
                self.for_each_segment(searcher, |_, segment| {
                    self.add_published_terms(segment, after.as_deref(), &mut batch)
                })?;
                for (term, count) in &batch {
                    visit(term, *count);
                }
                if batch.len() < TERM_BATCH {
                    return Ok(());
                }
                after = batch.into_keys().next_back();
            }
        })
    }

    /// Adds a segment's counts to `batch`, which keeps the first [`TERM_BATCH`] terms.
    fn add_published_terms(
        &self,
        segment: &SegmentReader,
        after: Option<&str>,
        batch: &mut BTreeMap<String, u32>,
    ) -> tantivy::Result<()> {
        let index = segment.inverted_index(self.fields.published_body)?;
        let mut range = index.terms().range();
        if let Some(after) = after {
            range = range.gt(after);
        }
        let mut terms = range.into_stream()?;
        while let Some((term, info)) = terms.next() {
            let term = str::from_utf8(term).map_err(std::io::Error::other)?;
            if batch.len() == TERM_BATCH
                && batch.last_key_value().is_some_and(|(last, _)| last.as_str() < term)
            {
                break;
            }
            // The terms of a removed document stay in the dictionary until a merge.
            let count = match segment.alive_bitset() {
                Some(alive) => {
                    index.read_postings_from_terminfo(info, IndexRecordOption::Basic)?.count(alive)
                }
                None => info.doc_freq,
            };
            if count > 0 {
                *batch.entry(term.to_owned()).or_default() += count;
            }
            if batch.len() > TERM_BATCH {
                batch.pop_last();
            }
        }
        Ok(())
    }
}
