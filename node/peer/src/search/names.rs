//! Searches names and tags in this cluster, in stored catalogs and in oversized clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_runtime::env::Env;
use node_services::index::{Document, Index, Page, SearchResults, Visible, guarded};
use node_services::meta::Freshness;
use protocol_base::{ClusterId, Fault};
use protocol_metadata::metadata::{BucketName, ObjectKey, Source, SourceError, query};
use tracing::warn;

use super::remote::{self, QueryOutcome, RemoteResults};
use super::remote_cache::RemoteQueryKey;
use super::run::SearchRun;

/// The name hits on one page.
pub(super) struct NameResults {
    pub(super) found: SearchResults,
    /// The positions that name hits take on all pages. Unlike the total, it includes no estimate.
    pub(super) positions: u64,
    pub(super) parts: BTreeMap<ClusterId, QueryOutcome>,
}

impl<E: Env> SearchRun<'_, E> {
    pub(super) async fn search_names(&self, own: Index) -> Result<NameResults, Fault> {
        let page = self.request.page;
        let wanted = &self.wanted;
        let others = self.catalogs.index().filter(|_| !wanted.others.is_empty());
        // To merge several sources, fetch each one's top hits up to the end of the page.
        let is_alone = others.is_none();
        let first = if is_alone { page } else { Page { after: 0, limit: page.after + page.limit } };
        let ids: Vec<ClusterId> = wanted.others.iter().map(|known| known.cluster).collect();
        let among = (!wanted.has_all_others).then_some(ids);
        let own = wanted.own.then_some((own, self.visible.clone()));
        let remote_index = others.map(|others| (others.clone(), among));
        let (found, results) =
            tokio::join!(self.search_local(own, remote_index, first), self.search_oversized());
        let RemoteResults { found: theirs, parts } = results.unwrap_or_else(|err| {
            warn!(%err, "remote search failed");
            RemoteResults::default()
        });
        let found = found?;
        let positions =
            found.iter().map(|found| found.total).sum::<u64>() + theirs.hits.len() as u64;
        let found = found.into_iter().chain([theirs]);
        let mut found = merge(found, if is_alone { Page { after: 0, ..page } } else { page });
        if self.visible.is_some() {
            let read = move |state: &dyn Source| without_removed(state, &found);
            found = self.context.meta.read(Freshness::Local, read).await?;
        }
        Ok(NameResults { found, positions, parts })
    }

    async fn search_oversized(&self) -> Result<RemoteResults, Fault> {
        let Self { search, context, catalogs, .. } = *self;
        let query = &self.request.query;
        let clusters = self.wanted.oversized.clone();
        let Some(index) = catalogs.index().filter(|_| !clusters.is_empty()) else {
            return Ok(RemoteResults::default());
        };
        let Some(text) = query.for_others() else { return Ok(RemoteResults::default()) };
        let key = RemoteQueryKey::new(&text, &clusters);
        let ask =
            remote::search_remote(context, catalogs, &search.running, index, query, text, clusters);
        search.remote_names.get_or(key, context.env.now(), self.is_continued, Box::pin(ask)).await
    }

    /// Searches the local indexes under the concurrency limit and returns each one's results.
    async fn search_local(
        &self,
        own: Option<LocalIndex>,
        others: Option<RemoteIndex>,
        page: Page,
    ) -> Result<Vec<SearchResults>, Fault> {
        let query = self.request.query.clone();
        let wall = self.wall;
        let permit = Arc::clone(&self.search.running).acquire_owned().await;
        // Hold the permit until the search ends, even if the client disconnects.
        let search = move || {
            let found = guarded(|| match (own, others) {
                (Some((own, Some(visible))), others) => {
                    let others = others.as_ref().map(|(index, among)| (index, among.as_deref()));
                    own.search_within(&visible, others, &query, page, wall)
                }
                (Some((own, None)), Some((others, among))) => {
                    let others = (&others, among.as_deref());
                    own.search_both(others, &query, page, wall).map(Vec::from)
                }
                (Some((own, None)), None) => Ok(vec![own.search(&query, page, wall)?]),
                (None, Some((others, among))) => {
                    Ok(vec![others.search_others(among.as_deref(), &query, page, wall)?])
                }
                (None, None) => Ok(Vec::new()),
            });
            drop(permit);
            found
        };
        self.context.env.compute(search).await
    }
}

/// Drops local hits whose version no longer exists. A lagging index may still hold objects of a
/// removed bucket whose name now belongs to another user.
pub(super) fn without_removed(
    state: &dyn Source,
    found: &SearchResults,
) -> Result<SearchResults, SourceError> {
    let mut kept = SearchResults { hits: Vec::new(), total: found.total };
    for hit in &found.hits {
        let Document { bucket, key, version, listed, .. } = &hit.document;
        if let (None, Ok(bucket), Ok(key)) = (listed, BucketName::new(bucket), ObjectKey::new(key))
            && query::version(state, &bucket, &key, *version)?.is_none()
        {
            kept.total = kept.total.saturating_sub(1);
        } else {
            kept.hits.push(hit.clone());
        }
    }
    Ok(kept)
}

/// The local index and the objects to search in it, or `None` for all.
type LocalIndex = (Index, Option<Visible>);

/// The catalog index and the clusters to search in it, or `None` for all.
type RemoteIndex = (Index, Option<Vec<ClusterId>>);

/// Merges ranked results and returns one page.
fn merge(found: impl Iterator<Item = SearchResults>, page: Page) -> SearchResults {
    let mut all = SearchResults::default();
    for found in found {
        all.total += found.total;
        all.hits.extend(found.hits);
    }
    all.hits.sort_by(|a, b| {
        let rank = b.score.total_cmp(&a.score);
        rank.then(b.document.modified_ms.cmp(&a.document.modified_ms))
    });
    all.hits = all.hits.into_iter().skip(page.after).take(page.limit).collect();
    all
}
