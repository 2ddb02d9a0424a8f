//! The `meta` scenario: Raft consensus under crashes, partitions and membership changes.
//!
//! Each machine runs only `node_services::meta`. Clients write and read one register, a cluster setting,
//! through random peers. Peers report each entry that they apply, and the log order determines
//! which values a read may return. The checks use no other internal state.

pub mod clients;
mod final_checks;
pub mod group;
pub mod history;
mod locks;
mod nemesis;
pub mod plan;

use std::time::Duration;

use super::properties::{Property, Violation};
use super::world::{self, World};
use crate::rng::nanos;
use group::Group;
use history::History;
use plan::Plan;

/// Settings of a run that the seed does not choose.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Number of peers at the start.
    pub peers: Option<usize>,
    /// Whether to keep the text of every trace event.
    pub verbose: bool,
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
    /// Initial number of peers.
    pub peers: usize,
    /// Acknowledged writes, and writes with an unknown outcome.
    pub writes: (u64, u64),
    /// Successful reads, and failed reads.
    pub reads: (u64, u64),
    /// Log entries that at least one peer applied.
    pub entries: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Faults injected.
    pub faults: u64,
    /// Virtual duration of the run.
    pub duration: Duration,
    /// Lines of the trace. Empty unless the run is verbose.
    pub lines: Vec<String>,
}

impl Outcome {
    /// Returns a one-line summary.
    #[must_use]
    pub fn summary(&self) -> String {
        format!(
            "seed {} digest {} peers {} writes {}+{} reads {}+{} entries {} snapshots {} faults {} virtual {} s",
            self.seed,
            self.digest,
            self.peers,
            self.writes.0,
            self.writes.1,
            self.reads.0,
            self.reads.1,
            self.entries,
            self.snapshots,
            self.faults,
            self.duration.as_secs(),
        )
    }
}

/// Runs one seed on the current thread.
pub fn run(seed: u64, options: &Options) -> std::io::Result<Outcome> {
    world::run(seed, options.verbose, async |world| simulate(world, seed, options).await)
}

async fn simulate(world: World, seed: u64, options: &Options) -> Outcome {
    let mut prng = world.prng();
    let plan = Plan::draw(&mut prng, options.peers);
    let history = History::new(&world);
    let group = Group::new(&world, &history, plan.clone());
    group.form().await;

    let until = world.clock().nanos() + nanos(plan.fault_phase);
    for number in 0..plan.clients {
        world.spawn(clients::run_client(group.clone(), number, prng.fork(), until));
    }
    let grants = locks::Grants::default();
    for number in 0..plan.lock_clients {
        world.spawn(locks::run_client(group.clone(), number, grants.clone(), prng.fork(), until));
    }
    *group.is_fault_phase.lock() = true;
    let faults = nemesis::run(group.clone(), prng.fork(), until, seed.is_multiple_of(3)).await;
    *group.is_fault_phase.lock() = false;
    final_checks::run(&group, prng).await;

    for failure in world.failures() {
        history.record_violation(Property::Sound, failure);
    }
    let counts = history.counts();
    Outcome {
        seed,
        digest: world.digest(),
        violations: history.violations(),
        peers: plan.peers,
        writes: counts.writes,
        reads: counts.reads,
        entries: counts.entries,
        snapshots: counts.snapshots,
        faults,
        duration: Duration::from_nanos(world.clock().nanos()),
        lines: world.lines(),
    }
}
