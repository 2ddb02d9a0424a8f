//! Benchmarks federated search over five clusters: latency, freshness, recall, partitions and idle
//! traffic.
//!
//! Each cluster has three peers on virtual links. One client shares the machine with all peers. The
//! report shows the targets, but missing one does not fail the run.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

mod freshness;
mod idle;
mod names;
mod partition;
mod report;
mod searches;

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use futures::future::try_join_all;
use protocol_base::Prng;
use serde::Serialize;

use self::freshness::Freshness;
use self::idle::IdleTraffic;
use self::names::{Name, Names};
use self::partition::Partition;
use self::searches::SearchLatencies;
use super::readers::print_messages;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{eventually_within, pause};
use crate::harness::{Testnet, UpOptions, cables};
use crate::http::Http;

/// Default number of objects, over all clusters.
pub(super) const NAMES_DEFAULT: u64 = 100_000;

const CLUSTERS: usize = 5;
/// Peers per cluster.
const PEERS: usize = 3;
/// Block cache size. This benchmark reads no blocks.
const CACHE: &str = "1MiB";

/// Target time for a published object to reach every peer.
const PROPAGATION_TARGET: Duration = Duration::from_secs(10);
/// Exact-name queries per peer.
const RECALLED: usize = 100;
/// Duration of each search measurement.
const MEASURE_TIME: Duration = Duration::from_secs(20);
/// Time limit for all catalogs to replicate.
const TIMEOUT: Duration = Duration::from_secs(900);
/// A count ranks every name, so frequent counts would slow the exchange that they measure.
const COUNT_INTERVAL: Duration = Duration::from_millis(200);
/// One in this many objects is published after the clusters connect. The rest are published before,
/// because every peer processes each live change and all share one machine.
const LIVE_ONE_IN: u64 = 100;
const FEDERATE: &str = "--federate";

#[derive(Clone, Debug, Serialize)]
pub(super) struct Catalogs {
    names: u64,
    /// Time to publish the initial objects, before the clusters connected.
    published_alone_s: f64,
    /// Time from the restart that connected the clusters until every peer had those objects.
    met_after_s: f64,
    /// Time to publish the remaining objects.
    published_live_s: f64,
    /// The lowest object count of any peer, [`PROPAGATION_TARGET`] after the last publication.
    known_after_10_s: u64,
    /// Time from the last publication until every peer had all objects.
    complete_after_s: f64,
    /// Exact-name queries over all peers, and how many found their object.
    recall_asked: u64,
    recall_found: u64,
    /// Searches within 30 s of the last publication, while peers still merge their indexes.
    searches_early: SearchLatencies,
    /// Searches after the idle period.
    searches: SearchLatencies,
    rest: IdleTraffic,
    fresh: Freshness,
    cut: Partition,
}

/// Runs the benchmark with `names` public objects in total. Requires virtual links.
pub(super) async fn run(scratch: &Scratch, names: u64) -> anyhow::Result<Catalogs> {
    ensure!(cables::has_entered(), "partitioning a cluster requires a network namespace");
    let flags = ["--cache", CACHE, FEDERATE, "false"].map(str::to_owned).to_vec();
    let options = UpOptions { clusters: CLUSTERS, flags, cables: true, ..UpOptions::peers(PEERS) };
    scratch.with_network(&options, async |net| measure(net, names / CLUSTERS as u64).await).await
}

