//! Times queries over HTTP, one at a time, through the first peer.

use std::time::Duration;

use anyhow::ensure;

use super::Testbed;
use super::figures::ContentFigures;
use super::workload::{self, Mode, PAGE_HITS};
use crate::chaos::contents::api;
use crate::chaos::wait::Stopwatch;

const P99_MS_MAX: f64 = 100.0;

/// Untimed queries that precede those of each kind.
pub(super) const WARM_UP_QUERIES: u32 = 5;

/// Name queries are so fast that their 99th percentile needs this many times the samples.
const NAME_QUERIES_FACTOR: u32 = 10;

/// The outcome of one content query.
#[derive(Clone, Copy, Debug)]
pub(super) struct QuerySample {
    pub(super) latency: Duration,
    pub(super) matches: u32,
}

pub(super) fn latencies(samples: &[QuerySample]) -> Vec<Duration> {
    samples.iter().map(|sample| sample.latency).collect()
}

pub(super) async fn names(
    testbed: &Testbed<'_>,
    label: &str,
    options: &[(&str, &str)],
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let mut times = Vec::new();
    for number in 0..WARM_UP_QUERIES + NAME_QUERIES_FACTOR * testbed.args.queries {
        let query = workload::name_word(number % testbed.args.documents);
        let watch = Stopwatch::start();
        let found = api::search(&testbed.http, testbed.url(0), &query, options).await?;
        times.push(watch.elapsed());
        ensure!(found.total > 0, "no name matches {query}");
    }
    figures.latencies(label, &times[WARM_UP_QUERIES as usize..], None);
    Ok(())
}

pub(super) async fn contents(
    testbed: &Testbed<'_>,
    mode: Mode,
    figures: &mut ContentFigures,
) -> anyhow::Result<Vec<QuerySample>> {
    let limit = PAGE_HITS.to_string();
    let mut options = vec![("limit", limit.as_str())];
    options.extend((mode == Mode::Best).then_some(("mode", "best")));
    let label = mode.label();
    let mut all = Vec::new();
    for kind in mode.kinds() {
        let mut samples = Vec::new();
        for number in 0..WARM_UP_QUERIES + testbed.args.queries {
            let query = kind.query(mode, number, testbed.args.distinct_texts()).shoal;
            let watch = Stopwatch::start();
            let found = api::search(&testbed.http, testbed.url(0), &query, &options).await?;
            samples.push(QuerySample { latency: watch.elapsed(), matches: found.total });
            let snippets = found.hits.iter().filter(|hit| hit.snippet.is_some()).count();
            let wanted = found.total.min(PAGE_HITS) as usize;
            // The ranked list also has names that resemble a word, which need no snippet.
            let is_complete = snippets == wanted || (mode == Mode::Best && snippets > 0);
            ensure!(is_complete, "{query} has {snippets} snippets instead of {wanted}");
        }
        let timed = &samples[WARM_UP_QUERIES as usize..];
        figures.latencies(&format!("{label}Shoal, {}", kind.name()), &latencies(timed), None);
        all.extend_from_slice(timed);
    }
    let target = (mode == Mode::Plain).then_some(P99_MS_MAX);
    figures.latencies(&format!("{label}Shoal, all queries"), &latencies(&all), target);
    Ok(all)
}
