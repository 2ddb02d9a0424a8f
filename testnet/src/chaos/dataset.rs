//! Stores and reads many objects, and adds up the metrics of the peers that hold them.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};

use super::context::{Ctx, TestCluster};
use super::wait::eventually_within;
use crate::content::Content;
use crate::harness::Testnet;
use crate::http::Http;

/// The metric for the number of blocks that a peer holds.
pub(crate) const HELD_BLOCKS: &str = "shoal_store_blocks";

const READ_CONCURRENCY: usize = 8;

/// A root CID and its content.
pub(crate) type StoredObject = (String, Content);

/// Returns the value of a metric on each peer, in order.
pub(crate) async fn each(
    http: &Http,
    urls: &[impl AsRef<str>],
    metric: &str,
) -> anyhow::Result<Vec<u64>> {
    let mut found = Vec::new();
    for url in urls {
        found.push(http.metric(url.as_ref(), metric).await?);
    }
    Ok(found)
}

/// Returns the sum of a metric over these peers.
pub(crate) async fn sum(
    http: &Http,
    urls: &[impl AsRef<str>],
    metric: &str,
) -> anyhow::Result<u64> {
    Ok(each(http, urls, metric).await?.iter().sum())
}

/// Returns the total number of replicas on these peers.
pub(crate) async fn copies(http: &Http, urls: &[String]) -> anyhow::Result<u64> {
    sum(http, urls, HELD_BLOCKS).await
}

/// Returns the URLs of all running nodes.
pub(crate) fn urls(net: &Testnet) -> Vec<String> {
    net.nodes().filter(|node| net.is_running(node)).map(|node| node.http.clone()).collect()
}

/// Waits until the sum of a metric over the peers is in a range.
pub(crate) async fn wait_for_sum(
    http: &Http,
    urls: &[impl AsRef<str>],
    metric: &str,
    wanted: impl RangeBounds<u64> + Debug,
    timeout: Duration,
) -> anyhow::Result<()> {
    eventually_within(timeout, async || {
        let found = each(http, urls, metric).await?;
        ensure!(
            wanted.contains(&found.iter().sum::<u64>()),
            "{metric} is {found:?}, not {wanted:?} in all"
        );
        Ok(())
    })
    .await
}

/// Uploads one object per seed. The uploads cycle through the peers and the sizes.
pub(crate) async fn store(
    http: &Http,
    urls: &[String],
    seeds: std::ops::Range<u32>,
    sizes: &[u64],
    concurrency: usize,
) -> anyhow::Result<Vec<StoredObject>> {
    stream::iter(seeds.zip(urls.iter().cycle()).zip(sizes.iter().cycle()))
        .map(async |((seed, url), size)| {
            let content = Content { seed, size: *size };
            let stored = http.upload(url, content).await;
            anyhow::Ok((stored.with_context(|| format!("object {seed}"))?.cid, content))
        })
        .buffer_unordered(concurrency)
        .try_collect()
        .await
}

/// Downloads every object through every peer, and compares its bytes.
pub(crate) async fn read(
    http: &Http,
    urls: &[impl AsRef<str>],
    objects: &[StoredObject],
) -> anyhow::Result<()> {
    for url in urls.iter().map(AsRef::as_ref) {
        let check = async |(cid, content): &StoredObject| {
            http.check(url, cid, *content).await.with_context(|| format!("{cid} through {url}"))
        };
        stream::iter(objects)
            .map(check)
            .buffer_unordered(READ_CONCURRENCY)
            .try_collect::<()>()
            .await?;
    }
    Ok(())
}

/// Like [`read`], through every running peer.
pub(super) async fn read_everywhere(
    ctx: &Ctx,
    cluster: &TestCluster,
    objects: &[StoredObject],
) -> anyhow::Result<()> {
    read(&ctx.http, &cluster.running_urls(), objects).await
}
