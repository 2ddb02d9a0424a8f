//! The final phase of a `meta` run: removes all faults and checks that the group recovers.

use std::sync::Arc;
use std::time::Duration;

use protocol::Prng;
use protocol::metadata::voters::voter_count;

use super::clients;
use super::group::{Group, Host};
use crate::sim::properties::Property;
use crate::sim::{DiskHabits, Loss};

/// Time after the last fault within which every peer must serve requests and the voter set must be
/// complete.
const HEAL_WITHIN: Duration = Duration::from_secs(90);
/// Pause between attempts.
const PAUSE: Duration = Duration::from_millis(250);
/// Timeout of one attempt.
const PATIENCE: Duration = Duration::from_secs(10);
/// Start of the value range that this phase writes.
const VALUES: u64 = 900_000_000;

/// Removes all faults, exercises every peer and records violations in the history.
pub(super) async fn judge(group: &Group, mut prng: Prng) {
    let world = &group.world;
    world.network().calm(world);
    for host in group.hosts() {
        host.machine.device().set_habits(DiskHabits::default());
    }
    if group.plan.ends_in_blackout {
        group.present().iter().for_each(|host| host.end(Loss::Power));
    }
    let end = world.clock().nanos() + super::nanos(HEAL_WITHIN);
    let mut value = VALUES + prng.below(1_000);
    for host in group.present() {
        value += 1_000;
        answers(group, &host, value, end).await;
    }
    complete(group, end).await;
    // A final read through each peer checks its state against the log.
    for host in group.present() {
        clients::read(group, &host).await;
    }
}

/// Retries until a write and a read succeed through `host`. Records a violation at `end`.
async fn answers(group: &Group, host: &Arc<Host>, value: u64, end: u64) {
    let mut tries = 0;
    loop {
        group.present().iter().for_each(|host| group.boot(host));
        // A peer that was removed in the meantime need not respond.
        if host.is_retired() {
            return;
        }
        tries += 1;
        if clients::write(group, host, value + tries, PATIENCE).await
            && clients::read(group, host).await
        {
            return;
        }
        if group.world.clock().nanos() >= end {
            let status = host.meta().map(|meta| meta.status());
            let detail = format!("n{} did not recover: {status:?}", host.number);
            group.history.violated(Property::Heals, detail);
            return;
        }
        group.world.clock().sleep(PAUSE).await;
    }
}

/// Waits until the voter set has its target size and the configuration is not joint.
async fn complete(group: &Group, end: u64) {
    loop {
        group.present().iter().for_each(|host| group.boot(host));
        let status = group.leader().and_then(|host| host.meta()).map(|meta| meta.status());
        if let Some(status) = &status {
            let wanted = voter_count(status.members.len());
            if status.voters().len() == wanted && !status.is_joint {
                return;
            }
        }
        if group.world.clock().nanos() >= end {
            let detail = format!("the voter set is incomplete: {status:?}");
            group.history.violated(Property::Heals, detail);
            return;
        }
        group.world.clock().sleep(PAUSE).await;
    }
}
