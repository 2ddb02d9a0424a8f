//! The `storage` scenario: every operation that changes stored state, under faults, clock jumps,
//! index rebuilds and disaster recovery. The `erasure` scenario is the same with another `workload`.
//!
//! Clients run `operations` while `incidents` happen. The `ledger` replays the Raft log and passes
//! each change to the `checks`. The `audit` reads everything back and looks for garbage.

mod audit;
mod checks;
mod client;
mod erasure;
mod incidents;
mod ledger;
mod operations;
mod policy;
mod recovery;
mod timeline;
mod view;
mod webhooks;
mod witness;
mod workload;
mod wrong_fragment;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_services::peers::Placements;
use protocol_base::{Prng, WallTime};

use super::cluster::Cluster;
use super::plan::Plan;
use super::{claims, nemesis, operator};
use crate::properties::{Property, Violation};
use crate::rng::nanos;
use crate::{Oracle, World, world};
use incidents::Site;
use ledger::Ledger;
use webhooks::Receiver;
pub use workload::Workload;

/// Each round ends with an audit, before later writes can hide a loss.
const ROUNDS: usize = 2;

/// An episode is a few seconds of faults, followed by one incident.
const EPISODES_PER_ROUND: usize = 3;

const CLIENTS: usize = 3;

/// The event without which the check of the status is vacuous.
const SAFE_CLAIM: &str = "claim of safety checked";

/// Placements kept between runs. Each takes about 400 KiB.
const PLACEMENTS: usize = 256;

/// The settings that a seed does not determine.
#[derive(Clone, Debug)]
pub struct Options {
    /// The requests and incidents.
    pub workload: Workload,
    /// The number of peers.
    pub peers: Option<usize>,
    /// Whether to keep the lines of the trace.
    pub verbose: bool,
    /// A cache shared by runs. It does not affect their results.
    pub placements: Placements,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            workload: Workload::default(),
            peers: None,
            verbose: false,
            placements: Placements::keeping(PLACEMENTS),
        }
    }
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// One line about the run, with its seed and digest.
    pub summary: String,
    /// The violations found.
    pub violations: Vec<Violation>,
    /// How often each operation succeeded, each incident happened and each deadline was checked.
    pub counts: BTreeMap<&'static str, u64>,
    /// The trace, if it was requested.
    pub lines: Vec<String>,
}

/// Runs one seed on this thread.
pub fn run(seed: u64, options: &Options) -> std::io::Result<Outcome> {
    world::run(seed, options.verbose, async |world| Box::pin(simulate(world, seed, options)).await)
}

async fn simulate(world: World, seed: u64, options: &Options) -> Outcome {
    let mut prng = world.prng();
    let oracle = Oracle::new(&world);
    let ledger = Ledger::new(&world, &oracle, options.workload);
    let receiver = Arc::new(Receiver::new(world.clock(), Prng::new(!seed)));
    let has_webhooks = options.workload == Workload::Storage;
    if has_webhooks {
        world.set_webhooks(Arc::<Receiver>::clone(&receiver));
    }
    let has_witness = options.workload == Workload::Storage
        && options.peers.is_none()
        && seed.is_multiple_of(witness::SEED_INTERVAL);
    let drawn = match has_witness {
        true => witness::plan(&mut prng),
        false => options.workload.plan(&mut prng, options.peers),
    };
    let plan = Plan { observer: Some(ledger.observer()), ..drawn };
    let shape = format!("peers {} replicas {}", plan.zones.len(), plan.replicas.get());
    let cluster =
        Cluster::new(&world, &oracle, plan.with_varied_stores(seed), options.placements.clone());
    ledger.attach(&cluster);
    if has_witness {
        cluster.hosts()[witness::WITNESS].set_witness();
    }
    if prng.chance(1, 8) {
        cluster.hosts().iter().for_each(|host| host.machine.set_clock(WallTime::default()));
    }
    let mut site = Site::new(cluster, Arc::clone(&ledger), prng.fork());
    if operator::form(&site.cluster).await
        && client::populate(&site.cluster).await
        && (!has_webhooks || webhooks::populate(&site.cluster).await)
    {
        for _ in 0..ROUNDS {
            if oracle.violations().is_empty() {
                round(&mut site).await;
                webhooks::audit(&site, &receiver).await;
            }
        }
    } else {
        oracle.record_violation(Property::Heals, "the cluster did not form".to_owned());
    }
    for failure in world.failures() {
        oracle.record_violation(Property::Sound, failure);
    }
    let (digest, changes, events) = (world.digest(), ledger.position(), world.events());
    Outcome {
        summary: format!("seed {seed} digest {digest} {shape} changes {changes} events {events}"),
        violations: oracle.violations(),
        counts: ledger.counts(),
        lines: world.lines(),
    }
}

async fn round(site: &mut Site) {
    let (cluster, ledger) = (Arc::clone(&site.cluster), Arc::clone(&site.ledger));
    let clients = (0..CLIENTS).map(|_| client::run_client(&cluster, &ledger, site.prng.fork()));
    let clients = futures::future::join_all(clients.collect::<Vec<_>>());
    let claims = Box::pin(check_claims(&cluster, &ledger));
    let episodes = async {
        witness::stop_storage_peer(site).await;
        for _ in 0..EPISODES_PER_ROUND {
            site.take_backup().await;
            let length = Duration::from_millis(1_000 + site.prng.below(4_000));
            let until = cluster.world.clock().nanos() + nanos(length);
            nemesis::run(Arc::clone(&cluster), site.prng.fork(), until).await;
            site.end_faults();
            site.run_for(Duration::from_secs(2)).await;
            site.poll_drain().await;
            incidents::run_random(site).await;
        }
    };
    tokio::select! {
        biased; // the clients run until they are dropped
        () = episodes => {}
        _ = clients => {}
        () = claims => {}
    }
    audit::run(site).await;
    site.ledger.check_operations_ended();
    witness::audit(site).await;
}

/// Checks the claim of each peer in turn, until it is dropped.
async fn check_claims(cluster: &Cluster, ledger: &Ledger) {
    loop {
        for host in cluster.hosts() {
            match claims::check(cluster, &host).await {
                Ok(Some(margin)) if margin.peers > 0 => ledger.count(SAFE_CLAIM),
                Ok(_) => cluster.world.clock().sleep(Duration::from_millis(500)).await,
                Err(detail) => ledger.record_violation(Property::Synced, detail),
            }
        }
    }
}
