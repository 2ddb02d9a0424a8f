//! [`Index`], the handle for updating and searching a search index.
//!
//! The indexing task is the only writer. Searches run concurrently against the last commit. Calls
//! block on disk I/O, so do not make them on an async thread.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use protocol::metadata::BucketName;
use protocol::search::Query;
use protocol::{Cid, ClusterId, Fault, Kind, WallTime};
use tantivy::collector::{Count, TopDocs};
use tantivy::query::{
    Bm25StatisticsProvider, BooleanQuery, Occur, Query as TantivyQuery, TermQuery,
};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{
    DocId, DocSet, IndexWriter, Score, Searcher, SegmentReader, TERMINATED, TantivyError, Term,
};
use tracing::warn;

use super::document::{Document, Fields, Id, MODIFIED, VERSION};
use super::integrity::Health;
use super::query;
use super::storage::Storage;
use crate::env::MemoryBudget;

/// Relative score boost of an object that was just written.
const FRESH_BOOST: f64 = 0.25;
/// Half-life of that boost: 30 days.
const FRESH_HALF_LIFE_MS: f64 = 30.0 * 24.0 * 3600.0 * 1000.0;

/// Entries fetched at a time when looking for the clusters that list a root.
const LISTED_PAGE: usize = 64;

/// An update to the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexChange {
    /// Adds or replaces a document.
    Put(Box<Document>),
    /// Removes a document.
    Remove(Id),
    /// Removes all entries of a cluster.
    RemoveCluster(ClusterId),
}

/// The range of hits to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Page {
    /// Number of hits to skip.
    pub after: usize,
    /// Maximum number of hits. Zero is treated as one.
    pub limit: usize,
}

/// A search result.
#[derive(Clone, Debug, PartialEq)]
pub struct Hit {
    pub document: Document,
    /// Relevance; higher is better. Scores are comparable only within one search.
    pub score: f64,
}

/// One page of search results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Found {
    /// The hits on this page, best first.
    pub hits: Vec<Hit>,
    /// Number of hits on all pages.
    pub total: u64,
}

/// A search index. Clones share it.
#[derive(Clone)]
pub struct Index(pub(super) Arc<Inner>);

pub(super) struct Inner {
    /// `None` for an index in memory.
    pub(super) folder: Option<PathBuf>,
    /// Replaced when the index is rebuilt.
    pub(super) storage: RwLock<Arc<Storage>>,
    pub(super) health: Arc<Health>,
    pub(super) fields: Fields,
    /// `None` before the first change and after a failed one.
    writer: Mutex<Option<IndexWriter>>,
    /// The writer's memory budget between commits.
    writer_bytes: usize,
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").finish_non_exhaustive()
    }
}

impl Index {
    /// Opens or creates the index in a folder and verifies its checksums. An outdated or corrupt
    /// index is rebuilt from its stored documents, or emptied if that is not possible.
    ///
    /// # Errors
    /// [`Kind::Internal`] when the folder cannot be written.
    pub fn open(folder: &Path) -> Result<Self, Fault> {
        Self::open_within(folder, &MemoryBudget::default())
    }

