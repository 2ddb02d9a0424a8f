//! Appends the hits inside documents to the hits in names: first local ones, then remote ones.
//! Also gives the ranked list its view of the content index, and both lists their snippets.

use std::ops::Range;
use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::{
    ContentCounts, ContentIndex, Document, Hit, Index, Page, SearchResults, Visible, guarded,
    snippet,
};
use node_services::meta::Freshness;
use protocol_base::limits::{SEARCH_CLAUSES_MAX, SEARCH_DEPTH_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::catalog::ClusterStatus;
use protocol_federation::search::{Backlog, Clause, Condition, Query};
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::{Source, SourceError};
use tokio::sync::SemaphorePermit;
use tracing::warn;

use super::coverage::{CoveredBuckets, IndexView, IndexingStatus};
use super::object::CurrentObject;
use super::paging::{on_page, select};
use super::state::IndexedBuckets;
use crate::search::best::TextScope;
use crate::search::names::NameResults;
use crate::search::remote_cache::RemoteQueryKey;
use crate::search::remote_contents::{RemoteContents, search_remote_contents};
use crate::search::remote_hits::needs_text;
use crate::search::run::SearchRun;
use crate::search::updater::name_of;
use crate::search::{ContentResults, ContentScope, Coverage, QueryOutcome, admit};

/// The reported score of every hit inside a document. Scores from different indexes are not
/// comparable, and no name hit on any page scores less.
const CONTENT_SCORE: f64 = 0.0;

/// Texts are read until they total this many bytes, and then passed to a compute thread together.
const SNIPPET_BATCH_BYTES: usize = 256 << 10;

/// What this peer's content index adds to a page.
#[derive(Default)]
struct LocalContents {
    hits: Vec<Hit>,
    total: u64,
    progress: IndexingStatus,
    /// Counted only to explain an empty result, because that takes a pass over the index.
    counts: ContentCounts,
}

impl<E: Env> SearchRun<'_, E> {
    /// Releases `name_permit` as soon as the names have been searched. Local hits get no snippets yet.
    pub(in crate::search) async fn search_names_and_contents(
        &self,
        own: Index,
        name_permit: SemaphorePermit<'_>,
        buckets: CoveredBuckets,
    ) -> Result<ContentResults, Fault> {
        let query = &self.request.query;
        let index = self.search.contents().filter(|_| !buckets.indexed.is_empty());
        let indexed_buckets = if index.is_some() { buckets.indexed.len() as u64 } else { 0 };
        let unindexed_buckets = buckets.total.saturating_sub(indexed_buckets);
        let can_match_remotely = self.has_words() && query.for_others().is_some();
        let others: &[ClusterStatus] = if can_match_remotely { &self.wanted.others } else { &[] };
        let asked = match self.request.contents {
            ContentScope::Everywhere => others.to_vec(),
            ContentScope::Local if can_match_remotely => self.wanted.oversized.clone(),
            ContentScope::Local | ContentScope::Off => Vec::new(),
        };
        let has_contents = index.is_some() || !asked.is_empty();
        let _open = has_contents.then(|| admit(&self.search.content_state.open)).transpose()?;
        let local = async {
            let names = self.search_names(own).await?;
            drop(name_permit);
            let local = match index {
                Some(index) => {
                    self.local_contents(index, buckets.indexed, &names).await.or_else(degraded)?
                }
                None => LocalContents::default(),
            };
            Ok::<_, Fault>((names, local))
        };
        let (local, mut remote) = tokio::join!(local, self.remote_contents(asked));
        let (NameResults { mut found, positions, parts }, local) = local?;

        let name_hits = found.hits.len();
        let mut snippets = vec![None; name_hits];
        found.total += local.total + remote.hits.len() as u64;
        let remote_positions = on_page(self.request.page, positions + local.total);
        let local_hits = local.hits.into_iter().map(|hit| (hit, None));
        for (hit, snippet) in local_hits.chain(select(remote.hits, remote_positions)) {
            found.hits.push(Hit { score: CONTENT_SCORE, ..hit });
            snippets.push(snippet);
        }
        let (searched, snippets) = self.describe(found, snippets, &parts);
        self.note_used(&searched, name_hits);
        remote.parts.retain(|_, outcome| *outcome != QueryOutcome::Late);
        let coverage = Coverage {
            pending: local.progress.counts.pending,
            indexed_buckets,
            unindexed_buckets,
            building: local.progress.building,
            unasked_clusters: others.len().saturating_sub(remote.parts.len()) as u64,
            skipped: local.counts.skipped,
            truncated: local.counts.truncated,
        };
        Ok(ContentResults {
            searched,
            snippets,
            copies: Vec::new(),
            coverage: Some(coverage),
            matches: Vec::new(),
        })
    }

    async fn remote_contents(&self, clusters: Vec<ClusterStatus>) -> RemoteContents {
        if clusters.is_empty() {
            return RemoteContents::default();
        }
        let state = &self.search.content_state;
        let query = &self.request.query;
        let key = RemoteQueryKey::new(&query.text, &clusters);
        let ask =
            search_remote_contents(self.context, self.catalogs, &state.running, query, clusters);
        let found =
            state.remote.get_or(key, self.context.env.now(), self.is_continued, Box::pin(ask));
        found.await.unwrap_or_else(|err| {
            warn!(%err, "remote search of contents failed");
            RemoteContents::default()
        })
    }

    async fn local_contents(
        &self,
        index: &ContentIndex,
        buckets: IndexedBuckets,
        names: &NameResults,
    ) -> Result<LocalContents, Fault> {
        let view = IndexView::new(self.search, self.context, self.visible.clone(), buckets);
        let is_searchable = view.has_searchable_bucket();
        // Filter inside the query, so that these buckets do not count towards the total.
        let mut query = self.request.query.clone();
        for bucket in view.excluded_buckets() {
            query
                .clauses
                .push(Clause { excludes: true, wanted: Condition::Bucket(bucket.to_string()) });
        }
        let counted = index.clone();
        let (progress, view) = self.compute(move || Ok((view.pending(&counted)?, view))).await?;
        let mut local = LocalContents { progress, ..LocalContents::default() };
        if !is_searchable || !self.has_words() {
            return Ok(local);
        }
        let (hits, total) =
            self.current_hits(index, &query, on_page(self.request.page, names.positions)).await?;
        local.hits = hits;
        local.total = total;
        if total == 0 && names.found.total == 0 {
            let index = index.clone();
            local.counts = self.compute(move || view.progress(&index)).await?.counts;
        }
        Ok(local)
    }

    /// Returns whether the query asks for anything that a body can contain.
    pub(in crate::search) fn has_words(&self) -> bool {
        self.request.query.clauses.iter().any(needs_text)
    }

    fn text_view(&self) -> Option<(ContentIndex, IndexView)> {
        let buckets = self.buckets.as_ref()?.indexed.clone();
        let index = self.search.contents().filter(|_| !buckets.is_empty())?.clone();
        Some((index, IndexView::new(self.search, self.context, self.visible.clone(), buckets)))
    }

    /// Returns the texts that a ranked list searches, and what they lack.
    pub(in crate::search) async fn text_scope(&self) -> (Option<TextScope>, Option<Coverage>) {
        let Some(buckets) = &self.buckets else { return (None, None) };
        let mut coverage = Coverage { unindexed_buckets: buckets.total, ..Coverage::default() };
        let Some((index, view)) = self.text_view() else { return (None, Some(coverage)) };
        coverage.indexed_buckets = buckets.indexed.len() as u64;
        coverage.unindexed_buckets = buckets.total.saturating_sub(coverage.indexed_buckets);
        let excluded_buckets = view.excluded_buckets().iter().map(ToString::to_string).collect();
        let scope = (view.has_searchable_bucket() && self.has_words())
            .then(|| TextScope { index: index.clone(), excluded_buckets });
        let progress = self.compute(move || view.pending(&index)).await;
        coverage.pending = progress.as_ref().map_or(0, |progress| progress.counts.pending);
        // An index that cannot be read is being rebuilt.
        coverage.building = !progress.is_ok_and(|progress| !progress.building);
        (scope, Some(coverage))
    }

    /// Counts the objects by the state of their text. Cost: one pass over the index.
    pub(in crate::search) async fn text_counts(&self) -> Result<ContentCounts, Fault> {
        let Some((index, view)) = self.text_view() else { return Ok(ContentCounts::default()) };
        Ok(self.compute(move || view.progress(&index)).await?.counts)
    }

    /// Returns whether a document has a text that the caller may read and that passes `test`.
    pub(in crate::search) async fn text_satisfies(
        &self,
        document: &Document,
        test: impl FnOnce(&str) -> bool + Send + 'static,
    ) -> Result<bool, Fault> {
        let hit = Hit { document: document.clone(), score: CONTENT_SCORE };
        let Some(mut object) = self.recheck(&[hit]).await?.pop().flatten() else {
            return Ok(false);
        };
        let _permit = self.search.content_state.running.acquire().await;
        let Some(text) = object.text(self.context).await? else { return Ok(false) };
        Ok(self.context.env.compute(move || test(&text.body)).await)
    }

    /// Adds the snippets of the local hits on a finished page.
    pub(in crate::search) async fn add_snippets(
        &self,
        page: &mut ContentResults,
    ) -> Result<(), Fault> {
        let has_texts = page.coverage.is_some_and(|coverage| coverage.indexed_buckets > 0);
        if !has_texts || !self.has_words() {
            return Ok(());
        }
        let _open = admit(&self.search.content_state.open)?;
        let hits = page.searched.hits.iter();
        let hits: Vec<Hit> =
            hits.map(|hit| Hit { document: hit.document.clone(), score: hit.score }).collect();
        let mut objects = self.recheck(&hits).await?.into_iter().enumerate().peekable();
        while objects.peek().is_some() {
            // Take the permit first, so that waiting searches hold no text in memory.
            let permit = Arc::clone(&self.search.content_state.running).acquire_owned().await;
            let mut texts = Vec::new();
            let mut bytes = 0;
            while bytes < SNIPPET_BATCH_BYTES
                && let Some((at, object)) = objects.next()
            {
                // A plain search does not know whether the text of a name match matches too.
                let in_body = page.matches.get(at).map(|found| found.in_body);
                let Some(mut object) = object.filter(|_| in_body != Some(false)) else { continue };
                if let Some(text) = object.text(self.context).await? {
                    bytes += text.body.len();
                    texts.push((at, text));
                } else if in_body.unwrap_or(hits[at].score <= CONTENT_SCORE)
                    && !object.has_cached_text()
                {
                    // The cache has lost the text. Indexing the object again requests it.
                    let lost = Backlog::Some([object.name].into());
                    self.context.meta.changed_contents().objects.add(lost);
                }
            }
            let cut = self.snippet_cutter();
            let cut_all = move || {
                let _permit = permit;
                guarded(|| {
                    Ok(Vec::from_iter(texts.iter().map(|(at, text)| (*at, cut(&text.body)))))
                })
            };
            for (at, snippet) in self.context.env.compute(cut_all).await? {
                page.snippets[at] = snippet;
            }
        }
        Ok(())
    }

    /// Returns the hits at `positions`, and the total. The hits on earlier pages are checked too, so
    /// that an outdated document neither shortens a page nor shifts the next one.
    async fn current_hits(
        &self,
        index: &ContentIndex,
        query: &Query,
        positions: Range<usize>,
    ) -> Result<(Vec<Hit>, u64), Fault> {
        // Only the name index has dates, so `taken:` filters are applied to the hits afterwards.
        let (dates, clauses): (Vec<Clause>, Vec<Clause>) =
            query.clauses.iter().cloned().partition(|clause| clause.wanted.taken_range().is_some());
        let query = Query { clauses, text: query.text.clone() };
        let mut limit = if dates.is_empty() { positions.end.max(1) } else { SEARCH_DEPTH_MAX };
        loop {
            let index = index.clone();
            let query = query.clone();
            let visible = self.visible.clone();
            let wall = self.wall;
            let search =
                move || index.search(visible.as_ref(), &query, Page { after: 0, limit }, wall);
            let SearchResults { mut hits, total } = self.compute(search).await?;
            let mut unchecked = total.saturating_sub(hits.len() as u64);
            if !dates.is_empty() {
                hits = self.search.filter_by_date(&self.context.env, hits, dates.clone()).await?;
                self.leave_uncounted(&mut unchecked);
            }
            let objects = self.recheck(&hits).await?;
            let current: Vec<_> = hits
                .into_iter()
                .zip(objects)
                .filter_map(|(hit, object)| object.map(|_| hit))
                .collect();
            if current.len() >= positions.end || unchecked == 0 || limit >= SEARCH_DEPTH_MAX {
                let total = current.len() as u64 + unchecked;
                return Ok((select(current, positions), total));
            }
            limit = SEARCH_DEPTH_MAX.min(4 * limit);
        }
    }

    /// Returns the object of each hit whose contents may be shown.
    async fn recheck(&self, hits: &[Hit]) -> Result<Vec<Option<CurrentObject>>, Fault> {
        if hits.is_empty() {
            return Ok(Vec::new());
        }
        let hits = hits.to_vec();
        let visible = self.visible.clone();
        let read = self.context.meta.read(Freshness::Local, move |state| {
            hits.iter().map(|hit| readable_object(state, visible.as_ref(), &hit.document)).collect()
        });
        read.await
    }

    fn snippet_cutter(&self) -> impl Fn(&str) -> Option<Snippet> + Send + 'static + use<E> {
        let matcher = self.ranking.as_ref().map(|ranking| ranking.matcher.clone());
        let mut query = self.request.query.clone();
        // Every word of a text is compared with every clause.
        query.clauses.truncate(SEARCH_CLAUSES_MAX);
        move |body| match &matcher {
            Some(matcher) => matcher.snippet(body),
            None => snippet(&query, body),
        }
    }

    pub(in crate::search) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        self.search.content_state.compute(&self.context.env, work).await
    }
}

/// Keeps a damaged content index from failing the search of names.
fn degraded(err: Fault) -> Result<LocalContents, Fault> {
    if err.kind == Kind::Invalid {
        return Err(err);
    }
    warn!(%err, "cannot search the contents of documents");
    let progress = IndexingStatus { building: true, ..IndexingStatus::default() };
    Ok(LocalContents { progress, ..LocalContents::default() })
}

/// Returns a document's object if it is local, visible, unchanged and in an indexed bucket.
fn readable_object(
    state: &dyn Source,
    visible: Option<&Visible>,
    document: &Document,
) -> Result<Option<CurrentObject>, SourceError> {
    if document.listed.is_some()
        || visible.is_some_and(|it| !it.allows(&document.bucket, &document.key))
    {
        return Ok(None);
    }
    let Some(name) = name_of(&document.id()) else { return Ok(None) };
    let object = CurrentObject::read_indexed(state, &name)?;
    Ok(object.filter(|object| object.version.version == document.version))
}
