//! Runs the real engine and planner on three simulated computers. `TWO_WAY_SEEDS` sets the number of
//! histories.

mod folder_moves;
mod run;
mod shares;
mod sides;
mod world;

use protocol_base::fault_injection::{Bug, inject};

use self::run::{Run, Violation};
use self::world::{COMPUTERS, World};

const DEFAULT_SEEDS: u64 = 150;
/// The most histories in which to look for an injected bug.
const SEARCH_SEEDS: u64 = 2000;

fn simulate(seed: u64, has_one_writer: bool) -> Result<(), (Violation, String)> {
    let mut run = Run::new(World::new(seed, has_one_writer));
    let result = (0..60 + seed % 8 * 60).try_for_each(|_| run.step()).and_then(|()| run.converge());
    result.map_err(|violation| (violation, run.world.borrow().trace.join("\n")))
}

fn check_seeds(has_one_writer: bool) {
    let seeds = std::env::var_os("TWO_WAY_SEEDS")
        .map_or(DEFAULT_SEEDS, |it| it.to_str().unwrap().parse().unwrap());
    let failures: Vec<_> =
        (0..seeds).filter_map(|seed| Some((seed, simulate(seed, has_one_writer).err()?))).collect();
    if let Some((seed, (violation, trace))) =
        failures.iter().min_by_key(|(_, (_, trace))| trace.len())
    {
        let all: Vec<_> = failures.iter().map(|(seed, (violation, _))| (seed, violation)).collect();
        panic!("{trace}\nseed {seed}: {violation:?}, the shortest of {all:?}");
    }
}

#[test]
#[ignore = "long"]
fn three_computers_converge_and_lose_no_saved_content() {
    check_seeds(false);
}

#[test]
fn kills_and_lost_responses_never_disturb_the_only_writer() {
    check_seeds(true);
}

#[test]
#[ignore = "long"]
fn a_kill_at_each_step_of_a_sync_loses_nothing() {
    for step in 0.. {
        let mut run = Run::new(World::new(1, false));
        for kill_countdown in [None, Some(step)] {
            (0..9).for_each(|count| run.world.borrow_mut().edit(count % COMPUTERS, None));
            run.world.borrow_mut().kill_countdown = kill_countdown;
            assert_eq!(
                run.converge(),
                Ok(()),
                "step {step}\n{}",
                run.world.borrow().trace.join("\n")
            );
        }
        if run.world.borrow().kill_countdown.is_some() {
            assert!(step > 100, "the sync had only {step} steps");
            break;
        }
    }
}

#[test]
#[ignore = "long"]
fn the_oracle_finds_each_injected_bug() {
    for (bug, expected) in [
        (Bug::DiscardUnchecked, Violation::LostContent),
        (Bug::DeletionBeatsEdit, Violation::LostContent),
        (Bug::RecordBeforeFlush, Violation::LostContent),
        (Bug::KeepBaseAfterRecovery, Violation::LostContent),
        (Bug::ForgetInterruptedUploads, Violation::DisturbedOnlyWriter),
    ] {
        let has_one_writer = expected == Violation::DisturbedOnlyWriter;
        let injected = inject([bug]);
        let seed = (0..SEARCH_SEEDS).find(|seed| {
            simulate(*seed, has_one_writer).is_err_and(|(found, _)| found == expected)
        });
        drop(injected);
        assert!(
            seed.is_some_and(|seed| simulate(seed, has_one_writer).is_ok()),
            "{bug:?}: {seed:?}"
        );
    }
}
