//! Measures how soon a newly published object is searchable through every peer of every cluster.
//!
//! The clusters take turns to publish one object at a fixed pace, while every peer is polled.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::future::try_join_all;
use protocol_base::limits::SEARCH_HITS_MAX;
use serde::Serialize;
use tokio::sync::watch;

use super::names::Names;
use super::searches::find;
use crate::bench::readers::Latencies;
use crate::bench::search;
use crate::chaos::wait::pause;
use crate::http::Http;

/// Objects to publish: one full page of hits.
const COUNT: usize = SEARCH_HITS_MAX;
/// Interval between publications.
const PACE: Duration = Duration::from_millis(700);
/// Interval between searches on each peer.
const POLL: Duration = Duration::from_millis(200);
/// How long to keep polling after the last publication.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The tag that finds all of these objects.
const TAG: &str = "fresh";

/// Delays until new objects became searchable.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Freshness {
    published: usize,
    /// From the acknowledgement until the last peer found the object.
    pub(super) everywhere: Latencies,
    /// From the acknowledgement until each individual peer found it.
    pub(super) each: Latencies,
    /// Objects that some peer did not find within [`TIMEOUT`].
    pub(super) missed: usize,
    /// Latency of the polling searches.
    pub(super) searches: Latencies,
}

/// When one peer first returned each key, and the latency of each search.
struct Seen {
    at: BTreeMap<String, Instant>,
    took: Vec<Duration>,
}

/// Publishes objects numbered from `first`, and records when each peer finds them.
pub(super) async fn watch(
    http: &Http,
    names: &Names,
    clusters: &[Vec<String>],
    first: u64,
) -> anyhow::Result<Freshness> {
    let (end, ended) = watch::channel(None);
    let publish = async {
        let mut published = Vec::new();
        for (number, cluster) in (first..).zip((0..clusters.len()).cycle()).take(COUNT) {
            let begun = Instant::now();
            names.publish(cluster, &[(number, Some(TAG))]).await?;
            published.push((search::entry(number).key, Instant::now()));
            pause(PACE.saturating_sub(begun.elapsed())).await;
        }
        end.send_replace(Some(Instant::now() + TIMEOUT));
        anyhow::Ok(published)
    };
    let watchers = clusters.iter().flatten().map(|url| look(http, url, ended.clone()));
    let (published, seen) = tokio::try_join!(publish, try_join_all(watchers))?;
    let (mut everywhere, mut each, mut missed) = (Vec::new(), Vec::new(), 0);
    for (key, since) in &published {
        let found =
            seen.iter().map(|seen| Some(seen.at.get(key)?.saturating_duration_since(*since)));
        let found: Option<Vec<Duration>> = found.collect();
        missed += usize::from(found.is_none());
        let found = found.unwrap_or_else(|| vec![TIMEOUT]);
        everywhere.push(*found.iter().max().context("no peers")?);
        each.extend(found);
    }
    Ok(Freshness {
        published: published.len(),
        everywhere: Latencies::of(everywhere.into_iter()),
        each: Latencies::of(each.into_iter()),
        missed,
        searches: Latencies::of(seen.into_iter().flat_map(|seen| seen.took)),
    })
}

/// Polls a peer until it has found every object or the deadline in `ended` passes.
async fn look(
    http: &Http,
    url: &str,
    ended: watch::Receiver<Option<Instant>>,
) -> anyhow::Result<Seen> {
    let mut seen = Seen { at: BTreeMap::new(), took: Vec::new() };
    loop {
        let begun = Instant::now();
        let found = find(http, url, &format!("tag:{TAG}"), COUNT).await?;
        seen.took.push(begun.elapsed());
        let now = Instant::now();
        for hit in found.hits {
            seen.at.entry(hit.key).or_insert(now);
        }
        let is_late = ended.borrow().is_some_and(|end| now > end);
        if seen.at.len() >= COUNT || is_late {
            return Ok(seen);
        }
        pause(POLL).await;
    }
}
