//! Runs one seed of the `faults` scenario: forms a cluster, injects faults under client load, then
//! checks recovery and durability.

use std::time::Duration;

use node_services::peers::Placements;

use super::cluster::Cluster;
use super::plan::Plan;
use super::{clients, final_checks, nemesis, operator, requests};
use crate::oracle::{Oracle, Stats};
use crate::properties::{Property, Violation};
use crate::world::{self, World};

/// Size of the placement cache that runs share. Each entry takes about 400 KiB.
const PLACEMENTS: usize = 128;

/// Settings of a run that the seed does not choose.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of peers.
    pub peers: Option<usize>,
    /// Whether to keep the text of every trace event.
    pub verbose: bool,
    /// Placements cached from earlier runs. They save time and do not affect the result.
    pub placements: Placements,
}

impl Default for Options {
    fn default() -> Self {
        Self { peers: None, verbose: false, placements: Placements::keeping(PLACEMENTS) }
    }
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The seed of the run.
    pub seed: u64,
    /// The trace digest. Runs with the same seed and options have the same digest.
    pub digest: String,
    /// The property violations found.
    pub violations: Vec<Violation>,
    /// Request and fault counters.
    pub stats: Stats,
    /// Initial number of peers.
    pub peers: usize,
    /// Number of trace events.
    pub events: u64,
    /// Virtual duration of the run.
    pub duration: Duration,
    /// Lines of the trace. Empty unless the run is verbose.
    pub lines: Vec<String>,
}

/// Runs one seed on the current thread.
pub fn run(seed: u64, options: &Options) -> std::io::Result<Outcome> {
    world::run(seed, options.verbose, async |world| simulate(world, seed, options).await)
}

async fn simulate(world: World, seed: u64, options: &Options) -> Outcome {
    let mut prng = world.prng();
    let plan = Plan::draw(&mut prng, options.peers).with_varied_stores(seed);
    let oracle = Oracle::new(&world);
    let cluster = Cluster::new(&world, &oracle, plan.clone(), options.placements.clone());
    let bucket = requests::object_name("any").bucket;
    if !(operator::form(&cluster).await
        && operator::create_bucket(&cluster.hosts()[0], bucket).await)
    {
        oracle.record_violation(Property::Heals, "the cluster did not form".to_owned());
    }
    world.spawn(operator::operate(cluster.clone(), prng.fork()));

    let fault_phase = u64::try_from(plan.fault_phase.as_nanos()).unwrap_or(u64::MAX);
    let until = world.clock().nanos() + fault_phase;
    for _ in 0..plan.clients {
        world.spawn(clients::run_client(cluster.clone(), prng.fork(), until));
    }
    nemesis::run(cluster.clone(), prng.fork(), until).await;
    final_checks::run(&cluster, prng).await;

    for failure in world.failures() {
        oracle.record_violation(Property::Sound, failure);
    }
    Outcome {
        seed,
        digest: world.digest(),
        violations: oracle.violations(),
        stats: oracle.stats(),
        peers: plan.zones.len(),
        events: world.events(),
        duration: Duration::from_nanos(world.clock().nanos()),
        lines: world.lines(),
    }
}
