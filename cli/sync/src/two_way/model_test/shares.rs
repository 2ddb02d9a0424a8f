//! Histories in which the folder is a share that moves, is revoked or is read-only, or in which
//! its subfolders are shared.

use cli_plan::two_way::base::RemoteObject;

use super::check;
use super::run::{Run, Violation};
use super::world::{Request, Share, World, object};

const SEEDS: u64 = 40;
const STEPS: usize = 400;
/// The computer that may only read.
const READER: usize = 2;

/// Lets a growing part of the folder vanish from its listings for a while, as during a move.
fn simulate_moves(run: &mut Run) -> Result<(), Violation> {
    for _ in 0..STEPS {
        let mut world = run.world.borrow_mut();
        world.hidden_objects = match world.random.below(60) {
            0 => Some(world.hidden_objects.unwrap_or(0).saturating_add(1)),
            1 => Some(usize::MAX),
            2..=4 => None,
            _ => world.hidden_objects,
        };
        drop(world);
        run.step()?;
    }
    run.world.borrow_mut().hidden_objects = None;
    run.converge()
}

fn simulate_reader(run: &mut Run) -> Result<(), Violation> {
    run.world.borrow_mut().computers[READER].is_read_only = true;
    (0..STEPS).try_for_each(|_| run.step())?;
    // The reader keeps its own changes, so it may have more than the others, but never less.
    match run.converge() {
        Ok(()) | Err(Violation::Diverged) => {}
        Err(violation) => return Err(violation),
    }
    let world = run.world.borrow();
    let disk = &world.computers[READER].disk;
    if !world.objects.keys().all(|key| disk.contains_key(key.trim_end_matches('/'))) {
        return Err(Violation::Diverged);
    }
    drop(world);
    // A change of access starts a new session.
    run.kill(READER);
    run.world.borrow_mut().computers[READER].is_read_only = false;
    run.converge()
}

/// Shares two of three folders. Their owner then renames, replaces and edits them at random.
pub(super) fn reused_names(run: &mut Run) -> Result<(), Violation> {
    for path in ["a/a", "a/b/c", "b/a", "c/d"] {
        run.world.borrow_mut().save(0, path);
    }
    run.converge()?;
    for folder in ["a", "c"] {
        let mut world = run.world.borrow_mut();
        let prefix = format!("{folder}/");
        let object = Some(RemoteObject { size: 0, ..object(world.new_content(), None, None) });
        world
            .apply("a share", Request::Write { key: prefix.clone(), expected: None, object })
            .unwrap();
        let directory = world.computers[0].folder_ids[folder];
        world.shares.push(Share { prefix, directory, content: [].into() });
        world.note_shared_content();
    }
    run.steps(300)?;
    run.converge()
}

#[test]
fn a_moving_or_revoked_share_deletes_no_local_file() {
    check(SEEDS, true, simulate_moves);
}

#[test]
fn the_oracle_finds_a_move_that_is_taken_for_deletions() {
    assert!((0..SEEDS).any(|seed| {
        let mut run = Run::new(World::new(seed, true));
        run.world.borrow_mut().reports_unusable_share = false;
        simulate_moves(&mut run) == Err(Violation::DisturbedOnlyWriter)
    }));
}

#[test]
fn a_reader_sends_nothing_and_keeps_its_changes_until_it_may_write() {
    check(SEEDS, false, simulate_reader);
}
