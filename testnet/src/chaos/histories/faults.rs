//! Injects rounds of random faults: kills, pauses, graceful restarts and partitions.
//!
//! A round affects only a minority of the peers, so the cluster stays available.

use std::time::Duration;

use anyhow::Context;
use protocol_base::Prng;

use super::super::context::TestCluster;
use super::super::views::leader;
use super::super::wait::pause;
use crate::harness::cables::has_entered;

/// Counts of the injected faults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    /// SIGKILL, then a restart.
    pub(super) killed: u32,
    /// SIGSTOP, then SIGCONT.
    pub(super) paused: u32,
    /// SIGTERM, then a restart.
    pub(super) ended: u32,
    /// Partitioned from the other peers, but not from clients.
    pub(super) cut: u32,
    /// Faults of any kind that hit the leader.
    pub(super) leaders: u32,
}

/// Injects a fault into one or two peers, and reverts it after a random delay.
pub(super) async fn round(
    cluster: &mut TestCluster,
    prng: &mut Prng,
    faults: &mut Faults,
) -> anyhow::Result<()> {
    let leader = leader(cluster.net()).await?;
    let mut names = cluster.names();
    prng.shuffle(&mut names);
    if prng.chance(1, 2) {
        // Target the leader.
        names.sort_by_key(|name| *name != leader);
    }
    names.truncate(if prng.chance(1, 3) { 2 } else { 1 });
    let (mut dead, mut still, mut cut) = (Vec::new(), Vec::new(), Vec::new());
    for name in &names {
        faults.leaders += u32::from(*name == leader);
        match prng.below(if has_entered() { 12 } else { 8 }) {
            0..4 => {
                cluster.net().kill(name)?;
                faults.killed += 1;
                dead.push(name.as_str());
            }
            4..7 => {
                cluster.net().pause(name)?;
                faults.paused += 1;
                still.push(name.as_str());
            }
            7 => {
                cluster.net().stop(name)?;
                faults.ended += 1;
                dead.push(name.as_str());
            }
            _ => {
                faults.cut += 1;
                cut.push(name.as_str());
            }
        }
    }
    // Two partitioned peers can still reach each other.
    cluster.net().cut_off(&cut, true)?;
    // Ranges from less than a heartbeat interval to more than an election timeout.
    pause(Duration::from_millis(100 + prng.below(2_900))).await;
    cluster.net().cut_off(&cut, false)?;
    for name in &still {
        cluster.net().resume(name)?;
    }
    cluster.net().restart_all(&dead).await.with_context(|| format!("after {names:?} failed"))
}
