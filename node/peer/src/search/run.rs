//! Runs one search: admits it, queries each source and assembles the page.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{Index, Page, SearchResults, Visible};
use node_services::meta::Freshness;
use protocol_base::limits::{SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_base::{ClusterId, Fault, Instant, Kind, WallTime};
use protocol_federation::search::Query;
use protocol_metadata::metadata::{friends, query};
use tokio::sync::SemaphorePermit;
use tracing::warn;

use super::best::Ranking;
use super::contents::{BucketSelection, CoveredBuckets};
use super::highlight::highlight;
use super::progress::IndexStatus;
use super::scope::{SelectedClusters, select_clusters};
use super::{
    ContentResults, ContentScope, FoundHit, Part, QueryOutcome, Scope, Search, SearchContext,
    Searched, admit, no_index,
};
use crate::federation::Catalogs;

/// A request for one page of hits.
#[derive(Clone, Debug)]
pub struct ContentSearch<Q = Query> {
    pub query: Q,
    pub scope: Scope,
    pub contents: ContentScope,
    pub page: Page,
    /// Whether objects with equal content count as one hit.
    pub fold: bool,
}

/// A search in progress.
pub(super) struct SearchRun<'a, E: Env> {
    pub(super) search: &'a Search,
    pub(super) context: &'a SearchContext<E>,
    pub(super) catalogs: &'a Catalogs,
    pub(super) request: ContentSearch,
    pub(super) visible: Option<Visible>,
    pub(super) wanted: SelectedClusters,
    pub(super) wall: WallTime,
    /// Whether other clusters have been asked for an earlier page, whose responses are reused.
    pub(super) is_continued: bool,
    pub(super) own: Index,
    /// `None` if only names are searched.
    pub(super) buckets: Option<CoveredBuckets>,
    /// `None` for a plain search.
    pub(super) ranking: Option<Ranking>,
    /// Set once a filter has been applied to the best hits only, and the others were left out.
    has_uncounted: AtomicBool,
    here: Part,
    begun: Instant,
}

impl Search {
    /// Runs a search and marks the catalogs that produced hits as used. With `visible`, only
    /// those local objects are searched.
    ///
    /// # Errors
    /// [`Kind::Invalid`] for a page beyond [`SEARCH_DEPTH_MAX`], [`Kind::NotFound`] for an unknown
    /// cluster, [`Kind::Busy`] if too many searches are running, [`Kind::Unavailable`] without an
    /// index, and [`Kind::Internal`] if the index cannot be read.
    pub(crate) async fn search<E: Env>(
        &self,
        context: &SearchContext<E>,
        catalogs: &Catalogs,
        visible: Option<Visible>,
        request: ContentSearch,
    ) -> Result<ContentResults, Fault> {
        let open = admit(&self.open)?;
        let run = self.begin(context, catalogs, visible, request).await?;
        Box::pin(run.finish(open)).await
    }

    /// Validates a request, and selects its clusters and buckets.
    pub(super) async fn begin<'a, E: Env>(
        &'a self,
        context: &'a SearchContext<E>,
        catalogs: &'a Catalogs,
        visible: Option<Visible>,
        request: ContentSearch,
    ) -> Result<SearchRun<'a, E>, Fault> {
        let page = request.page;
        let own = self.index.clone().ok_or_else(no_index)?;
        if page.after >= SEARCH_DEPTH_MAX || !(1..=SEARCH_HITS_MAX).contains(&page.limit) {
            let detail = format!(
                "page out of range: a search returns its best {SEARCH_DEPTH_MAX} hits, 1 to \
             {SEARCH_HITS_MAX} per page; change the page or narrow the query"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let begun = context.env.now();
        let wall = context.env.wall();
        self.progress.prepare_search(&context.meta).await;
        let selection = (request.contents != ContentScope::Off)
            .then(|| BucketSelection::of_query(visible.clone(), &request.query));
        let read = context.meta.read(Freshness::Local, move |state| {
            let name = query::settings(state)?.map(|settings| settings.name.to_string());
            let buckets = selection.as_ref().map(|selection| selection.read(state)).transpose()?;
            Ok((name.unwrap_or_default(), buckets, friends::query::friends(state)?))
        });
        let (name, buckets, friends) = read.await?;
        let here = self.own_part(context, name);
        let (known, is_linked) = (catalogs.known(), |cluster| catalogs.links.is_linked(cluster));
        let wanted =
            select_clusters(&request.query, &request.scope, &here, &known, &friends, is_linked)?;
        let buckets = buckets.map(|all| if wanted.own { all } else { CoveredBuckets::default() });
        let is_continued = page.after > 0;
        Ok(SearchRun {
            search: self,
            context,
            catalogs,
            request,
            visible,
            wanted,
            wall,
            is_continued,
            own,
            buckets,
            ranking: None,
            has_uncounted: AtomicBool::new(false),
            here,
            begun,
        })
    }

    fn own_part<E: Env>(&self, context: &SearchContext<E>, name: String) -> Part {
        let IndexStatus { is_built, waits_since, .. } = *self.progress.status();
        let silent = context.meta.silent_for();
        let age = waits_since.map_or(Duration::ZERO, |since| context.env.now().since(since));
        // A peer that has not reached a leader since startup cannot know how stale it is.
        let age = (is_built && context.meta.has_leader_contact()).then(|| age.max(silent));
        Part { cluster: context.meta.cluster(), name, age, reach: None, asked: None }
    }
}

