//! The time from the start of an upload until every peer finds the document by its text.

use std::time::Duration;

use anyhow::ensure;
use protocol_samples::corpus;
use protocol_samples::documents::DocumentFormat;
use reqwest::Method;

use super::Testbed;
use super::figures::ContentFigures;
use crate::bench::report::median;
use crate::chaos::contents::api;
use crate::chaos::wait::{Stopwatch, eventually_within};

const SECONDS_MAX: f64 = 5.0;

/// A document that waits for a whole backfill misses the target, but should not end the run.
const TIMEOUT: Duration = Duration::from_secs(3_600);

/// Times one document of each format. `phase` is a word that also names their bucket.
pub(super) async fn measure(
    testbed: &Testbed<'_>,
    phase: &str,
    figures: &mut ContentFigures,
) -> anyhow::Result<()> {
    let http = &testbed.http;
    api::index_bucket(http, Method::PUT, testbed.url(0), phase).await?;
    let mut seconds = Vec::new();
    for (number, format) in (0_u32..).zip(DocumentFormat::ALL) {
        let word = format!("fresh{phase}{}", corpus::word(number));
        let query = format!("\"{word}\"");
        let name = format!("{phase}/{number}.{}", format.extension());
        let watch = Stopwatch::start();
        api::put(http, testbed.url(number), &name, format.file(&word)).await?;
        for url in &testbed.urls {
            eventually_within(TIMEOUT, async || {
                let is_found = api::search(http, url, &query, &[]).await?.total == 1;
                ensure!(
                    is_found || api::indexing(http, url, phase).await?.skipped > 0,
                    "{url} does not find {name}"
                );
                Ok(())
            })
            .await?;
        }
        seconds.push(watch.elapsed().as_secs_f64());
        let status = api::indexing(http, testbed.url(0), phase).await?;
        ensure!(status.skipped == 0, "{name} was skipped");
    }
    let slowest = seconds.iter().copied().fold(0.0, f64::max);
    figures.record(&format!("new document, {phase}: median, s"), median(seconds));
    figures.check(&format!("new document, {phase}: slowest, s"), slowest, SECONDS_MAX);
    Ok(())
}
