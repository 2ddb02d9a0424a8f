//! Serves remote clusters' searches inside published documents.
//!
//! The content index may lag behind the metadata, so each hit is checked again before its text is
//! read. The requester sees any error as `busy`, and tries another peer.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{
    BestSearch, ContentIndex, Matcher, Page, guarded, score_range, snippet,
};
use node_services::meta::Freshness;
use protocol_base::limits::{OVERLAY_ENTRIES_BYTES_MAX, SEARCH_HITS_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::catalog::{Entry, OverlayResponse};
use protocol_federation::search::{
    BestQuery, ContentHit, ContentRequest, ContentResponse, RankedHit, Strength,
};
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::{Source, SourceError, query};
use tokio::sync::Mutex as AsyncMutex;
use tokio_util::sync::CancellationToken;

use super::FederationContext;
use super::content_summary::LocalContentSummary;
use super::local_catalog::{entry, key_of};
use super::server::{BUSY_MS, PublicSearch, public_query};

/// How long a search waits for its turn. Meanwhile it holds a request slot that catalog pulls need.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(500);

/// When ranking is cancelled, because the requester has stopped waiting.
const RANK_TIMEOUT: Duration = Duration::from_secs(2);

/// Time spent on the snippets of one response. The remaining hits get none.
const SNIPPETS_TIME_MAX: Duration = Duration::from_millis(300);

/// A shared handle to the state of the serving side.
#[derive(Clone, Debug, Default)]
pub(super) struct ContentServer {
    summary: LocalContentSummary,
    /// Limits all remote searches together to one core and one text in memory.
    search_lock: Arc<AsyncMutex<()>>,
}

impl ContentServer {
    /// Responds to a request for this cluster.
    ///
    /// # Errors
    /// Fails if the query is invalid, or if this peer has no usable content index.
    pub(super) async fn respond<E: Env>(
        &self,
        context: &FederationContext<E>,
        search: &impl PublicSearch,
        request: ContentRequest,
    ) -> Result<OverlayResponse, Fault> {
        let buckets = context.meta.read(Freshness::Local, query::content_buckets).await?;
        if buckets.is_empty() {
            return Ok(OverlayResponse::NotFound);
        }
        let index = search.content_index()?;
        let busy = OverlayResponse::Busy { retry_after_ms: BUSY_MS };
        let response = match request {
            ContentRequest::Probe => match self.summary.current(&context.env, index).await {
                Some(summary) if summary.is_empty() => return Ok(OverlayResponse::NotFound),
                summary => ContentResponse::Ready(summary.map(|summary| summary.digest())),
            },
            ContentRequest::Summary => match self.summary.current(&context.env, index).await {
                Some(summary) => ContentResponse::Summary(summary),
                None => return Ok(busy),
            },
            ContentRequest::Search { query } => {
                let turn = context.env.within(QUEUE_TIMEOUT, self.search_lock.lock()).await;
                let Some(_turn) = turn else { return Ok(busy) };
                ContentResponse::Found(find(context, search, index, &query).await?)
            }
            ContentRequest::Rank { query } => {
                let turn = context.env.within(QUEUE_TIMEOUT, self.search_lock.lock()).await;
                let Some(_turn) = turn else { return Ok(busy) };
                ContentResponse::Ranked(rank(context, search, index, &query).await?)
            }
        };
        response.to_overlay().map_err(|error| Fault::new(Kind::Internal, error.to_string()))
    }
}

async fn find<E: Env>(
    context: &FederationContext<E>,
    search: &impl PublicSearch,
    index: ContentIndex,
    query: &str,
) -> Result<Vec<ContentHit>, Fault> {
    let Some(query) = public_query(query)? else { return Ok(Vec::new()) };
    let page = Page { after: 0, limit: SEARCH_HITS_MAX };
    let wall = context.env.wall();
    let searched = query.clone();
    let run = move || guarded(|| index.search_public(&searched, page, wall));
    let found = context.env.compute(run).await?;
    let versions: Vec<u64> = found.hits.into_iter().map(|hit| hit.document.version).collect();
    let hits = signed_hits(context, search, versions, Arc::new(move |body| snippet(&query, body)));
    Ok(hits.await?.into_iter().map(|(_, hit)| hit).collect())
}

async fn rank<E: Env>(
    context: &FederationContext<E>,
    search: &impl PublicSearch,
    index: ContentIndex,
    query: &str,
) -> Result<Vec<RankedHit>, Fault> {
    let query =
        BestQuery::parse(query).map_err(|error| Fault::new(Kind::Invalid, error.to_string()))?;
    // Owners and dates are private. An honest requester has removed the filters for them.
    if query.for_others().as_ref() != Some(&query.text) {
        return Ok(Vec::new());
    }
    let abandoned = CancellationToken::new();
    let _cancel_on_drop = abandoned.clone().drop_guard();
    let run = move || {
        let matcher = Matcher::new(&query);
        let public = BestSearch {
            contents: Some(&index),
            is_public: true,
            limit: SEARCH_HITS_MAX,
            ..BestSearch::default()
        };
        Ok((public.run(&matcher, &|| abandoned.is_cancelled())?.hits, matcher))
    };
    let ranking = context.env.compute(move || guarded(run));
    let (found, matcher) = context.env.in_time(RANK_TIMEOUT, ranking).await?;
    let versions = found.iter().map(|hit| hit.document.version).collect();
    let hits = signed_hits(context, search, versions, Arc::new(move |body| matcher.snippet(body)));
    let rated = hits.await?.into_iter().map(|(at, hit)| {
        let found = &found[at];
        let strength = Strength::of(found.score, &score_range(found.tier));
        RankedHit::new(hit, found.tier, strength, &found.missing)
    });
    Ok(rated.collect())
}

/// Finds the best match of a query in a body.
type SnippetFn = Arc<dyn Fn(&str) -> Option<Snippet> + Send + Sync>;

/// Returns the hits that may be served, each with its position in `versions`.
async fn signed_hits<E: Env>(
    context: &FederationContext<E>,
    search: &impl PublicSearch,
    versions: Vec<u64>,
    make_snippet: SnippetFn,
) -> Result<Vec<(usize, ContentHit)>, Fault> {
    let Some(key) = key_of(context).await? else { return Ok(Vec::new()) };
    let read = move |state: &dyn Source| searchable_entries(state, &versions);
    let entries = context.meta.read(Freshness::Local, read).await?;
    let deadline = context.env.now().after(SNIPPETS_TIME_MAX);
    let mut hits: Vec<(usize, Entry, Option<Snippet>)> = Vec::new();
    for (at, entry) in entries {
        let has_time = context.env.now() < deadline;
        let snippet = if has_time {
            snippet_of(&context.env, search, &entry, Arc::clone(&make_snippet)).await?
        } else {
            None
        };
        hits.push((at, entry, snippet));
    }
    let sign = move || -> Vec<_> {
        hits.into_iter()
            .map(|(at, entry, snippet)| (at, ContentHit { entry: entry.signed(&key), snippet }))
            .collect()
    };
    Ok(context.env.compute(sign).await)
}

/// Returns the entries of those `versions` that are current, public and in an indexed bucket, as
/// many as fit in a response.
fn searchable_entries(
    state: &dyn Source,
    versions: &[u64],
) -> Result<Vec<(usize, Entry)>, SourceError> {
    let epoch = query::catalog(state)?.epoch;
    let mut entries = Vec::new();
    let mut bytes = 0;
    for (at, version) in versions.iter().enumerate() {
        if let Some(entry) = entry(state, epoch, *version)?
            && query::indexes_contents(state, &entry.bucket)?
        {
            bytes += entry.bytes().len();
            if bytes > OVERLAY_ENTRIES_BYTES_MAX {
                break;
            }
            entries.push((at, entry));
        }
    }
    Ok(entries)
}

/// Makes a snippet from the content that the entry publishes, whatever the index holds.
async fn snippet_of<E: Env>(
    env: &E,
    search: &impl PublicSearch,
    entry: &Entry,
    make_snippet: SnippetFn,
) -> Result<Option<Snippet>, Fault> {
    let Some(text) = search.text(entry.root).await? else { return Ok(None) };
    env.compute(move || guarded(|| Ok(make_snippet(&text.body)))).await
}
