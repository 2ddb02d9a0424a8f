//! Searches a remote cluster whose catalog exceeds the local quota.
//!
//! That cluster is a stranger, so it receives a query only on request. Its hits can be downloaded. If
//! it stops responding, the search result says so.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::{SearchPage, SearchState};
use reqwest::Method;

use super::catalogs::{self, known_cluster, put};
use super::contents::api;
use super::context::Ctx;
use super::outcome::call;
use super::wait::{Stopwatch, eventually};
use crate::content::Content;
use crate::harness::UpOptions;

/// Most catalog entries to replicate from a remote cluster.
const QUOTA: u32 = 5;

/// Objects to publish.
const OBJECTS: u32 = 40;

/// Hits per page.
const PAGE: usize = 9;

const ASK: (&str, &str) = ("ask_strangers", "true");

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = vec!["--catalog-quota".to_owned(), QUOTA.to_string()];
    let nodes = vec![2, 1];
    let options = UpOptions { clusters: 2, nodes, flags, replicas: 1, ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    let (a0, b0) = (cluster.url("a0")?, cluster.url("b0")?);
    let small = |seed: u32| Content { seed, size: 100 };
    put(ctx, &b0, "ours/buoy here", small(1), "").await?;
    put(ctx, &a0, "closed/buoy secret", small(2), "").await?;
    for number in 0..OBJECTS {
        put(ctx, &a0, &format!("open/buoy {number:03}"), small(100 + number), "?public=true")
            .await?;
    }
    let content = Content { seed: 3, size: 3 << 20 };
    let root = put(ctx, &a0, "open/Lighthouse Kullen.tif", content, "?public=true").await?;

    eventually(async || {
        let found = search(ctx, &b0, "lighthuose").await?;
        ensure!(found.total == 1 && found.hits[0].cid == root.to_string(), "{found:?}");
        ensure!(state(&found, "a")? == SearchState::Asked, "{found:?}");
        Ok(())
    })
    .await
    .context("searching the remote cluster")?;
    for mode in ["plain", "best"] {
        let found = search_with(ctx, &b0, &[("q", "Kullen"), ("mode", mode)]).await?;
        let is_skipped = found.total == 0 && state(&found, "a")? == SearchState::TooLarge;
        ensure!(is_skipped, "a stranger received the query: {found:?}");
    }
    catalogs::counts(ctx, &b0, "Kullen cluster:a", 1).await?;
    // The catalog head may arrive after the summary.
    eventually(async || {
        let known = known_cluster(ctx, &b0, "a").await?;
        ensure!(known.held == 0, "the catalog was copied: {known:?}");
        ensure!(known.entries == u64::from(OBJECTS) + 1, "{known:?}");
        Ok(())
    })
    .await?;
    ctx.http.check(&b0, &root.to_string(), content).await.context("downloading the search hit")?;

    // Results merge both clusters and exclude private objects.
    eventually(async || {
        let found = search(ctx, &b0, "buoy").await?;
        ensure!(found.total == u64::from(OBJECTS) + 1, "{} buoys", found.total);
        ensure!(found.hits.iter().any(|hit| hit.cluster == "b"), "{found:?}");
        Ok(())
    })
    .await?;
    let secret = search(ctx, &b0, "buoy secret").await?;
    ensure!(secret.total == 0 && state(&secret, "a")? == SearchState::PassedOver, "{secret:?}");
    eventually(async || {
        let found =
            api::search(&ctx.http, &b0, "Kullen & lighthouses", &[("mode", "best"), ASK]).await?;
        ensure!(found.total == 1 && found.hits[0].cid == root.to_string(), "{found:?}");
        Ok(())
    })
    .await?;

    // With the remote cluster paused, a search in progress still pages consistently. A new search
    // times out after a second and returns the local hits.
    let mut keys = page(ctx, &b0, 0).await?;
    for name in ["a0", "a1"] {
        cluster.net().pause(name)?;
    }
    for after in (PAGE..=OBJECTS as usize).step_by(PAGE) {
        keys.extend(page(ctx, &b0, after).await?);
    }
    let distinct: BTreeSet<&String> = keys.iter().collect();
    ensure!(keys.len() == distinct.len(), "duplicate hits across pages: {keys:?}");
    ensure!(keys.len() == OBJECTS as usize + 1, "pages show {} buoys", keys.len());
    // The local hits arrive while the other cluster is still paused.
    let mut took = Duration::ZERO;
    eventually(async || {
        let watch = Stopwatch::start();
        let found = search(ctx, &b0, "buoy").await?;
        took = watch.elapsed();
        ensure!(found.total == 1 && state(&found, "a")? == SearchState::Unanswered, "{found:?}");
        Ok(())
    })
    .await?;
    // The next search does not wait for that cluster again.
    let watch = Stopwatch::start();
    let found = search(ctx, &b0, "buoy").await?;
    ensure!(found.total == 1 && state(&found, "a")? == SearchState::Unanswered, "{found:?}");
    let [first, next] = [took, watch.elapsed()].map(|took| took.as_secs_f64());
    ctx.note(format!(
        "with the other cluster unresponsive, a search took {first:.1} s, and the next one {next:.3} s"
    ));
    for name in ["a0", "a1"] {
        cluster.net().resume(name)?;
    }
    eventually(async || {
        let found = search(ctx, &b0, "buoy").await?;
        ensure!(found.total == u64::from(OBJECTS) + 1, "{} buoys", found.total);
        Ok(())
    })
    .await
}

/// Searches strangers too.
async fn search(ctx: &Ctx, url: &str, query: &str) -> anyhow::Result<SearchPage> {
    search_with(ctx, url, &[("q", query), ASK]).await
}

async fn search_with(ctx: &Ctx, url: &str, query: &[(&str, &str)]) -> anyhow::Result<SearchPage> {
    let request = ctx.http.request(Method::GET, &format!("{url}/api/v1/search"));
    call(request.query(query)).await.done()?.document()
}

/// Returns the keys on one page of results.
async fn page(ctx: &Ctx, url: &str, after: usize) -> anyhow::Result<Vec<String>> {
    let (after, limit) = (after.to_string(), PAGE.to_string());
    let query = [("q", "buoy"), ("after", &after), ("limit", &limit), ASK];
    let found = search_with(ctx, url, &query).await?;
    Ok(found.hits.into_iter().map(|hit| hit.key).collect())
}

fn state(found: &SearchPage, name: &str) -> anyhow::Result<SearchState> {
    let part = found.clusters.iter().find(|part| part.name == name);
    Ok(part.context("the cluster is missing from the search response")?.state)
}
