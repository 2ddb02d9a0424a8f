//! Checks that every referenced block is fully replicated once faults stop.
//!
//! It reads the stores directly and does not rely on the peers' repair status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_peer::Node;
use node_runtime::env::{Disk as _, Env as _};
use node_services::meta::Freshness;
use node_services::store::{InventoryPage, InventoryQuery};
use protocol_base::placement::{Partition, Placement};
use protocol_base::{Fault, Kind, OwnerId, PeerId};
use protocol_blocks::repair::RowKey;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::query::{self, UploadState};

use super::cluster::Cluster;
use crate::SimEnv;
use crate::properties::Violation;
use crate::properties::replication::{self, REPLICATION_TIMEOUT};

/// Timeout for reading a peer's inventory.
const INVENTORY_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between checks.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Inventory rows per page.
const ROWS: usize = 1024;

/// The number of missing references, with one example.
#[derive(Debug, Default)]
struct MissingReplicas {
    references: u64,
    example: String,
}

/// Polls until no reference is missing. Returns a violation after the deadline.
pub(super) async fn check(cluster: &Arc<Cluster>) -> Option<Violation> {
    let clock = cluster.world.clock();
    let within = u64::try_from(REPLICATION_TIMEOUT.as_nanos()).unwrap_or(u64::MAX);
    let deadline = clock.nanos() + within;
    loop {
        let missing = find_missing(cluster).await.unwrap_or_else(|fault| MissingReplicas {
            references: 1,
            example: format!("cannot identify the blocks ({fault})"),
        });
        if missing.references == 0 || clock.nanos() >= deadline {
            let at_millis = clock.nanos() / 1_000_000;
            return replication::check(missing.references, &missing.example, at_millis);
        }
        clock.sleep(POLL_INTERVAL).await;
    }
}

/// Finds live references that some peer stores but an assigned peer lacks.
async fn find_missing(cluster: &Arc<Cluster>) -> Result<MissingReplicas, Fault> {
    let mut held: BTreeMap<PeerId, BTreeSet<RowKey>> = BTreeMap::new();
    let mut latest: Option<Arc<Placement>> = None;
    let hosts = cluster.hosts();
    let mut newest_host = None;
    for host in hosts.iter().filter(|host| !host.is_retired()) {
        let response =
            host.call(INVENTORY_TIMEOUT, inventory).await.unwrap_or_else(|| Err(no_response()))?;
        let (peer, keys, placement) = response;
        held.insert(peer, keys);
        let epoch = |placement: &Arc<Placement>| placement.topology().epoch();
        if latest.as_ref().is_none_or(|latest| epoch(latest) < epoch(&placement)) {
            latest = Some(placement);
            newest_host = Some(host);
        }
    }
    let (Some(placement), Some(host)) = (latest, newest_host) else { return Err(no_response()) };
    let owners: BTreeSet<OwnerId> = held.values().flatten().map(|key| key.owner).collect();
    let read = async move |node: Node<SimEnv>| referenced(&node, owners).await;
    let referenced =
        host.call(INVENTORY_TIMEOUT, read).await.unwrap_or_else(|| Err(no_response()))?;

    let mut missing = MissingReplicas::default();
    let keys: BTreeSet<RowKey> = held.values().flatten().copied().collect();
    for key in keys.iter().filter(|key| referenced.contains(&key.owner)) {
        for peer in placement.replica_set(Partition::of(&key.cid)) {
            if held.get(&peer).is_some_and(|keys| !keys.contains(key)) {
                missing.references += 1;
                missing.example = format!("block {} of {} at {peer}", key.cid, key.owner);
            }
        }
    }
    Ok(missing)
}

/// Returns a peer's ID, inventory and current placement.
async fn inventory(
    node: Node<SimEnv>,
) -> Result<(PeerId, BTreeSet<RowKey>, Arc<Placement>), Fault> {
    let (mut keys, mut after) = (BTreeSet::new(), None);
    loop {
        let wanted = InventoryQuery { partitions: None, after, limit: ROWS };
        let InventoryPage { rows, next } = node.objects().store.rows(wanted).await?;
        let has_several_disks = node.env().disk().volumes().len() > 1;
        for row in &rows {
            // A block on a lost disk must not count, whatever the inventory says.
            if !has_several_disks || !matches!(node.objects().store.get(row.cid).await, Ok(None)) {
                keys.insert(row.key());
            }
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    let view = node.peers().view();
    Ok((view.own(), keys, Arc::clone(view.placement())))
}

/// Returns those of `owners` that the metadata still references.
async fn referenced(
    node: &Node<SimEnv>,
    owners: BTreeSet<OwnerId>,
) -> Result<BTreeSet<OwnerId>, Fault> {
    let read = move |state: &dyn Source| {
        let mut referenced = BTreeSet::new();
        for &owner in &owners {
            if query::upload_state(state, owner)? == UploadState::Referenced {
                referenced.insert(owner);
            }
        }
        Ok(referenced)
    };
    node.meta().read(Freshness::Latest, read).await
}

fn no_response() -> Fault {
    Fault::new(Kind::Unavailable, "a peer did not respond")
}
