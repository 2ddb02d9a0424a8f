//! Runs the real engine and planner on three simulated computers. `TWO_WAY_SEEDS` sets the number of
//! histories.

mod consent;
mod days;
mod folder_moves;
mod late_edits;
mod programs;
mod ransomware;
mod run;
mod shares;
mod sides;
mod world;

use protocol_base::fault_injection::{Bug, inject};

use self::run::{Run, Violation};
use self::world::{COMPUTERS, World};

const DEFAULT_SEEDS: u64 = 150;
const REPORTS_MAX: usize = 3;
const QUICK_SEEDS: u64 = 20;
/// The most histories in which to look for an injected bug.
const SEARCH_SEEDS: u64 = 2000;

type History = fn(&mut Run) -> Result<(), Violation>;

fn random_edits(run: &mut Run) -> Result<(), Violation> {
    let count = 60 + run.world.borrow_mut().random.below(8) * 60;
    run.steps(count)?;
    run.converge()
}

fn simulate(seed: u64, has_one_writer: bool, history: History) -> Result<(), (Violation, String)> {
    let mut run = Run::new(World::new(seed, has_one_writer));
    let result = history(&mut run);
    result.map_err(|violation| (violation, run.world.borrow().trace.join("\n")))
}

fn check(seeds: u64, has_one_writer: bool, history: History) {
    let seeds =
        std::env::var_os("TWO_WAY_SEEDS").map_or(seeds, |it| it.to_str().unwrap().parse().unwrap());
    let failures: Vec<_> = (0..seeds)
        .filter_map(|seed| Some((seed, simulate(seed, has_one_writer, history).err()?)))
        .collect();
    let reports = failures
        .iter()
        .map(|(seed, (violation, trace))| format!("{trace}\nseed {seed}: {violation:?}\n"));
    let mut reports: Vec<String> = reports.collect();
    reports.sort_by_key(String::len);
    reports.truncate(REPORTS_MAX);
    assert!(failures.is_empty(), "{}the shortest of {} failures", reports.concat(), failures.len());
}

#[test]
#[ignore = "long"]
fn three_computers_converge_and_lose_no_saved_content() {
    check(DEFAULT_SEEDS, false, random_edits);
}

#[test]
#[ignore = "long"]
fn groups_converge_although_their_files_are_edited_singly() {
    check(DEFAULT_SEEDS, false, programs::careless_edits);
}

#[test]
fn programs_see_only_whole_groups_and_lose_no_commit() {
    check(QUICK_SEEDS, false, programs::databases_and_repositories);
}

#[test]
#[ignore = "long"]
fn stored_repositories_stay_whole_in_rare_races() {
    check(DEFAULT_SEEDS, false, programs::databases_and_repositories);
}

#[test]
fn a_share_never_shows_another_directory() {
    check(QUICK_SEEDS, true, shares::reused_names);
}

#[test]
fn a_deletion_that_was_not_sent_stays_unsent() {
    check(QUICK_SEEDS, false, consent::unsent_deletion);
}

#[test]
fn a_file_that_another_computer_unignores_needs_consent() {
    check(QUICK_SEEDS, false, consent::deleted_ignore_file);
}

#[test]
fn an_upgrade_brings_back_no_folder_for_its_symlinks() {
    check(QUICK_SEEDS, false, consent::skipped_symlink);
}

#[test]
fn a_burst_is_undone_from_its_first_file() {
    check(QUICK_SEEDS, false, consent::undone_burst);
}

#[test]
fn kills_and_lost_responses_never_disturb_the_only_writer() {
    check(DEFAULT_SEEDS, true, random_edits);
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
#[should_panic(expected = "broken invariant: a two-way sync deletes only synced content")]
fn a_deletion_that_beats_an_edit_stops_at_its_invariant() {
    let _bugs = inject([Bug::DeletionBeatsEdit]);
    (0..SEARCH_SEEDS).for_each(|seed| drop(simulate(seed, false, random_edits)));
}

#[test]
#[ignore = "long"]
fn the_oracle_finds_each_injected_bug() {
    let cases: [(Bug, Violation, History); _] = [
        (Bug::DiscardUnchecked, Violation::LostContent, random_edits),
        (Bug::DeletionBeatsEdit, Violation::LostContent, random_edits),
        (Bug::RecordBeforeFlush, Violation::LostContent, random_edits),
        (Bug::KeepBaseAfterRecovery, Violation::LostContent, random_edits),
        (Bug::ForgetInterruptedUploads, Violation::DisturbedOnlyWriter, random_edits),
        (Bug::ReplaceOpenFiles, Violation::LostContent, programs::databases_and_repositories),
        (Bug::SendOldDeletions, Violation::LostContent, consent::unsent_deletion),
        (Bug::TrustFolderName, Violation::Exposed, shares::reused_names),
    ];
    for (bug, expected, history) in cases {
        let has_one_writer = expected != Violation::LostContent;
        let injected = inject([bug, Bug::Unguarded]);
        let seed = (0..SEARCH_SEEDS).find(|seed| {
            simulate(*seed, has_one_writer, history).is_err_and(|(found, _)| found == expected)
        });
        drop(injected);
        assert!(
            seed.is_some_and(|seed| simulate(seed, has_one_writer, history).is_ok()),
            "{bug:?}: {seed:?}"
        );
    }
}