async fn measure(net: &mut Testnet, each: u64) -> anyhow::Result<Catalogs> {
    let http = Http::new()?;
    let urls = |cluster: &crate::harness::ClusterState| {
        cluster.nodes.iter().map(|node| node.http.clone()).collect::<Vec<_>>()
    };
    let clusters: Vec<Vec<String>> = net.state().clusters.iter().map(urls).collect();
    let all: Vec<String> = clusters.iter().flatten().cloned().collect();
    let total = each * CLUSTERS as u64;

    let names = Names::new(&http, clusters.clone()).await?;
    let begun = Instant::now();
    let alone = each - each / LIVE_ONE_IN;
    fill(&names, each, 0..alone).await?;
    let published_alone_s = begun.elapsed().as_secs_f64();
    print_progress(format!(
        "{} names were published in {published_alone_s:.0} s",
        alone * CLUSTERS as u64
    ));
    let nodes: Vec<String> = net.nodes().map(|node| node.name.clone()).collect();
    for node in &nodes {
        net.set_flag(node, FEDERATE, "true")?;
    }
    let met = Instant::now();
    net.restart_all(&nodes.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    until_known(&http, &all, alone * CLUSTERS as u64).await?;
    let met_after_s = met.elapsed().as_secs_f64();
    print_progress(format!(
        "they reached every peer {met_after_s:.0} s after the clusters connected"
    ));

    let begun = Instant::now();
    fill(&names, each, alone..each).await?;
    let published_live_s = begun.elapsed().as_secs_f64();
    let published = Instant::now();
    print_progress(format!("the rest of {total} names was published in {published_live_s:.0} s"));
    let fewest = async {
        pause(PROPAGATION_TARGET).await;
        let known = try_join_all(all.iter().map(|url| count(&http, url))).await?;
        known.into_iter().min().context("no peers")
    };
    let complete = async {
        until_known(&http, &all, total).await?;
        Ok(published.elapsed().as_secs_f64())
    };
    let (known_after_10_s, complete_after_s) = tokio::try_join!(fewest, complete)?;
    print_progress(format!(
        "all names reached every peer {complete_after_s:.1} s after the last was published"
    ));

    let searches_early = searches::measure_for(&http, &all, total, MEASURE_TIME).await?;
    let mut prng = Prng::new(total);
    let mut recall_found = 0;
    for url in &all {
        let asked: Vec<u64> = (0..RECALLED).map(|_| prng.below(total)).collect();
        recall_found += searches::recall(&http, url, &asked).await?;
    }
    let p99_ms = searches_early.all.p99_ms;
    print_progress(format!("searches took {p99_ms:.1} ms at p99; measuring idle traffic"));
    let rest = idle::listen(net).await?;
    let searches = searches::measure_for(&http, &all, total, MEASURE_TIME).await?;
    let fresh = freshness::watch(&http, &names, &clusters, total).await?;
    print_progress(format!(
        "new names took {:.0} ms at p99; partitioning one cluster",
        fresh.everywhere.p99_ms
    ));
    // `2 * total` is above the numbers that the freshness phase used.
    let own = total - each..total;
    let cut = partition::cut(net, &http, &names, &clusters, (own, 2 * total, total)).await?;
    Ok(Catalogs {
        names: total,
        published_alone_s,
        met_after_s,
        published_live_s,
        known_after_10_s,
        complete_after_s,
        recall_asked: (RECALLED * all.len()) as u64,
        recall_found,
        searches_early,
        searches,
        rest,
        fresh,
        cut,
    })
}

/// Has all clusters concurrently publish the range `part` of their `each` objects.
async fn fill(names: &Names, each: u64, part: std::ops::Range<u64>) -> anyhow::Result<()> {
    let fill = async |cluster: usize| {
        let first = cluster as u64 * each;
        let part: Vec<Name> = part.clone().map(|number| (first + number, None)).collect();
        names.publish(cluster, &part).await
    };
    try_join_all((0..CLUSTERS).map(fill)).await.context("publishing").map(drop)
}

/// Waits until all of these peers find `total` objects.
async fn until_known(http: &Http, urls: &[String], total: u64) -> anyhow::Result<()> {
    eventually_within(TIMEOUT, async || {
        for url in urls {
            let known = count(http, url).await?;
            if known != total {
                pause(COUNT_INTERVAL).await;
                bail!("{url} has {known} of {total} names");
            }
        }
        Ok(())
    })
    .await
}

/// Returns how many public objects a peer finds, excluding its own cluster's private source object.
async fn count(http: &Http, url: &str) -> anyhow::Result<u64> {
    Ok(searches::find(http, url, "", 1).await?.total.saturating_sub(1))
}

/// Prints progress to standard error, because a run takes minutes.
fn print_progress(what: String) {
    print_messages([what].iter());
}

impl Catalogs {
    pub(super) fn tables(&self) -> Vec<Table> {
        report::tables(self)
    }
}
