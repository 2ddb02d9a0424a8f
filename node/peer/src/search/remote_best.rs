//! Adds the responses of other clusters to the ranked list.
//!
//! The same clusters are asked as in a plain search. Names are scored here. Text is scored by its
//! publisher, so [`take_turns`] limits what a false score can gain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::index::{
    BestHit, BestSearch, Document, Id, Matcher, guarded, score_range, with_unspaced_parts,
};
use node_services::meta::Freshness;
use protocol_base::{ClusterId, Fault, WallTime};
use protocol_federation::catalog::{CatalogError, ClusterStatus};
use protocol_federation::search::{BestQuery, HitSource, Query, RankedHit, Tier, take_turns};
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::friends;
use tracing::{debug, warn};

use super::remote::{RemoteResults, oversized, search_remote};
use super::remote_cache::RemoteQueryKey;
use super::remote_contents::choose_clusters;
use super::remote_hits::{index_of, needs_text};
use super::run::SearchRun;
use super::{ContentScope, QueryOutcome};
use crate::federation::query_ranked;

/// The verified responses to one query.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteBest {
    hits: Vec<(BestHit, Option<Snippet>)>,
    friends: BTreeSet<ClusterId>,
    /// The outcome for each cluster whose catalog is summarised.
    pub(super) parts: BTreeMap<ClusterId, QueryOutcome>,
    /// Clusters in scope whose text was not searched.
    pub(super) unasked_clusters: u64,
}

impl RemoteBest {
    /// Returns one list, with each object once. Its first `local.len()` hits do not depend on any
    /// further local ones, so pages do not overlap.
    pub(super) fn merge(&self, local: Vec<BestHit>) -> Vec<(BestHit, Option<Snippet>)> {
        if self.hits.is_empty() {
            return local.into_iter().map(|hit| (hit, None)).collect();
        }
        let mut all: Vec<_> = local.iter().map(|hit| (HitSource::Local, hit)).collect();
        all.extend(self.hits.iter().map(|(hit, _)| (self.source(&hit.document), hit)));
        all.sort_by(|(_, a), (_, b)| b.score.total_cmp(&a.score));
        let remote: BTreeMap<Id, _> = self.hits.iter().map(|it| (it.0.document.id(), it)).collect();
        let mut seen = BTreeSet::new();
        let mut score = f64::INFINITY;
        let mut merged = Vec::new();
        for hit in take_turns(all, |hit| hit.tier) {
            let id = hit.document.id();
            // A catalog may list the object too, but its publisher has also seen the text.
            let (best, snippet) = match remote.get(&id) {
                Some((theirs, snippet)) if theirs.score > hit.score => (theirs, snippet.clone()),
                Some((_, snippet)) => (hit, snippet.clone()),
                None => (hit, None),
            };
            if seen.insert(id) {
                score = score.min(hit.score);
                merged.push((BestHit { score, ..best.clone() }, snippet));
            }
        }
        merged
    }

    fn source(&self, document: &Document) -> HitSource {
        match document.listed {
            Some((cluster, _)) if self.friends.contains(&cluster) => HitSource::Friend(cluster),
            Some((cluster, _)) => HitSource::NonFriend(cluster),
            None => HitSource::Local,
        }
    }
}

