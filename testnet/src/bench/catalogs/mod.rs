//! Catalogs: what five clusters know of each other's public names, how soon, and what that costs them.
//!
//! Each has three peers, with cables that can be pulled. Figures are of one client beside peers that share the machine with it.
//! Never: judges; the bounds that are wanted stand beside what was measured.
#![expect(clippy::disallowed_methods, reason = "real processes live in real time")]

mod cut;
mod fresh;
mod names;
mod report;
mod rest;
mod searches;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol::Prng;
use serde::Serialize;

use self::cut::Cut;
use self::fresh::Fresh;
use self::names::{Name, Names};
use self::rest::Rest;
use self::searches::Answered;
use super::readers::tell;
use super::report::Table;
use super::scratch::Scratch;
use crate::chaos::wait::{pause, until};
use crate::harness::{Testnet, UpOptions, cables};
use crate::http::Http;

/// Names of all clusters together unless told otherwise.
pub(super) const NAMES_DEFAULT: u64 = 100_000;

/// Clusters, and the peers of each.
const CLUSTERS: usize = 5;
/// See [`CLUSTERS`].
const PEERS: usize = 3;
/// Memory of each peer for blocks that were read: nobody reads any.
const CACHE: &str = "1MiB";

/// Names older than this should be known everywhere.
const OLD: Duration = Duration::from_secs(10);
/// Names that each peer is asked for just so.
const RECALLED: usize = 100;
/// How long searches are measured.
const SPELL: Duration = Duration::from_secs(20);
/// How long everybody may take to know everything.
const PATIENCE: Duration = Duration::from_secs(900);
/// Which of so many names are published while the clusters know each other. Most have been there before they meet: every peer
/// of every cluster looks at each change, and all of them share one machine here.
const LIVE_ONE_IN: u64 = 100;
/// By which a peer takes part among other clusters.
const FEDERATE: &str = "--federate";

/// What was measured.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Catalogs {
    names: u64,
    /// Until all but one in [`LIVE_ONE_IN`] were published, before the clusters knew of each other.
    published_alone_s: f64,
    /// From the restart by which the clusters met until every peer knew those.
    met_after_s: f64,
    /// Until the others were published.
    published_live_s: f64,
    /// Names that the peer knew that knew fewest, [`OLD`] after the last one.
    known_after_10_s: u64,
    /// From the last one until every peer knew all.
    complete_after_s: f64,
    /// Names that were asked for just so through every peer then, and those found.
    recall_asked: u64,
    recall_found: u64,
    /// Within half a minute after the last names came, while every peer tidies its indexes.
    searches_early: Answered,
    /// After all have rested.
    searches: Answered,
    rest: Rest,
    fresh: Fresh,
    cut: Cut,
}

/// Measures five clusters that have so many public names together.
///
/// # Errors
/// A daemon failed, or cables cannot be laid here.
pub(super) async fn run(scratch: &Scratch, names: u64) -> anyhow::Result<Catalogs> {
    ensure!(cables::has_entered(), "partitioning a cluster requires a network namespace");
    let flags = ["--cache", CACHE, FEDERATE, "false"].map(str::to_owned).to_vec();
    let options = UpOptions {
        clusters: CLUSTERS,
        nodes: vec![PEERS],
        flags,
        cables: true,
        ..UpOptions::default()
    };
    let mut net = Testnet::up(&scratch.path().join("net"), &options).await?;
    let measured = measure(&mut net, names / CLUSTERS as u64).await;
    // Daemons do not outlive the benchmark, whatever happened.
    net.down()?;
    measured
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
    say(format!("{} names were published in {published_alone_s:.0} s", alone * CLUSTERS as u64));
    let nodes = net.state().clusters.iter().flat_map(|cluster| &cluster.nodes);
    let nodes: Vec<String> = nodes.map(|node| node.name.clone()).collect();
    for node in &nodes {
        net.set_flag(node, FEDERATE, "true")?;
    }
    let met = Instant::now();
    net.restart_all(&nodes.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    until_known(&http, &all, alone * CLUSTERS as u64).await?;
    let met_after_s = met.elapsed().as_secs_f64();
    say(format!("they reached every peer {met_after_s:.0} s after the clusters connected"));

    let begun = Instant::now();
    fill(&names, each, alone..each).await?;
    let published_live_s = begun.elapsed().as_secs_f64();
    let published = Instant::now();
    say(format!("the rest of {total} names was published in {published_live_s:.0} s"));
    pause(OLD).await;
    let known = try_join_all(all.iter().map(|url| count(&http, url))).await?;
    let known_after_10_s = known.into_iter().min().context("no peers")?;
    until_known(&http, &all, total).await?;
    let complete_after_s = published.elapsed().as_secs_f64();
    say(format!(
        "all names reached every peer {complete_after_s:.1} s after the last was published"
    ));

    let searches_early = searches::spell(&http, &all, total, SPELL).await?;
    let mut prng = Prng::new(total);
    let mut recall_found = 0;
    for url in &all {
        let asked: Vec<u64> = (0..RECALLED).map(|_| prng.below(total)).collect();
        recall_found += searches::recall(&http, url, &asked).await?;
    }
    let p99_ms = searches_early.all.p99_ms;
    say(format!("searches took {p99_ms:.1} ms at p99; measuring idle traffic"));
    let rest = rest::listen(net).await?;
    let searches = searches::spell(&http, &all, total, SPELL).await?;
    let fresh = fresh::watch(&http, &names, &clusters, total).await?;
    say(format!(
        "new names took {:.0} ms at p99; partitioning one cluster",
        fresh.everywhere.p99_ms
    ));
    // Above those that were published just now.
    let own = total - each..total;
    let cut = cut::cut(net, &http, &names, &clusters, (own, 2 * total, total)).await?;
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

/// Has every cluster publish a part of the `each` names that are its own, all at the same time.
async fn fill(names: &Names, each: u64, part: std::ops::Range<u64>) -> anyhow::Result<()> {
    let fill = async |cluster: usize| {
        let first = cluster as u64 * each;
        let part: Vec<Name> = part.clone().map(|number| (first + number, None)).collect();
        names.publish(cluster, &part).await
    };
    try_join_all((0..CLUSTERS).map(fill)).await.context("publishing").map(drop)
}

/// Waits until all of these peers find so many names.
async fn until_known(http: &Http, urls: &[String], total: u64) -> anyhow::Result<()> {
    until(PATIENCE, async || {
        let known = try_join_all(urls.iter().map(|url| count(http, url))).await?;
        ensure!(known.iter().all(|known| *known == total), "peers have {known:?} of {total} names");
        Ok(())
    })
    .await
    .map(drop)
}

/// Returns how many public names a peer finds: all but that of the content, which is its own cluster's alone.
async fn count(http: &Http, url: &str) -> anyhow::Result<u64> {
    Ok(searches::find(http, url, "", 1).await?.total.saturating_sub(1))
}

/// Tells on the error stream how far it is: all of it takes minutes.
fn say(what: String) {
    tell([what].iter());
}

impl Catalogs {
    /// Returns the results as tables.
    pub(super) fn tables(&self) -> Vec<Table> {
        report::tables(self)
    }
}
