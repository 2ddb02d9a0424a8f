//! Runs one seed of the `faults` scenario: forms a cluster, injects faults under client load, then
//! checks recovery and durability.

use std::time::Duration;

use node_services::peers::Placements;
use protocol_base::fault_injection::{Bug, inject};

use super::cluster::Cluster;
use super::plan::Plan;
use super::{clients, final_checks, nemesis, operator};
use crate::oracle::{Oracle, Stats};
use crate::properties::{Property, Violation};
use crate::world::{self, World};

/// A bug to inject, to test that the checks detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// Acknowledges blocks before they are synced.
    AckBeforeSync,
    /// Delivers blocks without hashing them.
    SkipHashCheck,
    /// Counts one holder twice towards the write quorum.
    CountTwice,
    /// Collects the blocks of active uploads as garbage.
    CollectUploads,
    /// Deletes surplus replicas before the assigned peers have them.
    DropEarly,
    /// Skips some partitions during anti-entropy.
    SkipPartitions,
}

impl InjectedBug {
    /// Returns the bug to inject.
    const fn bug(self) -> Bug {
        match self {
            Self::AckBeforeSync => Bug::AckBeforeSync,
            Self::SkipHashCheck => Bug::SkipHashCheck,
            Self::CountTwice => Bug::CountTwice,
            Self::CollectUploads => Bug::CollectUploads,
            Self::DropEarly => Bug::DropEarly,
            Self::SkipPartitions => Bug::SkipPartitions,
        }
    }

    /// Returns the properties that this bug can violate. Only a violation of one of them counts as
    /// detecting it.
    #[must_use]
    pub const fn violated_properties(self) -> &'static [Property] {
        match self {
            Self::SkipHashCheck => &[Property::Genuine],
            Self::SkipPartitions => &[Property::Heals],
            Self::AckBeforeSync | Self::CountTwice | Self::CollectUploads | Self::DropEarly => {
                &[Property::Readable, Property::Synced, Property::Kept]
            }
        }
    }
}

/// Size of the placement cache that runs share. Each entry takes about 400 KiB.
const PLACEMENTS: usize = 128;

/// Settings of a run that the seed does not choose.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of peers.
    pub peers: Option<usize>,
    /// The bug to inject.
    pub plant: Option<InjectedBug>,
    /// Whether to keep the text of every trace event.
    pub verbose: bool,
    /// Placements cached from earlier runs. They save time and do not affect the result.
    pub placements: Placements,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            peers: None,
            plant: None,
            verbose: false,
            placements: Placements::keeping(PLACEMENTS),
        }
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
    let _bugs = inject(options.plant.map(InjectedBug::bug));
    let cluster = Cluster::new(&world, &oracle, plan.clone(), options.placements.clone());
    if !operator::form(&cluster).await {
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
