//! Loads a cluster with test objects, and counts or waits for their replicas.
//!
//! The objects of one data set have equal sizes, so byte counts follow from block counts.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt};
use protocol_api::{Cluster, RepairStatus};

pub(crate) use crate::chaos::dataset::{StoredObject, copies, each, sum, urls};
use crate::chaos::wait::{eventually, eventually_within, until};
use crate::http::Http;

pub(crate) const REPLICAS: u8 = 3;

/// Concurrent requests during untimed setup and verification.
const CONCURRENCY: usize = 8;

/// Uploads below this size share syncs and Raft round trips, so they load faster with more concurrency.
const SMALL_BYTES: u64 = 64 << 10;
const SMALL_CONCURRENCY: usize = 64;

/// Stores `count` objects of `size` bytes, with consecutive seeds, through these peers in turn.
pub(crate) async fn fill(
    http: &Http,
    urls: &[String],
    (seed, count): (u32, u32),
    size: u64,
) -> anyhow::Result<Vec<StoredObject>> {
    let concurrency = if size < SMALL_BYTES { SMALL_CONCURRENCY } else { CONCURRENCY };
    crate::chaos::dataset::store(http, urls, seed..seed + count, &[size], concurrency).await
}

/// Verifies every object through these peers in turn, and returns the errors.
pub(super) async fn unreadable(http: &Http, urls: &[String], kept: &[StoredObject]) -> Vec<String> {
    stream::iter(kept.iter().zip(urls.iter().cycle()))
        .map(async |((cid, content), url)| {
            let checked = http.check(url, cid, *content).await;
            checked.err().map(|error| format!("{cid} through {url}: {error}"))
        })
        .buffer_unordered(CONCURRENCY)
        .filter_map(async |error| error)
        .collect()
        .await
}

/// Returns the combined repair status of these peers.
pub(super) async fn status(http: &Http, urls: &[String]) -> anyhow::Result<RepairStatus> {
    let mut together = RepairStatus::default();
    for url in urls {
        together = together.and(&http.resource(url, "repair?own=true").await?);
    }
    Ok(together)
}

/// Fails unless these peers hold at least `wanted` replicas and report none missing.
pub(crate) async fn ensure_replicated(
    http: &Http,
    urls: &[String],
    wanted: u64,
) -> anyhow::Result<()> {
    let held = copies(http, urls).await?;
    ensure!(held >= wanted, "{held} copies instead of {wanted}");
    let status = status(http, urls).await?;
    // Ignore `is_more`, which can stay set for minutes while a replica is on a substitute peer.
    ensure!(status.blocks_missing_copies == 0, "peers report {status:?}");
    Ok(())
}

/// Waits until `objects` single-block objects have exactly the right number of replicas.
pub(crate) async fn settled(
    http: &Http,
    urls: &[String],
    objects: u64,
    timeout: Duration,
) -> anyhow::Result<()> {
    let wanted = u64::from(REPLICAS) * objects;
    eventually_within(timeout, async || {
        ensure_replicated(http, urls, wanted).await?;
        let held = copies(http, urls).await?;
        ensure!(held == wanted, "{held} copies instead of {wanted}");
        Ok(())
    })
    .await
}

/// Waits until the last peer in `urls` holds its share and no surplus replicas remain.
pub(crate) async fn joined(
    http: &Http,
    urls: &[String],
    objects: u64,
    timeout: Duration,
) -> anyhow::Result<()> {
    let newcomer = urls.last().context("no peer is running")?;
    let share = u64::from(REPLICAS) * objects / urls.len() as u64;
    // The total is also correct before rebalancing starts, so first wait for the new peer to fill.
    until(timeout, async || {
        let held = http.metric(newcomer, "shoal_store_blocks").await?;
        ensure!(held * 10 > share * 8, "the peer holds {held}; its share is {share}");
        Ok(())
    })
    .await?;
    settled(http, urls, objects, timeout).await
}

/// Waits until a new cluster of these peers has all its voters. Until then, a commit needs fewer syncs.
pub(super) async fn wait_for_voters(http: &Http, urls: &[String]) -> anyhow::Result<()> {
    let wanted = [7, 5, 3].into_iter().find(|voters| *voters <= urls.len()).unwrap_or(1);
    for url in urls {
        eventually(async || {
            let cluster: Cluster = http.resource(url, "cluster").await?;
            let voters = cluster.peers.iter().filter(|peer| peer.raft == "voter").count();
            ensure!(voters >= wanted, "{url} reports {voters} of {wanted} voters");
            Ok(())
        })
        .await?;
    }
    Ok(())
}
