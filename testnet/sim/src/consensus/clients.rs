//! Clients that write and read one register through random peers, and record the results in the
//! history.
//!
//! A request runs inside the peer's process. If that process crashes, the outcome is unknown.

use std::time::Duration;

use node_services::meta::{Freshness, Meta};
use protocol_base::{Fault, Kind, Prng};
use protocol_metadata::metadata::{Actor, Op, query};

use super::group::{Group, Host, run_on};
use crate::SimEnv;

/// How long a client waits for a write.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Size of each client's value range. The ranges are disjoint, so no value is written twice.
const VALUE_RANGE: u64 = 1_000_000;

/// Runs one client until `until`, in virtual nanoseconds.
pub(super) async fn run_client(group: Group, number: u64, mut prng: Prng, until: u64) {
    let mut value = 1_000 + number * VALUE_RANGE;
    while group.world.clock().nanos() < until {
        let hosts = group.active_hosts();
        if let Some(host) = prng.index(hosts.len()).and_then(|index| hosts.get(index)) {
            if prng.chance(1, 2) {
                value += 1;
                write(&group, host, value, TIMEOUT).await;
            } else {
                read(&group, host).await;
            }
        }
        group.world.clock().sleep(Duration::from_millis(prng.below(60))).await;
    }
}

/// Writes a value through a host. Returns whether it was acknowledged within `timeout`.
pub async fn write(group: &Group, host: &Host, value: u64, timeout: Duration) -> bool {
    let Some(meta) = host.meta() else { return false };
    let floor = group.history.floor();
    let op = Op::SetCluster { name: None, replicas: None, grace_ms: Some(value) };
    let outcome = run_on(host, async move { meta.propose(op, Actor::System, timeout).await }).await;
    match &outcome {
        Ok(_) => group.history.check_write(value, floor),
        Err(_) => group.history.write_failed(),
    }
    outcome.is_ok()
}

/// Reads the register through a host. Returns whether the read succeeded.
pub async fn read(group: &Group, host: &Host) -> bool {
    let Some(meta) = host.meta() else { return false };
    let floor = group.history.floor();
    match run_on(host, async move { register(&meta).await }).await {
        Ok(value) => {
            group.history.check_read(value, floor);
            true
        }
        Err(_) => {
            group.history.read_failed();
            false
        }
    }
}

async fn register(meta: &Meta<SimEnv>) -> Result<u64, Fault> {
    let settings = meta.read(Freshness::Latest, |source| query::settings(source)).await?;
    let none = || Fault::new(Kind::NotFound, "the cluster is not initialized");
    settings.map(|settings| settings.grace_ms).ok_or_else(none)
}
