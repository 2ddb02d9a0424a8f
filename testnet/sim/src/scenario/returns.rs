//! Cuts off a machine that is in use, and checks that it accepts writes as soon as it is back.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::cluster::{Cluster, Host};
use super::requests::Client;
use crate::history::Condition;
use crate::rng::nanos;

/// Longer than an upload session lasts without a renewal.
const ABSENCE: Duration = Duration::from_secs(70);

/// A peer that is presumed dead is redialled within 15 s, and a new leader may have to be elected.
const FAILOVER: Duration = Duration::from_secs(25);

/// Saves a file each second through `host`, while it loses its network and regains it.
///
/// # Errors
/// If no write succeeds within a failover of its return.
pub async fn check(cluster: &Arc<Cluster>, host: &Arc<Host>) -> Result<(), String> {
    let (world, clock) = (&cluster.world, cluster.world.clock());
    let save = async || {
        let client = Client { cluster: Arc::clone(cluster), host: Arc::clone(host) };
        let bytes = Bytes::from(format!("saved at {}", clock.nanos()));
        let outcome =
            client.try_put("diary".into(), Condition::Anyhow, bytes, world.prng(), None).await;
        clock.sleep(Duration::from_secs(1)).await;
        outcome == Some(Ok(()))
    };
    save().await;
    let own = host.machine.peer();
    for other in cluster.hosts().iter().map(|it| it.machine.peer()).filter(|it| *it != own) {
        world.network().cut(world, own, other);
        world.network().cut(world, other, own);
    }
    let returns_at = clock.nanos() + nanos(ABSENCE);
    let absence = async {
        clock.sleep_until_nanos(returns_at).await;
        world.network().clear_faults(world);
        clock.sleep(FAILOVER).await;
    };
    tokio::select! {
        biased; // the deadline is strict
        () = absence => Err(format!("n{} accepted no write within {FAILOVER:?} of its return", host.number)),
        () = async { while !save().await || clock.nanos() < returns_at + nanos(Duration::from_secs(1)) {} } => Ok(()),
    }
}
