//! The final phase of a `meta` run: removes all faults and checks that the group recovers.

use std::sync::Arc;
use std::time::Duration;

use node_services::meta::MetaStatus;
use protocol_base::Prng;
use protocol_metadata::metadata::voters::voter_count;

use super::clients;
use super::group::{Group, Host};
use crate::properties::Property;
use crate::{CrashKind, DiskProfile};

/// Time after the last fault within which every peer must serve requests and the voter set must be
/// complete.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// Pause between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of one attempt.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Start of the value range that this phase writes.
const FIRST_VALUE: u64 = 900_000_000;

/// Removes all faults, exercises every peer and records violations in the history.
pub(super) async fn run(group: &Group, mut prng: Prng) {
    let world = &group.world;
    world.network().clear_faults(world);
    for host in group.hosts() {
        host.machine.device().set_profile(DiskProfile::default());
    }
    if group.plan.ends_in_blackout {
        group.active_hosts().iter().for_each(|host| host.crash(CrashKind::Power));
    }
    let end = world.clock().nanos() + super::nanos(RECOVERY_TIMEOUT);
    let mut value = FIRST_VALUE + prng.below(1_000);
    for host in group.active_hosts() {
        value += 1_000;
        check_peer_serves(group, &host, value, end).await;
    }
    check_voter_set(group, end).await;
    // A final read through each peer checks its state against the log.
    for host in group.active_hosts() {
        clients::read(group, &host).await;
    }
}

/// Retries until a write and a read succeed through `host`. Records a violation at `end`.
async fn check_peer_serves(group: &Group, host: &Arc<Host>, value: u64, end: u64) {
    let mut attempts = 0;
    loop {
        group.active_hosts().iter().for_each(|host| group.boot(host));
        // A peer that was removed in the meantime need not respond.
        if host.is_retired() {
            return;
        }
        attempts += 1;
        if clients::write(group, host, value + attempts, TIMEOUT).await
            && clients::read(group, host).await
        {
            return;
        }
        if group.world.clock().nanos() >= end {
            let status = host.meta().map(|meta| meta.status());
            let detail = format!("n{} did not recover: {status:?}", host.number);
            group.history.record_violation(Property::Heals, detail);
            return;
        }
        group.world.clock().sleep(RETRY_INTERVAL).await;
    }
}

/// Waits until the voter set has its target size and the configuration is not joint.
async fn check_voter_set(group: &Group, end: u64) {
    loop {
        group.active_hosts().iter().for_each(|host| group.boot(host));
        let status = group.leader().and_then(|host| host.meta()).map(|meta| meta.status());
        if let Some(status) = &status {
            let wanted = voter_count(status.members.len());
            if status.voters().len() == wanted && !status.is_joint {
                return;
            }
        }
        if group.world.clock().nanos() >= end {
            if !status.as_ref().is_some_and(|status| lacks_candidates(group, status)) {
                let detail = format!("the voter set is incomplete: {status:?}");
                group.history.record_violation(Property::Heals, detail);
            }
            return;
        }
        group.world.clock().sleep(RETRY_INTERVAL).await;
    }
}

/// Returns whether voters are missing only because every learner has lost its disk. The nemesis does
/// not remove such a member if it was down or still joining at the time.
fn lacks_candidates(group: &Group, status: &MetaStatus) -> bool {
    let active: Vec<_> = group.active_hosts().iter().map(|host| host.machine.peer()).collect();
    !status.is_joint
        && status.voters().len() < voter_count(status.members.len())
        && status.members.iter().all(|member| member.is_voter || !active.contains(&member.peer))
}
