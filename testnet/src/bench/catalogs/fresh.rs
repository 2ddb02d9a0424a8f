//! How soon a name that was just published is found through every peer of every cluster.
//!
//! One name after the other, by each cluster in turn; meanwhile each peer is asked again and again for all of them.
//! Never: publishes faster than that.
#![expect(clippy::disallowed_methods, reason = "real processes live in real time")]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::future::try_join_all;
use protocol::limits::SEARCH_HITS_MAX;
use serde::Serialize;
use tokio::sync::watch;

use super::names::Names;
use super::searches::find;
use crate::bench::readers::Latencies;
use crate::bench::search;
use crate::chaos::wait::pause;
use crate::http::Http;

/// Names that are published: as many as one page of hits shows.
const COUNT: usize = SEARCH_HITS_MAX;
/// Time between two of them.
const PACE: Duration = Duration::from_millis(700);
/// Pause between two questions to a peer.
const POLL: Duration = Duration::from_millis(200);
/// How long the last ones are waited for.
const PATIENCE: Duration = Duration::from_secs(60);
/// The tag by which they are found together.
const TAG: &str = "fresh";

/// How soon names were found.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Fresh {
    published: usize,
    /// From its acknowledgement until the last peer found it.
    pub(super) everywhere: Latencies,
    /// The same for each peer by itself.
    pub(super) each: Latencies,
    /// Names that some peer did not find in [`PATIENCE`].
    pub(super) missed: usize,
    /// How long the questions took that were asked meanwhile.
    pub(super) searches: Latencies,
}

/// What one peer was seen to know.
struct Seen {
    at: BTreeMap<String, Instant>,
    took: Vec<Duration>,
}

/// Publishes names, the first of this number, and looks when each is found through each peer.
///
/// # Errors
/// A peer does not answer.
pub(super) async fn watch(
    http: &Http,
    names: &Names,
    clusters: &[Vec<String>],
    first: u64,
) -> anyhow::Result<Fresh> {
    let (end, ended) = watch::channel(None);
    let publish = async {
        let mut published = Vec::new();
        for (number, cluster) in (first..).zip((0..clusters.len()).cycle()).take(COUNT) {
            let begun = Instant::now();
            names.publish(cluster, &[(number, Some(TAG))]).await?;
            published.push((search::entry(number).key, Instant::now()));
            pause(PACE.saturating_sub(begun.elapsed())).await;
        }
        end.send_replace(Some(Instant::now() + PATIENCE));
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
        let found = found.unwrap_or_else(|| vec![PATIENCE]);
        everywhere.push(*found.iter().max().context("no peers")?);
        each.extend(found);
    }
    Ok(Fresh {
        published: published.len(),
        everywhere: Latencies::of(everywhere.into_iter()),
        each: Latencies::of(each.into_iter()),
        missed,
        searches: Latencies::of(seen.into_iter().flat_map(|seen| seen.took)),
    })
}

/// Asks a peer for the names until it knows all of them, or `ended` says that it is too late.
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
