//! Compares the margin that a peer's status claims with the copies on the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_services::meta::Freshness;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, OwnerId, PeerId};
use protocol_blocks::transfer::Margin;
use protocol_metadata::metadata::{Source, query};

use super::cluster::{Cluster, Host};
use super::holdings;

const TIMEOUT: Duration = Duration::from_secs(2);

/// A claim covers an upload from its acknowledgement, which follows its commit within this time.
const ACKNOWLEDGEMENT_DELAY: Duration = Duration::from_secs(3);

/// Asks a peer for its claim and checks it. Returns the claim, or `None` if the peer made none.
///
/// # Errors
/// Names a block that would not survive the claimed losses.
pub async fn check(cluster: &Cluster, via: &Host) -> Result<Option<Margin>, String> {
    let Some((margin, roots)) = ask(cluster, via).await else { return Ok(None) };
    if margin == Margin::default() {
        return Ok(Some(margin));
    }
    let mut running = cluster.hosts();
    running.retain(|host| host.node().is_some());
    for root in roots {
        // A node that a segment has compressed cannot be parsed here.
        let blocks = holdings::blocks(cluster, root, 0).unwrap_or_else(|_| [(root, 0)].into());
        for cid in blocks.into_keys() {
            let mut forms = [cid]
                .into_iter()
                .chain(Coding::all().map(|it| cid.in_class(StorageClass::Coded(it))));
            if !forms.any(|key| survives(&running, key, margin)) {
                return Err(format!(
                    "n{} claims {margin:?}, which {cid} of {root} lacks",
                    via.number
                ));
            }
        }
    }
    Ok(Some(margin))
}

/// Returns a peer's claim and the roots that it covers, unless a peer stopped or found damage meanwhile.
async fn ask(cluster: &Cluster, via: &Host) -> Option<(Margin, BTreeSet<Cid>)> {
    let earlier = live_uploads(via).await?;
    cluster.world.clock().sleep(ACKNOWLEDGEMENT_DELAY).await;
    let collect = || -> BTreeMap<PeerId, _> {
        let report = |host: &Arc<Host>| Some((host.machine.peer(), host.node()?.copy_report()));
        cluster.hosts().iter().filter_map(report).collect()
    };
    let stamps = || Vec::from_iter(collect().into_iter().map(|(peer, it)| (peer, it.stamp)));
    let reports = collect();
    let stamps_before = stamps();
    let request = via.call(TIMEOUT, async move |node| Ok(node.count_copies(&reports).await));
    let counted = request.await?.ok()??;
    let later = live_uploads(via).await?;
    let roots = earlier.intersection(&later).map(|(_, root)| *root).collect();
    (stamps() == stamps_before).then_some((counted.margin, roots))
}

async fn live_uploads(via: &Host) -> Option<BTreeSet<(OwnerId, Cid)>> {
    let read = |state: &dyn Source| query::contents(state, None, None, (LIST_ROWS_MAX, u64::MAX));
    let request =
        via.call(TIMEOUT, async move |node| node.meta().read(Freshness::Latest, read).await);
    let entries = request.await?.ok()?.entries.into_iter();
    Some(entries.filter(|it| !it.is_deleted).map(|it| (it.upload, it.root)).collect())
}

/// Returns whether enough synced copies of a key remain after the worst losses within `margin`.
fn survives(hosts: &[Arc<Host>], key: Cid, margin: Margin) -> bool {
    let mut by_zone = BTreeMap::new();
    for host in hosts.iter().filter(|host| holdings::is_intact(host, &key)) {
        *by_zone.entry(host.zone()).or_insert(0) += 1;
    }
    let mut counts: Vec<u64> = by_zone.into_values().collect();
    counts.sort_unstable();
    let in_lost_zones: u64 = counts.iter().rev().zip(0..margin.zones).map(|(count, _)| count).sum();
    let needed = key.class().coding().map_or(1, |coding| coding.needed()) as u64;
    counts.iter().sum::<u64>() >= needed + margin.peers.max(in_lost_zones)
}
