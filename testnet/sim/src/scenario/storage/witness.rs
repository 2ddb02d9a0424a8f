//! Runs with two storage peers and a witness, in which each write must have the copies it was promised.
//!
//! A write is promised two copies, or one while the metadata marks the holder of that copy.

use std::sync::Arc;
use std::time::Duration;

use protocol_base::Prng;
use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::{Actor, Op, SettingOp};

use super::Workload;
use super::checks::options::OptionsView;
use super::incidents::Site;
use super::view::View;
use crate::CrashKind;
use crate::properties::Property;
use crate::scenario::cluster::Cluster;
use crate::scenario::holdings;
use crate::scenario::plan::Plan;

/// The multiples of this seed run with a witness.
pub(super) const SEED_INTERVAL: u64 = 5;

/// The number of the witness's host. The hosts before it store blocks.
pub(super) const WITNESS: usize = 2;

/// Events without which the checks of degraded writes are vacuous.
pub(super) const EVENTS: [&str; 2] = ["write with one copy", "single copies repaired"];

/// Long enough for an election, failure detection and some writes.
const OUTAGE: Duration = Duration::from_secs(12);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How many seconds repair may take to clear the marks once faults have stopped.
const REPAIR_SECONDS_MAX: usize = 180;

pub(super) fn plan(prng: &mut Prng) -> Plan {
    let mut plan = Workload::Storage.plan(prng, Some(WITNESS + 1));
    plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
    // The checks parse interior nodes from the disks, so no segment may compress them.
    plan.store.small_block_bytes = 64 << 10;
    plan
}

fn has_witness(cluster: &Cluster) -> bool {
    cluster.hosts().iter().any(|host| host.is_witness())
}

/// Keeps one storage peer of a witness cluster off for a while, usually with degraded writes on.
pub(super) async fn stop_storage_peer(site: &mut Site) {
    if !has_witness(&site.cluster) {
        return;
    }
    let hosts = site.cluster.hosts();
    let op = Op::Setting(SettingOp::DegradedWrites(site.prng.chance(5, 6)));
    let request = hosts[WITNESS].call(REQUEST_TIMEOUT, async |node| {
        node.meta().propose(op, Actor::System, REQUEST_TIMEOUT).await
    });
    // The checks hold under either value.
    drop(request.await);
    let host = Arc::clone(&hosts[site.prng.index(WITNESS).unwrap_or(0)]);
    host.crash(CrashKind::Power);
    site.cluster.world.clock().sleep(OUTAGE).await;
    host.boot();
}

/// Returns the one of [`EVENTS`] that a command reaches.
pub(super) fn event(before: &OptionsView, after: &OptionsView) -> Option<&'static str> {
    let is_cleared = after.sole_holders.len() < before.sole_holders.len();
    (before.sole_holders != after.sole_holders).then_some(EVENTS[usize::from(is_cleared)])
}

/// Checks the disks for the uploads that a command commits, or for all if a mark `is_cleared`.
pub(super) fn check_copies(
    cluster: &Cluster,
    before: &View,
    after: &View,
    options: &OptionsView,
    is_cleared: bool,
) -> Result<(), String> {
    // The survivor of a recovery acknowledges writes alone.
    if after.is_recovered || !has_witness(cluster) {
        return Ok(());
    }
    for (upload, root) in &after.uploads {
        if !is_cleared && before.uploads.contains_key(upload) {
            continue;
        }
        for cid in holdings::blocks(cluster, *root, 0)?.keys() {
            let mut holders = cluster.hosts();
            holders.retain(|host| holdings::is_intact(host, cid));
            if holders.iter().any(|host| host.is_witness()) {
                return Err(format!("the witness stores {cid}"));
            }
            let is_marked =
                holders.iter().any(|host| options.sole_holders.contains(&host.machine.peer()));
            if holders.len() < 2 && !is_marked {
                let found = holders.len();
                return Err(format!("{cid} of upload {upload} has {found} of 2 promised copies"));
            }
        }
    }
    Ok(())
}

/// Checks that repair clears every mark once faults have stopped.
pub(super) async fn audit(site: &Site) {
    for _ in 0..REPAIR_SECONDS_MAX {
        // A damaged object can keep a peer from restoring its references, which repair waits for.
        if !site.ledger.has_single_copies() || site.ledger.is_damaged() {
            return;
        }
        site.run_for(Duration::from_secs(1)).await;
    }
    site.ledger.record_violation(Property::Heals, "single copies were not repaired".to_owned());
}
