//! Runs one search: admits it, queries each source and assembles the page.

use std::collections::BTreeMap;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{Index, Page, SearchResults, Visible};
use node_services::meta::Freshness;
use protocol_base::limits::{SEARCH_DEPTH_MAX, SEARCH_HITS_MAX};
use protocol_base::{ClusterId, Fault, Kind, WallTime};
use protocol_federation::search::Query;
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::{friends, query};
use tokio::sync::SemaphorePermit;
use tracing::warn;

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
pub struct ContentSearch {
    pub query: Query,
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
    buckets: Option<CoveredBuckets>,
    here: Part,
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
        let page = request.page;
        let own = self.index.clone().ok_or_else(no_index)?;
        if page.after >= SEARCH_DEPTH_MAX || !(1..=SEARCH_HITS_MAX).contains(&page.limit) {
            let detail = format!(
                "page out of range: a search returns its best {SEARCH_DEPTH_MAX} hits, 1 to \
             {SEARCH_HITS_MAX} per page; change the page or narrow the query"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let open = admit(&self.open)?;
        let now = context.env.now();
        let wall = context.env.wall();
        self.progress.prepare_search(&context.env).await;
        let selection = (request.contents != ContentScope::Off)
            .then(|| BucketSelection::of_query(visible.clone(), &request.query));
        let read = context.meta.read(Freshness::Local, move |state| {
            let name = query::settings(state)?.map(|settings| settings.name.to_string());
            let buckets = selection.as_ref().map(|selection| selection.read(state)).transpose()?;
            Ok((name.unwrap_or_default(), buckets, friends::query::friends(state)?))
        });
        let (name, buckets, friends) = read.await?;
        let here = self.own_part(context, name);
        let wanted =
            select_clusters(&request.query, &request.scope, &here, &catalogs.known(), &friends)?;
        let buckets = buckets.map(|all| if wanted.own { all } else { CoveredBuckets::default() });
        let is_continued = page.after > 0;
        let mut run = SearchRun {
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
            here,
        };
        let mut results = if run.request.fold {
            Box::pin(run.find_folded(open)).await?
        } else {
            Box::pin(run.find(open)).await?
        };
        if let Err(err) = Box::pin(run.add_snippets(&mut results)).await {
            warn!(%err, "cannot make snippets for search hits");
        }
        let took = context.env.now().since(now).as_micros();
        context.metrics.searches.inc();
        context.metrics.searches_micros.inc_by(u64::try_from(took).unwrap_or(u64::MAX));
        results.searched = highlight(&context.env, run.request.query, results.searched).await;
        Ok(results)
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
    /// Returns the requested page, without folding.
    pub(super) async fn find(&self, open: SemaphorePermit<'_>) -> Result<ContentResults, Fault> {
        let own = self.own.clone();
        if let Some(buckets) = self.buckets.clone() {
            return Box::pin(self.search_names_and_contents(own, open, buckets)).await;
        }
        let names = self.search_names(own).await?;
        let snippets = vec![None; names.found.hits.len()];
        let (searched, snippets) = self.describe(names.found, snippets, &names.parts);
        self.note_used(&searched, searched.hits.len());
        Ok(ContentResults { searched, snippets, copies: Vec::new(), coverage: None })
    }

    /// Lists the searched clusters, and links each hit to its own. `snippets` has one entry per hit.
    pub(super) fn describe(
        &self,
        found: SearchResults,
        snippets: Vec<Option<Snippet>>,
        parts: &BTreeMap<ClusterId, QueryOutcome>,
    ) -> (Searched, Vec<Option<Snippet>>) {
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
        let hits = found.hits.into_iter().zip(snippets).filter_map(|(hit, snippet)| {
            let cluster = hit.document.listed.as_ref().map_or(own, |(cluster, _)| *cluster);
            // Skip hits from a cluster that was just evicted.
            let part = clusters.iter().position(|part| part.cluster == cluster)?;
            let hit =
                FoundHit { document: hit.document, score: hit.score, part, marks: Vec::new() };
            Some((hit, snippet))
        });
        let (hits, snippets) = hits.unzip();
        (Searched { hits, total, clusters }, snippets)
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