impl<E: Env> SearchRun<'_, E> {
    pub(super) async fn remote_best(&self, query: &BestQuery) -> RemoteBest {
        let others = &self.wanted.others;
        let Some(shared) = query.for_others().and_then(|text| BestQuery::parse(&text).ok()) else {
            return RemoteBest::default();
        };
        let has_words = shared.clauses.iter().any(needs_text);
        let unasked_clusters = if has_words { others.len() as u64 } else { 0 };
        let unasked = RemoteBest { unasked_clusters, ..RemoteBest::default() };
        let contents = self.request.contents;
        let clusters =
            if contents == ContentScope::Everywhere { others } else { &self.wanted.oversized };
        if clusters.is_empty() {
            return unasked;
        }
        let key = RemoteQueryKey::new(&format!("{contents:?} {}", shared.text), clusters);
        let ask = Box::pin(self.ask_clusters(shared, clusters.clone(), unasked.clone()));
        let found =
            self.search.remote_best.get_or(key, self.context.env.now(), self.is_continued, ask);
        found.await.inspect_err(|err| warn!(%err, "remote search failed")).unwrap_or(unasked)
    }

    async fn ask_clusters(
        &self,
        query: BestQuery,
        clusters: Vec<ClusterStatus>,
        mut found: RemoteBest,
    ) -> Result<RemoteBest, Fault> {
        let Self { search, context, catalogs, wall, .. } = *self;
        let plain = query.to_query();
        let Some(strict) = plain.for_others().and_then(|text| Query::parse(&text).ok()) else {
            return Ok(found);
        };
        let large = oversized(&clusters);
        let names = async {
            let Some(index) = catalogs.index() else { return Ok(RemoteResults::default()) };
            let text = strict.text.clone();
            search_remote(context, catalogs, &search.running, index, &strict, text, large).await
        };
        let texts = async {
            let clusters =
                if self.request.contents == ContentScope::Off { Vec::new() } else { clusters };
            let sought = with_unspaced_parts(&query);
            let (chosen, parts) = choose_clusters(&context.env, catalogs, &sought, clusters).await;
            let mut requests = Vec::new();
            for known in &chosen {
                requests.push(query_ranked(&context.env, catalogs, known, &query));
            }
            let responses = join_all(requests).await;
            (chosen.into_iter().zip(responses).collect::<Vec<_>>(), parts)
        };
        let (names, (responses, mut parts)) = tokio::join!(names, texts);
        let names = names?;
        found.parts = names.parts;
        let friends = context.meta.read(Freshness::Local, friends::query::friends).await?;
        found.friends = friends.iter().map(|friend| friend.cluster).collect();
        let permit = Arc::clone(&search.running).acquire_owned().await;
        let verify = move || {
            let _permit = permit;
            let mut texts = Vec::new();
            for (known, response) in responses {
                match response.map(|hits| checked(&known, hits, &query, wall)) {
                    Some(Ok(hits)) => {
                        texts.extend(hits);
                        parts.insert(known.cluster, QueryOutcome::Answered);
                    }
                    Some(Err(err)) => {
                        debug!(cluster = %known.cluster, %err, "a remote hit is invalid")
                    }
                    None => {}
                }
            }
            apply_filters(&mut texts, &query)?;
            let names = names.found.hits.into_iter().map(|hit| hit.document).collect();
            found.hits = rank_names(names, &query)?.into_iter().map(|hit| (hit, None)).collect();
            // Responses arrive in any order, but a repeated search must give the same list.
            texts.sort_by_key(|(hit, _)| hit.document.listed.as_ref().map(|(cluster, _)| *cluster));
            found.hits.extend(texts);
            parts.retain(|_, outcome| *outcome != QueryOutcome::Late);
            found.unasked_clusters = found.unasked_clusters.saturating_sub(parts.len() as u64);
            Ok(found)
        };
        let found = context.env.compute(move || guarded(verify)).await?;
        catalogs.remember(found.hits.iter().map(|(hit, _)| &hit.document));
        Ok(found)
    }
}

/// Converts one cluster's response. Fails if any signature is invalid.
fn checked(
    known: &ClusterStatus,
    hits: Vec<RankedHit>,
    query: &BestQuery,
    now: WallTime,
) -> Result<Vec<(BestHit, Option<Snippet>)>, CatalogError> {
    let typed = query.text.to_lowercase();
    let check = |RankedHit { hit, tier, strength, missing }| {
        let (id, entry) = hit.entry.checked(&known.key)?;
        let document = Document::listed(known.cluster, id, entry.clipped(now));
        // Only a search of names, which this peer scores, gives the top tier.
        let tier = Tier::max(tier, Tier::Text);
        let missing =
            missing.split_whitespace().filter(|word| typed.contains(&word.to_lowercase()));
        let missing = missing.map(str::to_owned).collect();
        let score = strength.within(&score_range(tier));
        Ok((BestHit { document, tier, score, missing, in_body: true }, hit.snippet))
    };
    hits.into_iter().map(check).collect()
}

/// Drops the hits whose entries contradict the query's filters or exclusions.
fn apply_filters(
    hits: &mut Vec<(BestHit, Option<Snippet>)>,
    query: &BestQuery,
) -> Result<(), Fault> {
    let clauses: Vec<_> = query.clauses.iter().filter(|it| !needs_text(it)).cloned().collect();
    if !clauses.is_empty() {
        let documents = hits.iter().map(|(hit, _)| hit.document.clone()).collect();
        let passed = rank_names(documents, &BestQuery { clauses, ..BestQuery::default() })?;
        let passed: BTreeSet<Id> = passed.iter().map(|hit| hit.document.id()).collect();
        hits.retain(|(hit, _)| passed.contains(&hit.document.id()));
    }
    Ok(())
}

fn rank_names(documents: Vec<Document>, query: &BestQuery) -> Result<Vec<BestHit>, Fault> {
    if documents.is_empty() {
        return Ok(Vec::new());
    }
    let limit = documents.len();
    let index = index_of(documents)?;
    let search = BestSearch { catalogs: Some((&index, None)), limit, ..BestSearch::default() };
    Ok(search.run(&Matcher::new(query), &|| false)?.hits)
}
