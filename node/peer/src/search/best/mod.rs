//! Assembles one ranked list from names, texts, folders and other clusters.
//!
//! Each page ranks the list from its start. Folders and literal matches do not depend on the page,
//! so consecutive pages neither repeat nor skip a hit.

mod folders;
mod literal;
mod recheck;

use std::collections::BTreeSet;
use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::{
    BestHit, BestResults, BestSearch, ContentIndex, Hit, Matcher, SearchResults, Visible, guarded,
};
use protocol_base::limits::SEARCH_DEPTH_MAX;
use protocol_base::{Fault, Kind};
use protocol_federation::search::{BestQuery, Tier};
use tokio::sync::SemaphorePermit;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::run::SearchRun;
use super::{ContentResults, ContentSearch, Coverage, HitMatch, Search, SearchContext, admit};
use crate::federation::Catalogs;

/// What a [`SearchRun`] needs to rank one list.
pub(super) struct Ranking {
    pub(super) query: BestQuery,
    pub(super) matcher: Matcher,
    /// The hits that contain the whole input, including its operators.
    literal_hits: Vec<BestHit>,
}

/// The part of the content index that a search may use.
#[derive(Clone)]
pub(super) struct TextScope {
    pub(super) index: ContentIndex,
    pub(super) excluded_buckets: Vec<String>,
}

impl Search {
    /// Like [`Self::search`], but ranks names and texts together, and includes approximate matches.
    pub(crate) async fn search_best<E: Env>(
        &self,
        context: &SearchContext<E>,
        catalogs: &Catalogs,
        visible: Option<Visible>,
        request: ContentSearch<BestQuery>,
    ) -> Result<ContentResults, Fault> {
        let open = admit(&self.open)?;
        let ContentSearch { query, scope, contents, page, fold } = request;
        let begin = |query: &BestQuery| {
            let query = query.to_query();
            let request = ContentSearch { query, scope: scope.clone(), contents, page, fold };
            Box::pin(self.begin(context, catalogs, visible.clone(), request))
        };
        let mut begun = begin(&query).await;
        let mut literal_hits = Vec::new();
        if let Some(literal) = query.literal() {
            let mut run = begin(&literal).await?;
            literal_hits = Box::pin(run.literal_hits(&query, &literal)).await?;
            // What looks like a filter on an unknown cluster is part of a name or sentence.
            if !literal_hits.is_empty() && begun.as_ref().is_err_and(|it| it.kind == Kind::NotFound)
            {
                run.wanted.others.clear();
                begun = Ok(run);
            }
        }
        let mut run = begun?;
        literal_hits.retain(|hit| run.wanted.includes(&hit.document));
        let query = BestQuery { clauses: run.request.query.clauses.clone(), ..query };
        let matcher = run.matcher(&query).await?;
        run.ranking = Some(Ranking { query, matcher, literal_hits });
        Box::pin(run.finish(open)).await
    }
}

