//! Deals a collection out to clusters of one peer, and searches it through the first.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, TryStreamExt};
use reqwest::Method;

use super::score::DEPTH;
use crate::bench::contents::{STALL_TIMEOUT, UPLOAD_CONCURRENCY, wait_until_indexed};
use crate::bench::quiet::until_quiet;
use crate::bench::report::progress;
use crate::chaos::contents::api;
use crate::chaos::wait::{Stopwatch, pause, until};
use crate::harness::Testnet;
use crate::http::Http;

/// The bucket and the numbers that name the documents are unlikely to occur in a question.
const BUCKET: &str = "zqz";
const FIRST_NAME: usize = 730_000_000;

/// The pause before a search is repeated because a cluster did not respond.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct Clusters {
    http: Http,
    url: String,
}

impl Clusters {
    /// Publishes the documents, and waits until the first cluster can find them all.
    pub(super) async fn load(net: &Testnet, documents: &[String]) -> anyhow::Result<Self> {
        let http = Http::new()?;
        let urls: Vec<String> = net.nodes().map(|node| node.http.clone()).collect();
        for (cluster, url) in urls.iter().enumerate() {
            let numbers = (cluster..documents.len()).step_by(urls.len());
            let count = u32::try_from(numbers.len())?;
            progress(&format!("cluster {} of {}: {count} documents", cluster + 1, urls.len()));
            api::index_bucket(&http, Method::PUT, url, BUCKET).await?;
            let store = async |number: usize| {
                let name = format!("{BUCKET}/{}.txt?public=true", FIRST_NAME + number);
                api::put(&http, url, &name, documents[number].clone().into_bytes()).await
            };
            let numbers = stream::iter(numbers.map(anyhow::Ok));
            numbers.try_for_each_concurrent(UPLOAD_CONCURRENCY, store).await?;
            let skipped =
                wait_until_indexed(&http, &urls[cluster..=cluster], BUCKET, count).await?;
            if skipped > 0 {
                progress(&format!("{skipped} documents gave no text"));
            }
        }
        let url = urls[0].clone();
        until(STALL_TIMEOUT, async || {
            let names = api::search(&http, &url, &format!("bucket:{BUCKET}"), &[]).await?.total;
            ensure!(names as usize == documents.len(), "the first cluster has only {names} names");
            Ok(())
        })
        .await?;
        until_quiet(net, STALL_TIMEOUT).await?;
        Ok(Self { http, url })
    }

    /// Returns the positions of the best documents, once every cluster has responded.
    pub(super) async fn search(&self, query: &str) -> anyhow::Result<Vec<usize>> {
        let limit = DEPTH.to_string();
        let options = [("limit", limit.as_str()), ("contents", "true"), ("mode", "best")];
        let watch = Stopwatch::start();
        loop {
            let found = api::search(&self.http, &self.url, query, &options).await?;
            if found.contents.is_none_or(|coverage| coverage.unasked_clusters == 0) {
                let positions = found.hits.iter().map(|hit| position(&hit.key));
                return positions.collect::<Option<_>>().context("a hit is not in the collection");
            }
            // A cluster limits the time that it spends on non-friends.
            ensure!(watch.elapsed() < STALL_TIMEOUT, "a cluster does not respond to {query:?}");
            progress("a cluster was busy or slow; repeating the search");
            pause(RETRY_PAUSE).await;
        }
    }
}

fn position(key: &str) -> Option<usize> {
    key.strip_suffix(".txt")?.parse::<usize>().ok()?.checked_sub(FIRST_NAME)
}
