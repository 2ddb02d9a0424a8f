//! The requests that a content search sends to one remote cluster: a probe, a summary download if
//! the summary has changed, and the query.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use protocol_base::ClusterId;
use protocol_base::limits::REMOTE_SEARCH_TIMEOUT;
use protocol_federation::catalog::{ClusterStatus, OverlayResponse};
use protocol_federation::search::{
    BestQuery, ContentHit, ContentRequest, ContentResponse, ContentSummary, ContentTerms, Prospect,
    RankedHit, SummaryDigest,
};
use tokio::sync::oneshot;
use tracing::debug;

use super::{Catalogs, send_request};

/// The delay before a probe is also sent to a cluster's next contact.
const PROBE_HEDGE_DELAY: Duration = Duration::from_millis(250);

/// How long a search waits for a summary. A longer download continues for later searches.
const DOWNLOAD_WAIT: Duration = Duration::from_millis(250);

/// The time that a peer may spend on a query and its snippets without counting as slow.
const QUERY_ALLOWANCE: Duration = Duration::from_secs(1);

/// A peer's definite response.
enum ContactReply {
    /// The cluster has no published text, or runs a build that lacks the request.
    NoText,
    Response(ContentResponse),
}

/// Estimates whether a cluster has hits, without sending it the query. Moves the contact that
/// responded to the front of `known.contacts`. Returns `None` if no peer can serve a search.
pub(crate) async fn probe_contents<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    known: &mut ClusterStatus,
    terms: &ContentTerms,
) -> Option<Prospect> {
    let cluster = known.cluster;
    let began = env.now();
    catalogs.content_routes().begin_probe(known, began);
    env.prng().shuffle(&mut known.contacts);
    let request = ContentRequest::Probe;
    let reply = first_reply(env, known, &request, PROBE_HEDGE_DELAY);
    let reply = env.within(REMOTE_SEARCH_TIMEOUT, reply).await.flatten();
    let now = env.now();
    // A successful probe may have been slow only because it opened the connection.
    let Some((contact, reply)) = reply else {
        catalogs.content_routes().waited(cluster, now.since(began), now);
        return None;
    };
    known.contacts.swap(0, contact);
    match reply {
        ContactReply::NoText => {
            catalogs.content_routes().note_no_text(cluster, now);
            Some(Prospect::NoMatch)
        }
        ContactReply::Response(ContentResponse::Ready(None)) => Some(Prospect::Unknown),
        ContactReply::Response(ContentResponse::Ready(Some(digest))) => {
            let summary = current_summary(env, catalogs, known, digest).await;
            Some(summary.map_or(Prospect::Unknown, |summary| summary.prospect(terms)))
        }
        ContactReply::Response(_) => None,
    }
}

/// Returns the summary with this digest, from the cache or else from the cluster's first contact.
async fn current_summary<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    known: &ClusterStatus,
    digest: SummaryDigest,
) -> Option<ContentSummary> {
    let cluster = known.cluster;
    let contact = known.contacts.first()?.clone();
    let should_download = catalogs.content_routes().begin_download(cluster, digest);
    if should_download {
        let (running, ended) = oneshot::channel::<()>();
        let task_env = env.clone();
        let catalogs = catalogs.clone();
        env.spawn("contents.summary", async move {
            let summary = match ask(&task_env, cluster, contact, &ContentRequest::Summary).await {
                Some(ContactReply::Response(ContentResponse::Summary(summary))) => Some(summary),
                Some(_) | None => None,
            };
            catalogs.content_routes().end_download(cluster, summary);
            drop(running);
        });
        env.within(DOWNLOAD_WAIT, ended).await;
    }
    catalogs.content_routes().summary(cluster, digest)
}

/// Sends a query to a probed cluster. Returns its unverified hits, or `None` if no peer served it.
pub(crate) async fn query_contents<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    known: &ClusterStatus,
    query: String,
) -> Option<Vec<ContentHit>> {
    match send_query(env, catalogs, known, ContentRequest::Search { query }).await? {
        ContactReply::NoText => Some(Vec::new()),
        ContactReply::Response(ContentResponse::Found(hits)) => Some(hits),
        ContactReply::Response(_) => None,
    }
}

/// Like [`query_contents`], for the ranked list.
pub(crate) async fn query_ranked<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    known: &ClusterStatus,
    query: &BestQuery,
) -> Option<Vec<RankedHit>> {
    let request = ContentRequest::Rank { query: query.text.clone() };
    match send_query(env, catalogs, known, request).await? {
        ContactReply::NoText => Some(Vec::new()),
        ContactReply::Response(ContentResponse::Ranked(hits)) => Some(hits),
        ContactReply::Response(_) => None,
    }
}

async fn send_query<E: Env>(
    env: &E,
    catalogs: &Catalogs,
    known: &ClusterStatus,
    request: ContentRequest,
) -> Option<ContactReply> {
    let began = env.now();
    let reply = first_reply(env, known, &request, QUERY_ALLOWANCE);
    let reply = env.within(QUERY_ALLOWANCE + REMOTE_SEARCH_TIMEOUT, reply).await.flatten();
    let now = env.now();
    catalogs.content_routes().waited(
        known.cluster,
        now.since(began).saturating_sub(QUERY_ALLOWANCE),
        now,
    );
    reply.map(|(_, reply)| reply)
}

/// Returns the first definite reply and the index of its contact. The next contact is tried when
/// one fails or is busy, and after each `hedge_delay` of silence.
async fn first_reply<E: Env>(
    env: &E,
    known: &ClusterStatus,
    request: &ContentRequest,
    hedge_delay: Duration,
) -> Option<(usize, ContactReply)> {
    let cluster = known.cluster;
    let mut contacts = known.contacts.clone().into_iter().enumerate();
    let mut in_flight = FuturesUnordered::new();
    loop {
        if let Some((at, contact)) = contacts.next() {
            in_flight.push(async move { (at, ask(env, cluster, contact, request).await) });
        }
        tokio::select! {
            biased; // prefer a reply to another request
            finished = in_flight.next() => {
                if let (at, Some(reply)) = finished? {
                    return Some((at, reply));
                }
            }
            () = env.sleep_until(env.now().after(hedge_delay)) => {}
        }
    }
}

/// Sends a request to one contact. Returns `None` if another contact should be tried.
async fn ask<E: Env>(
    env: &E,
    cluster: ClusterId,
    contact: String,
    request: &ContentRequest,
) -> Option<ContactReply> {
    let request = request.to_overlay(cluster).ok()?;
    let (peer, response) = send_request(env, vec![contact], &request).await?;
    if response == OverlayResponse::NotFound {
        return Some(ContactReply::NoText);
    }
    match ContentResponse::from_overlay(&response) {
        Ok(response) => response.map(ContactReply::Response),
        Err(err) => {
            debug!(%cluster, %peer, %err, "cannot decode a content search response");
            None
        }
    }
}