impl<E: Env> SearchRun<'_, E> {
    /// Returns the requested page, with snippets and highlights.
    pub(super) async fn finish(
        mut self,
        open: SemaphorePermit<'_>,
    ) -> Result<ContentResults, Fault> {
        let context = self.context;
        let mut results = if self.request.fold {
            Box::pin(self.find_folded(open)).await?
        } else {
            Box::pin(self.find(open)).await?
        };
        if let Err(err) = Box::pin(self.add_snippets(&mut results)).await {
            warn!(%err, "cannot make snippets for search hits");
        }
        if self.ranking.is_some() {
            self.add_file_times(&mut results).await?;
        }
        let took = context.env.now().since(self.begun).as_micros();
        context.metrics.searches.inc();
        context.metrics.searches_micros.inc_by(u64::try_from(took).unwrap_or(u64::MAX));
        let matcher = self.ranking.map(|ranking| ranking.matcher);
        results.searched =
            highlight(&context.env, self.request.query, matcher, results.searched).await;
        Ok(results)
    }

    /// Returns the requested page, without folding.
    pub(super) async fn find(&self, open: SemaphorePermit<'_>) -> Result<ContentResults, Fault> {
        if let Some(ranking) = &self.ranking {
            return Box::pin(self.find_best(ranking, open)).await;
        }
        let own = self.own.clone();
        if let Some(buckets) = self.buckets.clone() {
            return Box::pin(self.search_names_and_contents(own, open, buckets)).await;
        }
        let names = self.search_names(own).await?;
        let snippets = vec![None; names.found.hits.len()];
        let (searched, snippets) = self.describe(names.found, snippets, &names.parts);
        self.note_used(&searched, searched.hits.len());
        Ok(ContentResults {
            searched,
            snippets,
            copies: Vec::new(),
            coverage: None,
            matches: Vec::new(),
        })
    }

    /// Lists the searched clusters, and links each hit to its own. `details` has one entry per hit.
    pub(super) fn describe<T>(
        &self,
        found: SearchResults,
        details: Vec<T>,
        parts: &BTreeMap<ClusterId, QueryOutcome>,
    ) -> (Searched, Vec<T>) {
        let clusters: Vec<Part> = self
            .wanted
            .own
            .then(|| self.here.clone())
            .into_iter()
            .chain(self.wanted.others.iter().cloned().map(|known| Part::of(known, self.wall)))
            .map(|part| match parts.get(&part.cluster).copied() {
                // A live response is current.
                Some(QueryOutcome::Answered) => {
                    Part { asked: Some(QueryOutcome::Answered), age: Some(Duration::ZERO), ..part }
                }
                asked => Part { asked, ..part },
            })
            .collect();
        let total = found.total;
        let own = self.here.cluster;
        let hits = found.hits.into_iter().zip(details).filter_map(|(hit, detail)| {
            let cluster = hit.document.listed.as_ref().map_or(own, |(cluster, _)| *cluster);
            // Skip hits from a cluster that was just evicted.
            let part = clusters.iter().position(|part| part.cluster == cluster)?;
            let hit =
                FoundHit { document: hit.document, score: hit.score, part, marks: Vec::new() };
            Some((hit, detail))
        });
        let (hits, details) = hits.unzip();
        // A cluster that is asked responds with its best hits only.
        let is_lower_bound = self.has_uncounted.load(Ordering::Relaxed)
            || parts.values().any(|outcome| *outcome == QueryOutcome::Answered);
        (Searched { hits, total, is_lower_bound, clusters }, details)
    }

    /// Leaves out of the total the hits that a filter has not examined.
    pub(super) fn leave_uncounted(&self, unchecked: &mut u64) {
        self.has_uncounted.fetch_or(std::mem::take(unchecked) > 0, Ordering::Relaxed);
    }

    /// Marks the catalogs that produced the first `name_hits` hits as used.
    pub(super) fn note_used(&self, found: &Searched, name_hits: usize) {
        // Match-all queries do not show that a catalog is useful. Neither do live responses, which
        // a cluster can tailor to the query.
        if !self.request.query.clauses.is_empty() {
            let kept = |hit: &&FoundHit| {
                found.clusters.get(hit.part).is_some_and(|part| part.asked.is_none())
            };
            let listed = found.hits.iter().take(name_hits).filter(kept);
            let listed = listed.filter_map(|hit| hit.document.listed.as_ref());
            self.catalogs.note_used(listed.map(|(cluster, _)| *cluster));
        }
    }
}
