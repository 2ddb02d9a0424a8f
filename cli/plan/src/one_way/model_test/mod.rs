//! Drives the planner and a watch's backlog through seeded histories of edits and faults.
//!
//! `world` generates the history, `run` performs the planner's steps on it, and `oracle` judges the
//! result from facts that the planner cannot see.

mod oracle;
mod run;
mod world;

use protocol_base::fault_injection::{Bug, inject};

use self::oracle::Violation;
use self::world::World;

const SEEDS: u64 = 1500;
const ROUNDS: usize = 25;

fn simulate(seed: u64) -> Result<(), Violation> {
    let mut world = World::new(seed);
    for _ in 0..ROUNDS {
        for _ in 0..world.random.below(4) {
            world.edit();
        }
        world.disturb();
        let scope = world.next_scope();
        world.run(scope.as_ref())?;
    }
    world.end_faults();
    // The watch must catch up by itself, without the hourly full pass.
    for _ in 0..ROUNDS {
        let scope = world.next_scope();
        world.run(scope.as_ref())?;
    }
    world.check_equal().map_err(|_| Violation::NeverConverged)
}

#[test]
fn no_run_loses_content_or_reports_success_wrongly() {
    for seed in 0..SEEDS {
        assert_eq!(simulate(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_oracle_finds_each_injected_bug() {
    for (bug, expected) in [
        (Bug::TrustEqualCid, Violation::UnreadableAfterSuccess),
        (Bug::TrustOlderSource, Violation::DestroyedLastCopy),
        (Bug::DeleteUncopied, Violation::DestroyedUncopyable),
        (Bug::DeleteUncopied, Violation::DeletedOnlyName),
    ] {
        let _injected = inject([bug, Bug::Unguarded]);
        assert!((0..SEEDS).any(|seed| simulate(seed) == Err(expected)), "{bug:?} {expected:?}");
    }
}
