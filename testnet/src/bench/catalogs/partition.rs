//! Partitions one cluster, changes its catalog, and measures how the others catch up afterwards.
//!
//! The partitioned peers still reach each other, and clients reach all peers. No other catalog
//! changes, so all later sync traffic is due to the partition.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_api::{Clusters, KnownCluster, SearchPage, SearchState};
use serde::Serialize;

use super::names::{Name, Names, entry_bytes};
use super::searches::{SearchLatencies, find, measure_for};
use crate::chaos::wait::until;
use crate::harness::Testnet;
use crate::http::Http;

/// How long to measure searches on each side of the partition.
const MEASURE_TIME: Duration = Duration::from_secs(15);
/// Time limit for detecting the partition, and for catching up.
const TIMEOUT: Duration = Duration::from_secs(240);
/// The tag on objects that change during the partition.
const TAG: &str = "late";

/// The results of the partition phase.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Partition {
    /// Searches through the majority side. The next field covers the partitioned cluster.
    pub(super) searches: SearchLatencies,
    pub(super) searches_inside: SearchLatencies,
    /// Peers, out of `peers`, that reported the other side's catalog as at least as old as the
    /// partition.
    pub(super) marked: usize,
    pub(super) peers: usize,
    /// Time until all other peers reported the cluster as unreachable.
    pub(super) unreachable_after_s: f64,
    /// Entries published, unpublished and retagged during the partition.
    pub(super) added: u64,
    pub(super) withdrawn: u64,
    pub(super) changed: u64,
    /// Size of the entries that the other clusters were missing.
    pub(super) lacking_bytes: u64,
    /// Response bytes pulled per peer (maximum and mean), and mean request bytes.
    pub(super) pulled_bytes_max: u64,
    pub(super) pulled_bytes: u64,
    pub(super) asked_bytes: u64,
    /// Time from the end of the partition until the last peer had caught up.
    pub(super) caught_up_after_s: f64,
}

/// Partitions the last cluster, which published the numbers in `own`. Numbers from `unused` on are
/// free, and searches cover those below `total`.
pub(super) async fn cut(
    net: &Testnet,
    http: &Http,
    names: &Names,
    clusters: &[Vec<String>],
    (own, unused, total): (std::ops::Range<u64>, u64, u64),
) -> anyhow::Result<Partition> {
    let (lost, others) = clusters.split_last().context("no clusters")?;
    let others: Vec<String> = others.iter().flatten().cloned().collect();
    let cluster = net.state().clusters.last().context("no clusters")?;
    let nodes: Vec<&str> = cluster.nodes.iter().map(|node| node.name.as_str()).collect();
    net.cut_off(&nodes, true)?;
    let since = Instant::now();
    let searches = measure_for(http, &others, total, MEASURE_TIME).await?;
    let searches_inside = measure_for(http, lost, total, MEASURE_TIME).await?;
    let mut marked = 0;
    for url in clusters.iter().flatten() {
        // Read the clock before the request, so that the reported age can only be larger.
        let lasts = since.elapsed();
        let found = find(http, url, "", 1).await?;
        let is_inside = lost.contains(url);
        let far = found.clusters.iter().filter(|part| (part.id == cluster.id) != is_inside);
        let is_old = |age: Option<u64>| age.is_some_and(|age| u128::from(age) >= lasts.as_millis());
        marked += usize::from(far.clone().count() > 0 && far.map(|part| part.age_ms).all(is_old));
    }

    // During the partition, add 5% new entries, unpublish 1% and retag 1%.
    let size = own.end - own.start;
    let pick = |every: usize, from: u64| (own.start + from..own.end).step_by(every);
    let added: Vec<Name> = (unused..unused + size / 20).map(|n| (n, Some(TAG))).collect();
    let withdrawn: Vec<Name> = pick(100, 7).map(|number| (number, None)).collect();
    let changed: Vec<Name> = pick(100, 57).map(|number| (number, Some(TAG))).collect();
    let place = clusters.len() - 1;
    names.publish(place, &added).await?;
    names.withdraw(place, &withdrawn).await?;
    names.change(place, &changed).await?;
    let sequence = size + added.len() as u64;
    let lacking = added.iter().chain(&changed);
    let lacking_bytes =
        lacking.map(|name| entry_bytes(*name, sequence)).sum::<anyhow::Result<u64>>()?;
    let is_marked = async |url: &String| {
        until(TIMEOUT, async || {
            let found = find(http, url, "", 1).await?;
            let state = part_of(&found, &cluster.id)?;
            ensure!(state == SearchState::Unreachable, "{url} reports state {state:?}");
            Ok(())
        })
        .await
    };
    try_join_all(others.iter().map(is_marked)).await.context("the partition was not detected")?;
    let unreachable_after_s = since.elapsed().as_secs_f64();

    let before = pulled(http, &others).await?;
    let wanted = known(http, lost.first().context("the cluster has no peers")?).await?.own.entries;
    let late = (added.len() + changed.len()) as u64;
    net.cut_off(&nodes, false)?;
    let healed = Instant::now();
    let has_caught_up = async |url: &String| {
        until(TIMEOUT, async || {
            let known = known(http, url).await?.clusters;
            let held = known.into_iter().find(|known| known.id == cluster.id);
            let KnownCluster { held, state, .. } = held.context("the cluster is unknown")?;
            ensure!(held == wanted, "{url} has {held} of its {wanted} names");
            ensure!(state == SearchState::Searched, "{url} reports state {state:?}");
            let found = find(http, url, &format!("tag:{TAG}"), 1).await?.total;
            ensure!(found == late, "{url} finds {found} of {late} late names");
            Ok(())
        })
        .await
    };
    try_join_all(others.iter().map(has_caught_up)).await.context("after the partition healed")?;
    let caught_up_after_s = healed.elapsed().as_secs_f64();
    let after = pulled(http, &others).await?;
    let pulled: Vec<(u64, u64)> =
        after.iter().zip(before).map(|(now, was)| (now.0 - was.0, now.1 - was.1)).collect();
    let peers = pulled.len() as u64;
    Ok(Partition {
        searches,
        searches_inside,
        marked,
        peers: clusters.iter().flatten().count(),
        unreachable_after_s,
        added: added.len() as u64,
        withdrawn: withdrawn.len() as u64,
        changed: changed.len() as u64,
        lacking_bytes,
        pulled_bytes_max: pulled.iter().map(|(pulled, _)| *pulled).max().unwrap_or(0),
        pulled_bytes: pulled.iter().map(|(pulled, _)| pulled).sum::<u64>() / peers,
        asked_bytes: pulled.iter().map(|(_, asked)| asked).sum::<u64>() / peers,
        caught_up_after_s,
    })
}

fn part_of(found: &SearchPage, cluster: &str) -> anyhow::Result<SearchState> {
    let part = found.clusters.iter().find(|part| part.id == cluster);
    Ok(part.context("the cluster is missing from the search response")?.state)
}

/// Returns a peer's list of known clusters.
pub(super) async fn known(http: &Http, url: &str) -> anyhow::Result<Clusters> {
    http.resource(url, "catalog/clusters").await
}

/// Returns each peer's catalog sync traffic as `(response bytes, request bytes)`.
async fn pulled(http: &Http, urls: &[String]) -> anyhow::Result<Vec<(u64, u64)>> {
    let mut all = Vec::new();
    for url in urls {
        let pulled_bytes = http.metric(url, "shoal_catalog_pulled_bytes_total").await?;
        all.push((pulled_bytes, http.metric(url, "shoal_catalog_pull_asked_bytes_total").await?));
    }
    Ok(all)
}
