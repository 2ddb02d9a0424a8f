//! Compares the margin that a peer's status claims with the copies on the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_peer::Node;
use node_services::meta::Freshness;
use protocol_api::{CopyCount, CopyReport, Peer, SafetyFacts};
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, OwnerId, PeerId};
use protocol_blocks::transfer::Margin;
use protocol_metadata::metadata::{Source, query};

use super::cluster::{Cluster, Host};
use super::holdings;
use crate::SimEnv;

const TIMEOUT: Duration = Duration::from_secs(2);

/// A claim covers an upload from its acknowledgement, which follows its commit within this time.
const ACKNOWLEDGEMENT_DELAY: Duration = Duration::from_secs(3);

/// How often a peer is asked before it must have finished a count of the stable cluster.
const ATTEMPTS_MAX: u32 = 30;

struct Claim {
    margin: Margin,
    /// No claim is above its target, even if surplus copies exist.
    counted: CopyCount,
    /// The roots that the claim covers.
    roots: BTreeSet<Cid>,
}

/// Asks a peer for its claim and checks it. Returns the claim, or `None` if the peer made none.
///
/// # Errors
/// Names a block that would not survive the claimed losses.
pub async fn check(cluster: &Cluster, via: &Host) -> Result<Option<Margin>, String> {
    let Some(Claim { margin, roots, .. }) = ask(cluster, via).await else { return Ok(None) };
    check_margin(cluster, via, margin, &roots).map(|()| Some(margin))
}

/// Waits for a peer's claim in a stable cluster, and checks that it is exact.
///
/// # Errors
/// Like [`check`]. Also if the peer makes no claim, or every block would survive one more loss.
pub async fn check_exact(cluster: &Cluster, via: &Host) -> Result<Margin, String> {
    let mut problem = "never finished counting".to_owned();
    for _ in 0..ATTEMPTS_MAX {
        let Some(Claim { margin, counted, roots }) = ask(cluster, via).await else { continue };
        check_margin(cluster, via, margin, &roots)?;
        let higher = Margin { peers: margin.peers + 1, ..margin };
        // The simulated disks also list the copies on volumes that are unplugged.
        let is_judged = !counted.has_unreadable && margin.peers < counted.target.peers;
        if !is_judged || check_margin(cluster, via, higher, &roots).is_err() {
            return Ok(margin);
        }
        // This count may have begun before the last upload or repair had ended.
        problem = format!("claims only {margin:?}");
    }
    Err(format!("n{} {problem}", via.number))
}

fn check_margin(
    cluster: &Cluster,
    via: &Host,
    margin: Margin,
    roots: &BTreeSet<Cid>,
) -> Result<(), String> {
    if margin == Margin::default() {
        return Ok(());
    }
    let mut running = cluster.hosts();
    running.retain(|host| host.node().is_some());
    for root in roots {
        // A node that a segment has compressed cannot be parsed here.
        let blocks = holdings::blocks(cluster, *root, 0).unwrap_or_else(|_| [(*root, 0)].into());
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
    Ok(())
}

/// Returns the margin that a peer's verdict states, and the count behind it.
async fn stated_margin(
    node: &Node<SimEnv>,
    reports: &BTreeMap<PeerId, CopyReport>,
) -> Option<(Margin, CopyCount)> {
    let counted = node.count_copies(reports).await?;
    let view = node.peers().view();
    let topology = view.placement().topology();
    let peers = Vec::from_iter(topology.peers().iter().map(|placed| Peer {
        capacity: placed.capacity_bytes,
        state: if view.is_online(placed.id) { "alive" } else { "dead" }.to_owned(),
        ..Peer::default()
    }));
    let facts =
        SafetyFacts { counted: Some(counted.clone()), ..SafetyFacts::new(topology.copies()) };
    Some((facts.margin(&peers), counted))
}

/// Returns a peer's claim, unless a peer stopped or found damage meanwhile.
async fn ask(cluster: &Cluster, via: &Host) -> Option<Claim> {
    let earlier = live_uploads(via).await;
    cluster.world.clock().sleep(ACKNOWLEDGEMENT_DELAY).await;
    let earlier = earlier?;
    let collect = || -> BTreeMap<PeerId, _> {
        let report = |host: &Arc<Host>| Some((host.machine.peer(), host.node()?.copy_report()));
        cluster.hosts().iter().filter_map(report).collect()
    };
    let stamps = || Vec::from_iter(collect().into_iter().map(|(peer, it)| (peer, it.stamp)));
    let reports = collect();
    let stamps_before = stamps();
    let request = via.call(TIMEOUT, async move |node| Ok(stated_margin(&node, &reports).await));
    let (margin, counted) = request.await?.ok()??;
    let later = live_uploads(via).await?;
    let roots = earlier.intersection(&later).map(|(_, root)| *root).collect();
    (stamps() == stamps_before).then_some(Claim { margin, counted, roots })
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