impl<E: Env> SearchRun<'_, E> {
    /// Returns the requested page of the ranked list. Local hits get no snippets yet.
    pub(super) async fn find_best(
        &self,
        ranking: &Ranking,
        _open: SemaphorePermit<'_>,
    ) -> Result<ContentResults, Fault> {
        let Ranking { query, matcher, literal_hits } = ranking;
        let page = self.request.page;
        let local = async {
            // Folders go first, because the matcher highlights the typos that its last search allowed.
            let folders = self.folder_hits(matcher).await?;
            Ok::<_, Fault>((folders, self.local_best(matcher, page.after + page.limit).await?))
        };
        let (local, remote) = tokio::join!(Box::pin(local), Box::pin(self.remote_best(query)));
        let (mut extra, (local, mut coverage)) = local?;
        let beyond = local.total.saturating_sub(local.hits.len() as u64);
        extra.extend_from_slice(literal_hits);
        let ranked = remote.merge(interleave(local.hits, extra));
        let lacks_match = ranked.iter().all(|(hit, _)| hit.tier >= Tier::Partial);

        let mut found = SearchResults { hits: Vec::new(), total: ranked.len() as u64 + beyond };
        let mut details = Vec::new();
        for (hit, snippet) in ranked.into_iter().skip(page.after).take(page.limit) {
            let BestHit { document, tier, score, missing, in_body } = hit;
            found.hits.push(Hit { document, score });
            details.push((snippet, HitMatch { tier, missing, in_body, file_time: None }));
        }
        let (searched, details) = self.describe(found, details, &remote.parts);
        let (snippets, matches): (Vec<_>, Vec<_>) = details.into_iter().unzip();
        // Almost any catalog has one of the words, so a partial match does not show that it is useful.
        self.note_used(&searched, matches.iter().take_while(|it| it.tier < Tier::Partial).count());
        if let Some(coverage) = &mut coverage {
            coverage.unasked_clusters = remote.unasked_clusters;
            if lacks_match && !coverage.building {
                let counts = self.text_counts().await?;
                coverage.skipped = if searched.total == 0 { counts.skipped } else { 0 };
                coverage.truncated = counts.truncated;
            }
        }
        Ok(ContentResults { searched, snippets, copies: Vec::new(), coverage, matches })
    }

    async fn matcher(&self, query: &BestQuery) -> Result<Matcher, Fault> {
        let query = query.clone();
        self.context.env.compute(move || guarded(|| Ok(Matcher::new(&query)))).await
    }

    /// Searches this peer's indexes. A damaged content index does not fail the search of names.
    async fn local_best(
        &self,
        matcher: &Matcher,
        count: usize,
    ) -> Result<(BestResults, Option<Coverage>), Fault> {
        let (texts, mut coverage) = self.text_scope().await;
        if let (Some(texts), Some(coverage)) = (texts, &mut coverage) {
            match self.current_best(matcher, Some(texts), count).await {
                Ok(found) => return Ok((found, Some(*coverage))),
                Err(err) if matches!(err.kind, Kind::Invalid | Kind::Busy) => return Err(err),
                Err(err) => warn!(%err, "cannot search the contents of documents"),
            }
            coverage.building = true;
        }
        Ok((self.current_best(matcher, None, count).await?, coverage))
    }

    /// Returns at least the best `count` hits that pass the recheck, if there are as many.
    async fn current_best(
        &self,
        matcher: &Matcher,
        texts: Option<TextScope>,
        count: usize,
    ) -> Result<BestResults, Fault> {
        // Only the name index has dates, so `taken:` filters are applied to the hits afterwards.
        let mut dates = self.request.query.clauses.clone();
        dates.retain(|clause| texts.is_some() && clause.wanted.taken_range().is_some());
        let mut limit = if dates.is_empty() { count } else { SEARCH_DEPTH_MAX };
        loop {
            let options = BestSearch { limit, ..BestSearch::default() };
            let BestResults { mut hits, total } =
                self.rank(matcher, texts.clone(), options).await?;
            let mut unchecked = total.saturating_sub(hits.len() as u64);
            if !dates.is_empty() {
                hits = self.within_dates(hits, dates.clone()).await?;
                self.leave_uncounted(&mut unchecked);
            }
            let hits = self.without_outdated(matcher, hits).await?;
            if hits.len() >= count || unchecked == 0 || limit >= SEARCH_DEPTH_MAX {
                return Ok(BestResults { total: hits.len() as u64 + unchecked, hits });
            }
            limit = SEARCH_DEPTH_MAX.min(4 * limit);
        }
    }

    /// Queries the indexes under the concurrency limit. Dropping the future stops the work.
    async fn rank(
        &self,
        matcher: &Matcher,
        texts: Option<TextScope>,
        options: BestSearch<'static>,
    ) -> Result<BestResults, Fault> {
        let wanted = &self.wanted;
        let names = wanted.own.then(|| self.own.clone());
        let catalogs = self.catalogs.index().filter(|_| !wanted.others.is_empty()).cloned();
        let ids = wanted.others.iter().map(|known| known.cluster);
        let among: Option<Vec<_>> = (!wanted.has_all_others).then(|| ids.collect());
        let visible = self.visible.clone();
        let matcher = matcher.clone();
        let has_texts = texts.is_some();
        let abandoned = CancellationToken::new();
        let _cancel_on_drop = abandoned.clone().drop_guard();
        let work = move || {
            let search = BestSearch {
                names: names.as_ref(),
                contents: texts.as_ref().map(|texts| &texts.index),
                catalogs: catalogs.as_ref().map(|index| (index, among.as_deref())),
                visible: visible.as_ref(),
                excluded_buckets: texts.as_ref().map_or(&[][..], |texts| &texts.excluded_buckets),
                ..options
            };
            search.run(&matcher, &|| abandoned.is_cancelled())
        };
        if has_texts { self.compute(work).await } else { self.compute_names(work).await }
    }

    async fn compute_names<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let permit = Arc::clone(&self.search.running).acquire_owned().await;
        let work = move || {
            let _permit = permit;
            guarded(work)
        };
        self.context.env.compute(work).await
    }
}

/// Inserts `extra` into a ranked list by score. A path that is in both keeps its better position.
fn interleave(ranked: Vec<BestHit>, extra: Vec<BestHit>) -> Vec<BestHit> {
    let mut all: Vec<_> = extra.into_iter().chain(ranked).collect();
    all.sort_by(|a, b| b.score.total_cmp(&a.score));
    let mut seen = BTreeSet::new();
    all.retain(|BestHit { document, .. }| {
        let cluster = document.listed.map(|(cluster, _)| cluster);
        seen.insert((cluster, document.bucket.clone(), document.key.clone()))
    });
    all
}
