//! Measures search latency and recall from a client. A failed search fails the run.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use protocol_api::SearchPage;
use protocol_base::Prng;
use reqwest::Method;
use serde::Serialize;

use crate::bench::readers::Latencies;
use crate::bench::search::{self, KINDS};
use crate::http::Http;

/// Untimed queries per peer.
const WARM_UP: usize = 3 * KINDS.len();

/// Search latencies.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct SearchLatencies {
    pub(super) all: Latencies,
    /// The kind of query with the highest p99.
    pub(super) slowest_kind: &'static str,
    pub(super) slowest: Latencies,
}

/// Searches through one peer.
pub(super) async fn find(
    http: &Http,
    url: &str,
    query: &str,
    limit: usize,
) -> anyhow::Result<SearchPage> {
    let request = http.request(Method::GET, &format!("{url}/api/v1/search"));
    let request =
        request.query(&[("q", query), ("ask_strangers", "true")]).query(&[("limit", limit)]);
    let response = request.send().await?;
    let (status, text) = (response.status(), response.text().await?);
    ensure!(status.is_success(), "{query:?} at {url}: {status} {text}");
    Ok(serde_json::from_str(&text)?)
}

/// Sends queries of all kinds to random peers, one at a time, for `time`. The queries refer to
/// objects numbered below `names`.
pub(super) async fn measure_for(
    http: &Http,
    urls: &[String],
    names: u64,
    time: Duration,
) -> anyhow::Result<SearchLatencies> {
    let mut prng = Prng::new(time.as_secs());
    for url in urls {
        for number in 0..WARM_UP {
            let asked = search::generate_query(number % KINDS.len(), names, &mut prng);
            find(http, url, &asked.ours, 20).await?;
        }
    }
    let (begun, mut took) = (Instant::now(), vec![Vec::new(); KINDS.len()]);
    let mut number = 0;
    while begun.elapsed() < time {
        let kind = number % KINDS.len();
        let asked = search::generate_query(kind, names, &mut prng);
        let url = prng.index(urls.len()).and_then(|at| urls.get(at)).context("no peers")?;
        let at = Instant::now();
        find(http, url, &asked.ours, 20).await?;
        took[kind].push(at.elapsed());
        number += 1;
    }
    let of_kinds = took.iter().map(|took| Latencies::of(took.iter().copied()));
    let slowest = KINDS.into_iter().zip(of_kinds);
    let slowest = slowest.max_by(|(_, a), (_, b)| a.p99_ms.total_cmp(&b.p99_ms));
    let (slowest_kind, slowest) = slowest.context("no query kinds")?;
    let all = Latencies::of(took.into_iter().flatten());
    Ok(SearchLatencies { all, slowest_kind, slowest })
}

/// Returns how many of these objects a peer finds with an exact phrase query.
pub(super) async fn recall(http: &Http, url: &str, numbers: &[u64]) -> anyhow::Result<u64> {
    let mut found = 0;
    for number in numbers {
        let key = search::entry(*number).key;
        // The phrase is the key's last word and its unique number.
        let mut words = key.rsplitn(3, ' ');
        let (last, before) = (words.next(), words.next());
        let (last, before) = last.zip(before).context("the key has no words")?;
        let before = before.rsplit('/').next().unwrap_or(before);
        let result = find(http, url, &format!("\"{before} {last}\""), 5).await?;
        found += u64::from(result.hits.iter().any(|hit| hit.key == key));
    }
    Ok(found)
}
