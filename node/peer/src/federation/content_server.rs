//! Serves remote clusters' searches inside published documents.
//!
//! The content index may lag behind the metadata, so each hit is checked again before its text is
//! read. The requester sees any error as `busy`, and tries another peer.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::index::{ContentIndex, Page, guarded, snippet};
use node_services::meta::Freshness;
use protocol_base::limits::{OVERLAY_ENTRIES_BYTES_MAX, SEARCH_HITS_MAX};
use protocol_base::{Fault, Kind};
use protocol_federation::catalog::{Entry, OverlayResponse};
use protocol_federation::search::{ContentHit, ContentRequest, ContentResponse, Query};
use protocol_federation::text::Snippet;
use protocol_metadata::metadata::{Source, SourceError, query};
use tokio::sync::Mutex as AsyncMutex;

use super::FederationContext;
use super::content_summary::LocalContentSummary;
use super::local_catalog::{entry, key_of};
use super::server::{BUSY_MS, PublicSearch, public_query};

/// How long a search waits for its turn. Meanwhile it holds a request slot that catalog pulls need.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(500);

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
    let Some(key) = key_of(context).await? else { return Ok(Vec::new()) };
    let page = Page { after: 0, limit: SEARCH_HITS_MAX };
    let wall = context.env.wall();
    let searched = query.clone();
    let run = move || guarded(|| index.search_public(&searched, page, wall));
    let found = context.env.compute(run).await?;
    let versions: Vec<u64> = found.hits.into_iter().map(|hit| hit.document.version).collect();
    let read = move |state: &dyn Source| searchable_entries(state, &versions);
    let entries = context.meta.read(Freshness::Local, read).await?;
    let deadline = context.env.now().after(SNIPPETS_TIME_MAX);
    let mut hits: Vec<(Entry, Option<Snippet>)> = Vec::new();
    for entry in entries {
        let has_time = context.env.now() < deadline;
        let snippet = if has_time {
            snippet_of(&context.env, search, &entry, query.clone()).await?
        } else {
            None
        };
        hits.push((entry, snippet));
    }
    let sign = move || -> Vec<ContentHit> {
        hits.into_iter()
            .map(|(entry, snippet)| ContentHit { entry: entry.signed(&key), snippet })
            .collect()
    };
    Ok(context.env.compute(sign).await)
}

/// Returns the entries of those `versions` that are current, public and in an indexed bucket, as
/// many as fit in a response.
fn searchable_entries(state: &dyn Source, versions: &[u64]) -> Result<Vec<Entry>, SourceError> {
    let epoch = query::catalog(state)?.epoch;
    let mut entries = Vec::new();
    let mut bytes = 0;
    for version in versions {
        if let Some(entry) = entry(state, epoch, *version)?
            && query::indexes_contents(state, &entry.bucket)?
        {
            bytes += entry.bytes().len();
            if bytes > OVERLAY_ENTRIES_BYTES_MAX {
                break;
            }
            entries.push(entry);
        }
    }
    Ok(entries)
}

/// Makes a snippet from the content that the entry publishes, whatever the index holds.
async fn snippet_of<E: Env>(
    env: &E,
    search: &impl PublicSearch,
    entry: &Entry,
    query: Query,
) -> Result<Option<Snippet>, Fault> {
    let Some(text) = search.text(entry.root).await? else { return Ok(None) };
    env.compute(move || guarded(|| Ok(snippet(&query, &text.body)))).await
}
