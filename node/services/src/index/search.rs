//! Runs queries against the last commit of an [`Index`], and ranks the hits.

use std::collections::BTreeMap;

use protocol_base::{Cid, ClusterId, Fault, WallTime};
use protocol_federation::search::Query;
use tantivy::collector::{Count, TopDocs};
use tantivy::query::{
    Bm25StatisticsProvider, BooleanQuery, Occur, Query as TantivyQuery, TermQuery,
};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{DocId, Score, Searcher, SegmentReader, Term};

use super::document::{Document, Fields, MODIFIED};
use super::handle::{Index, IndexChange, failed};
use super::query;
use super::visible::Visible;

/// Relative score boost of an object that was just written.
const FRESH_BOOST: f64 = 0.25;
/// Half-life of [`FRESH_BOOST`]: 30 days.
const FRESH_HALF_LIFE_MS: f64 = 30.0 * 24.0 * 3600.0 * 1000.0;

/// Entries fetched at a time when looking for the clusters that list a root.
const LISTED_PAGE: usize = 64;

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
pub struct SearchResults {
    /// The hits on this page, best first.
    pub hits: Vec<Hit>,
    /// Number of hits on all pages.
    pub total: u64,
}

impl Index {
    /// Searches the last commit.
    ///
    /// Cost: a scan of the matches of the rarest clause, plus a scan of the term dictionary for
    /// each word that allows typos.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Internal`] if the index cannot be read.
    pub fn search(&self, query: &Query, page: Page, now: WallTime) -> Result<SearchResults, Fault> {
        let compiled = query::of(query, &self.0.fields);
        let searcher = self.searcher();
        self.search_in(&compiled, &searcher, page, now.as_unix_millis())
    }

    /// Searches other clusters' entries, restricted to `among` if it is given. Fuzzy and prefix
    /// expansion is limited, so that a hostile catalog cannot make searches slow.
    pub fn search_others(
        &self,
        among: Option<&[ClusterId]>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let compiled = query::of_others(query, among, &self.0.fields);
        let searcher = self.searcher();
        self.search_in(&compiled, &searcher, page, now.as_unix_millis())
    }

    /// Runs [`Self::search`] on this index and [`Self::search_others`] on `others`. Both use the
    /// combined term statistics, so that local and remote scores are comparable.
    pub fn search_both(
        &self,
        (others, among): (&Self, Option<&[ClusterId]>),
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<[SearchResults; 2], Fault> {
        let all = CombinedStatistics([self.searcher(), others.searcher()]);
        let now = now.as_unix_millis();
        let ours = self.search_in(&query::of(query, &self.0.fields), &all, page, now);
        let compiled = query::of_others(query, among, &others.0.fields);
        let theirs = others.search_in(&compiled, &all, page, now);
        Ok([ours?, theirs?])
    }

    /// Like [`Self::search_both`], for the `visible` local objects. Scores ignore how rare a
    /// word is, because that would reveal the words of other buckets.
    pub fn search_within(
        &self,
        visible: &Visible,
        others: Option<(&Self, Option<&[ClusterId]>)>,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<Vec<SearchResults>, Fault> {
        let now = now.as_unix_millis();
        let visible = query::within(query, visible, &self.0.fields);
        let mut found = vec![self.search_in(&visible, &UniformStatistics, page, now)?];
        if let Some((others, among)) = others {
            let compiled = query::of_others(query, among, &others.0.fields);
            found.push(others.search_in(&compiled, &UniformStatistics, page, now)?);
        }
        Ok(found)
    }

    /// Searches only public objects, on behalf of non-members. It uses separate fields and ignores
    /// term frequencies, so neither scores nor timing reveal private objects.
    pub fn search_public(
        &self,
        query: &Query,
        page: Page,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let fields = &self.0.fields;
        let compiled = query::of_public(query, fields);
        self.search_in(&compiled, &UniformStatistics, page, now.as_unix_millis())
    }

    /// Searches `documents` without adding them to the index, and scores them as if they were in
    /// it. This checks and ranks the hits that other clusters return.
    pub fn search_beside(
        &self,
        documents: Vec<Document>,
        query: &Query,
        now: WallTime,
    ) -> Result<SearchResults, Fault> {
        let page = Page { after: 0, limit: documents.len() };
        let beside = Self::in_memory()?;
        beside.change(documents.into_iter().map(Box::new).map(IndexChange::Put).collect())?;
        beside.commit(0)?;
        let compiled = query::of(query, &self.0.fields);
        let all = CombinedStatistics([self.searcher(), beside.searcher()]);
        beside.search_in(&compiled, &all, page, now.as_unix_millis())
    }

    /// Returns the best match among the `visible` local objects that have the root `cid`.
    pub fn search_root(
        &self,
        visible: Option<&Visible>,
        query: &Query,
        cid: &str,
    ) -> Result<SearchResults, Fault> {
        let fields = &self.0.fields;
        let matches = match visible {
            Some(visible) => query::within(query, visible, fields),
            None => query::of(query, fields),
        };
        let root = TermQuery::new(Term::from_field_text(fields.cid, cid), IndexRecordOption::Basic);
        let both = BooleanQuery::intersection(vec![Box::new(root), matches]);
        self.search_in(&both, &UniformStatistics, Page { after: 0, limit: 1 }, 0)
    }

    /// Returns one entry from each cluster that lists `root`, stopping once at least `clusters` are
    /// found. A cluster with many such entries does not crowd out the others.
    ///
    /// Cost: one scan of the root's entries per page of 64.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Internal`] if the index cannot be read.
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
            let is_last = others.len() < LISTED_PAGE;
            let before = found.len();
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
    ) -> Result<SearchResults, Fault> {
        let searcher = self.searcher();
        let top = TopDocs::with_limit(page.limit.max(1)).and_offset(page.after);
        let ranked = top.tweak_score(move |segment: &SegmentReader| {
            let modified = segment.fast_fields().u64(MODIFIED).ok();
            move |doc: DocId, score: Score| {
                let modified = modified.as_ref().and_then(|column| column.first(doc)).unwrap_or(0);
                // The newer document wins a tie.
                (boost_fresh(score, now_ms.saturating_sub(modified)), modified)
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
            Ok(SearchResults { hits, total: total as u64 })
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

/// Raises the score of a recently written object.
pub(super) fn boost_fresh(score: Score, age_ms: u64) -> f64 {
    f64::from(score) * (1.0 + FRESH_BOOST * freshness(age_ms))
}

/// Returns 1 at age zero, halving every [`FRESH_HALF_LIFE_MS`].
#[expect(clippy::cast_precision_loss, reason = "an age in milliseconds, for ranking")]
fn freshness(age_ms: u64) -> f64 {
    (-(age_ms as f64) / FRESH_HALF_LIFE_MS).exp2()
}