    /// Like [`Self::open`], with a writer sized by `memory`.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_within(folder: &Path, memory: &MemoryBudget) -> Result<Self, Fault> {
        let fields = Fields::new();
        let storage = Storage::open(folder, &fields).map_err(|error| {
            let detail = format!("cannot open the search index in {}: {error}", folder.display());
            Fault::new(Kind::Internal, detail)
        })?;
        Ok(Self::new(Some(folder.to_owned()), storage, fields, memory))
    }

    /// Returns an empty index in memory.
    ///
    /// # Errors
    /// [`Kind::Internal`] if it cannot be created.
    pub fn in_memory() -> Result<Self, Fault> {
        let fields = Fields::new();
        let storage = Storage::in_memory(&fields).map_err(|error| failed(&error))?;
        Ok(Self::new(None, storage, fields, &MemoryBudget::default()))
    }

    fn new(
        folder: Option<PathBuf>,
        storage: Storage,
        fields: Fields,
        memory: &MemoryBudget,
    ) -> Self {
        let (storage, writer) = (RwLock::new(Arc::new(storage)), Mutex::new(None));
        let (health, writer_bytes) = (Arc::default(), memory.search_writer_bytes);
        Self(Arc::new(Inner { folder, storage, health, fields, writer, writer_bytes }))
    }

    pub(super) fn storage(&self) -> Arc<Storage> {
        Arc::clone(&self.0.storage.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn searcher(&self) -> Searcher {
        self.storage().reader.searcher()
    }

    /// Returns the Raft log position of the last commit: the index reflects every change before it.
    /// An empty index returns 0.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn position(&self) -> Result<u64, Fault> {
        let metas =
            self.checked(|| self.storage().index.load_metas().map_err(|error| failed(&error)))?;
        Ok(metas.payload.and_then(|text| text.parse().ok()).unwrap_or(0))
    }

    /// Returns the number of documents.
    #[must_use]
    pub fn documents(&self) -> u64 {
        self.searcher().num_docs()
    }

    /// Applies changes, which become searchable at the next commit.
    ///
    /// # Errors
    /// [`Kind::Internal`] if they cannot be written. All changes since the last commit are then
    /// lost.
    pub fn change(&self, changes: Vec<IndexChange>) -> Result<(), Fault> {
        let fields = &self.0.fields;
        self.write(|writer| {
            for change in changes {
                let term = match &change {
                    IndexChange::Put(document) => {
                        Term::from_field_text(fields.id, document.id().as_str())
                    }
                    IndexChange::Remove(id) => Term::from_field_text(fields.id, id.as_str()),
                    IndexChange::RemoveCluster(cluster) => {
                        Term::from_field_text(fields.cluster, &cluster.to_string())
                    }
                };
                writer.delete_term(term);
                if let IndexChange::Put(document) = change {
                    let document = fields.document(&document)?;
                    writer.add_document(document).map_err(|error| failed(&error))?;
                }
            }
            Ok(())
        })
    }

    /// Makes the pending changes durable and searchable, and records the log position that they
    /// cover.
    ///
    /// # Errors
    /// As [`Self::change`].
    pub fn commit(&self, position: u64) -> Result<(), Fault> {
        self.write(|writer| {
            let mut commit = writer.prepare_commit().map_err(|error| failed(&error))?;
            commit.set_payload(&position.to_string());
            commit.commit().map(drop).map_err(|error| failed(&error))
        })?;
        self.checked(|| self.storage().reader.reload().map_err(|error| failed(&error)))
    }

    /// Runs `what` on the writer, and discards the writer on failure because its state is then
    /// unknown.
    fn write<T>(
        &self,
        what: impl FnOnce(&mut IndexWriter) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut writer = self.lock();
        let outcome = self.checked(|| match writer.as_mut() {
            Some(open) => what(open),
            None => {
                let opened =
                    self.storage().writer(self.0.writer_bytes).map_err(|error| failed(&error))?;
                opened.set_merge_policy(self.merge_policy());
                what(writer.insert(opened))
            }
        });
        if outcome.is_err() {
            *writer = None;
        }
        outcome
    }

    fn lock(&self) -> MutexGuard<'_, Option<IndexWriter>> {
        // After a panic the writer's state is unknown, so discard it.
        self.0.writer.lock().unwrap_or_else(|poisoned: PoisonError<_>| {
            let mut writer = poisoned.into_inner();
            *writer = None;
            writer
        })
    }

    /// Drops the writer and waits for its merges. Nothing more is written until the next change.
    pub fn close(&self) {
        if let Some(writer) = self.lock().take()
            && let Err(error) = writer.wait_merging_threads()
        {
            warn!(err = %error, "cannot finish merging search index segments");
        }
    }

    /// Returns up to `limit` committed ids with their versions, in order, where `after < id <=
    /// last`.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn ids(
        &self,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, u64)>, Fault> {
        let found = self.ids_with_visibility(after, last, limit)?;
        Ok(found.into_iter().map(|(id, version, _)| (id, version)).collect())
    }

    /// Like [`Self::ids`], and also returns whether each document is indexed as public.
    pub(crate) fn ids_with_visibility(
        &self,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, u64, bool)>, Fault> {
        let mut found = BTreeSet::new();
        for segment in self.searcher().segment_readers() {
            let read =
                || self.ids_of(segment, (after, last), limit).map_err(|error| failed(&error));
            found.extend(self.checked(read)?);
        }
        Ok(found.into_iter().take(limit).collect())
    }

    fn ids_of(
        &self,
        segment: &SegmentReader,
        (after, last): (Option<&Id>, Option<&Id>),
        limit: usize,
    ) -> Result<Vec<(Id, u64, bool)>, TantivyError> {
        let versions = segment.fast_fields().u64(VERSION)?;
        let index = segment.inverted_index(self.0.fields.id)?;
        let mut range = index.terms().range();
        if let Some(after) = after {
            range = range.gt(after.as_str());
        }
        if let Some(last) = last {
            range = range.le(last.as_str());
        }
        let mut terms = range.into_stream()?;
        let mut found = Vec::new();
        while found.len() < limit
            && let Some((term, info)) = terms.next()
        {
            let mut docs = index.read_postings_from_terminfo(info, IndexRecordOption::Basic)?;
            let is_alive = |doc| segment.alive_bitset().is_none_or(|alive| alive.is_alive(doc));
            while docs.doc() != TERMINATED && !is_alive(docs.doc()) {
                docs.advance();
            }
            if docs.doc() != TERMINATED
                && let Some(id) = Id::from_term(term)
            {
                found.push((docs.doc(), id));
            }
        }
        // Postings can only be read forwards.
        found.sort_unstable();
        let term = Term::from_field_bool(self.0.fields.public, true);
        let index = segment.inverted_index(self.0.fields.public)?;
        let mut public = index.read_postings(&term, IndexRecordOption::Basic)?;
        let described = found.into_iter().map(|(doc, id)| {
            let is_public = public.as_mut().is_some_and(|public| {
                public.doc() == doc || (public.doc() < doc && public.seek(doc) == doc)
            });
            (id, versions.first(doc).unwrap_or(0), is_public)
        });
        Ok(described.collect())
    }

    /// Searches the last commit.
    ///
    /// Cost: a scan of the matches of the rarest clause, plus a scan of the term dictionary for
    /// each word that allows typos.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn search(&self, query: &Query, page: Page, now: WallTime) -> Result<Found, Fault> {
        let compiled = query::of(query, &self.0.fields);
        let searcher = self.searcher();
        self.search_in(&compiled, &searcher, page, now.as_unix_millis())
    }

    /// Searches other clusters' entries, restricted to `among` if it is given. Fuzzy and prefix
    /// expansion is limited, so that a hostile catalog cannot make searches slow.
    ///
    /// # Errors
    /// As [`Self::search`].
    pub fn search_others(
        &self,
        among: Option<&[ClusterId]>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<Found, Fault> {
        let compiled = query::of_others(query, among, &self.0.fields);
        let searcher = self.searcher();
        self.search_in(&compiled, &searcher, page, now.as_unix_millis())
    }

    /// Runs [`Self::search`] on this index and [`Self::search_others`] on `others`. Both use the
    /// combined term statistics, so that local and remote scores are comparable.
    ///
    /// # Errors
    /// As [`Self::search`].
    pub fn search_both(
        &self,
        (others, among): (&Self, Option<&[ClusterId]>),
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<[Found; 2], Fault> {
        let all = CombinedStatistics([self.searcher(), others.searcher()]);
        let now = now.as_unix_millis();
        let ours = self.search_in(&query::of(query, &self.0.fields), &all, page, now);
        let compiled = query::of_others(query, among, &others.0.fields);
        let theirs = others.search_in(&compiled, &all, page, now);
        Ok([ours?, theirs?])
    }

    /// Like [`Self::search_both`], for the local objects in `buckets`. Scores ignore how rare a word
    /// is, because that would reveal the words of other buckets.
    pub(crate) fn search_within(
        &self,
        buckets: &[BucketName],
        others: Option<(&Self, Option<&[ClusterId]>)>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<Vec<Found>, Fault> {
        let now = now.as_unix_millis();
        let visible = query::within(query, buckets, &self.0.fields);
        let mut found = vec![self.search_in(&visible, &UniformStatistics, page, now)?];
        if let Some((others, among)) = others {
            let compiled = query::of_others(query, among, &others.0.fields);
            found.push(others.search_in(&compiled, &UniformStatistics, page, now)?);
        }
        Ok(found)
    }

    /// Searches only public objects, on behalf of non-members. It uses separate fields and ignores
    /// term frequencies, so neither scores nor timing reveal private objects.
    ///
    /// # Errors
    /// As [`Self::search`].
    pub fn search_public(&self, query: &Query, page: Page, now: WallTime) -> Result<Found, Fault> {
        let fields = &self.0.fields;
        let compiled = query::of_public(query, fields);
        self.search_in(&compiled, &UniformStatistics, page, now.as_unix_millis())
    }

    /// Searches `documents` without adding them to the index, and scores them as if they were in
    /// it. This checks and ranks the hits that other clusters return.
    ///
    /// # Errors
    /// As [`Self::search`].
    pub fn search_beside(
        &self,
        documents: Vec<Document>,
        query: &Query,
        now: WallTime,
    ) -> Result<Found, Fault> {
        let page = Page { after: 0, limit: documents.len() };
        let beside = Self::in_memory()?;
        beside.change(documents.into_iter().map(Box::new).map(IndexChange::Put).collect())?;
        beside.commit(0)?;
        let compiled = query::of(query, &self.0.fields);
        let all = CombinedStatistics([self.searcher(), beside.searcher()]);
        beside.search_in(&compiled, &all, page, now.as_unix_millis())
    }

    /// Returns one entry from each cluster that lists `root`, stopping once at least `clusters` are
    /// found. A cluster with many such entries does not crowd out the others.
    ///
    /// Cost: one scan of the root's entries per page of 64.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn listed(&self, root: &Cid, clusters: usize) -> Result<Vec<Document>, Fault> {
        let fields = &self.0.fields;
        let is = |field: Field, text: String| -> Box<dyn TantivyQuery> {
            Box::new(TermQuery::new(Term::from_field_text(field, &text), IndexRecordOption::Basic))
        };
        let mut found = BTreeMap::new();
        let page = Page { after: 0, limit: LISTED_PAGE };
        loop {
            let mut compiled = vec![(Occur::Must, is(fields.cid, root.to_string()))];
            let known = found.keys().map(|cluster: &ClusterId| cluster.to_string());
            compiled.extend(known.map(|cluster| (Occur::MustNot, is(fields.cluster, cluster))));
            let searcher = self.searcher();
            let others = self.search_in(&BooleanQuery::new(compiled), &searcher, page, 0);
            let others = others?.hits;
            let (is_last, before) = (others.len() < LISTED_PAGE, found.len());
            for document in others.into_iter().map(|hit| hit.document) {
                if let Some((cluster, _)) = document.listed {
                    found.entry(cluster).or_insert(document);
                }
            }
            if is_last || found.len() == before || found.len() >= clusters {
                return Ok(found.into_values().collect());
            }
        }
    }

    fn search_in(
        &self,
        compiled: &dyn TantivyQuery,
        statistics: &dyn Bm25StatisticsProvider,
        page: Page,
        now_ms: u64,
    ) -> Result<Found, Fault> {
        let searcher = self.searcher();
        let top = TopDocs::with_limit(page.limit.max(1)).and_offset(page.after);
        let ranked = top.tweak_score(move |segment: &SegmentReader| {
            let modified = segment.fast_fields().u64(MODIFIED).ok();
            move |doc: DocId, score: Score| {
                let modified = modified.as_ref().and_then(|column| column.first(doc)).unwrap_or(0);
                let freshness = freshness(now_ms.saturating_sub(modified));
                // The newer document wins a tie.
                (f64::from(score) * (1.0 + FRESH_BOOST * freshness), modified)
            }
        });
        self.checked(|| {
            let (best, total) = searcher
                .search_with_statistics_provider(compiled, &(ranked, Count), statistics)
                .map_err(|error| failed(&error))?;
            let mut hits = Vec::with_capacity(best.len());
            for ((score, _), address) in best {
                let stored = searcher.doc(address).map_err(|error| failed(&error))?;
                hits.push(Hit { document: Fields::stored_document(&stored)?, score });
            }
            Ok(Found { hits, total: total as u64 })
        })
    }
}

/// Constant statistics, in which every term is equally rare and the average field length is fixed.
struct UniformStatistics;

impl Bm25StatisticsProvider for UniformStatistics {
    fn total_num_tokens(&self, _: Field) -> tantivy::Result<u64> {
        Ok(8_000)
    }

    fn total_num_docs(&self) -> tantivy::Result<u64> {
        Ok(1_000)
    }

    fn doc_freq(&self, _: &Term) -> tantivy::Result<u64> {
        Ok(1)
    }
}

/// The combined statistics of two indexes.
struct CombinedStatistics([Searcher; 2]);

impl CombinedStatistics {
    fn sum(&self, count: impl Fn(&Searcher) -> tantivy::Result<u64>) -> tantivy::Result<u64> {
        self.0.iter().map(count).sum()
    }
}

impl Bm25StatisticsProvider for CombinedStatistics {
    fn total_num_tokens(&self, field: Field) -> tantivy::Result<u64> {
        self.sum(|searcher| searcher.total_num_tokens(field))
    }

    fn total_num_docs(&self) -> tantivy::Result<u64> {
        self.sum(Searcher::total_num_docs)
    }

    fn doc_freq(&self, term: &Term) -> tantivy::Result<u64> {
        self.sum(|searcher| searcher.doc_freq(term))
    }
}

/// Returns 1 at age zero, halving every [`FRESH_HALF_LIFE_MS`].
#[expect(clippy::cast_precision_loss, reason = "an age in milliseconds, for ranking")]
fn freshness(age_ms: u64) -> f64 {
    (-(age_ms as f64) / FRESH_HALF_LIFE_MS).exp2()
}

pub(super) fn failed(error: &TantivyError) -> Fault {
    Fault::new(Kind::Internal, format!("search index error: {error}"))
}
