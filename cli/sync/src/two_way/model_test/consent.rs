//! Histories in which a change must not travel: old deletions, bursts and files that were ignored.

use cli_plan::two_way::ignore::IGNORE_FILE;
use cli_plan::two_way::ledger::Flag;
use cli_plan::two_way::{Reason, Target};

use super::run::{Run, Violation};

const FILES: usize = 24;

fn start(run: &mut Run, paths: impl IntoIterator<Item = String>) -> Result<(), Violation> {
    run.world.borrow_mut().has_disasters = false;
    for path in paths {
        run.world.borrow_mut().save(0, &path);
    }
    run.converge()
}

/// A file is deleted while its folder is removed or read-only. It stays wanted.
pub(super) fn unsent_deletion(run: &mut Run) -> Result<(), Violation> {
    start(run, ["p/kept".to_owned()])?;
    let is_removed = run.world.borrow_mut().random.chance(1, 2);
    run.world.borrow_mut().computers[1].is_read_only = !is_removed;
    run.converge()?;
    run.kill(1);
    let mut world = run.world.borrow_mut();
    world.computers[1].take("p");
    world.computers[1].is_read_only = false;
    world.computers[1].was_removed = is_removed;
    drop(world);
    run.steps(100)?;
    run.converge()
}

pub(super) fn deleted_ignore_file(run: &mut Run) -> Result<(), Violation> {
    start(run, [IGNORE_FILE.to_owned()])?;
    let mut world = run.world.borrow_mut();
    world.wanted.clear();
    let secret = world.save(1, "private/salary");
    world.computers[1].durable = world.computers[1].disk.clone();
    world.computers[0].take(IGNORE_FILE);
    world.computers[0].durable = world.computers[0].disk.clone();
    world.unanswered = vec![Reason::Unignored];
    drop(world);
    run.steps(200)?;
    run.settle()?;
    if run.world.borrow().uploaded.contains(&secret) {
        return Err(Violation::Exposed);
    }
    run.world.borrow_mut().unanswered.clear();
    run.converge()
}

/// Deletes or encrypts every file, with syncs and kills in between, and then undoes that.
pub(super) fn undone_burst(run: &mut Run) -> Result<(), Violation> {
    let paths = || (0..FILES).map(|number| format!("p{}/{number}", number % 3));
    start(run, paths())?;
    let mut world = run.world.borrow_mut();
    let originals = world.wanted.clone();
    let kind = world.random.below(4);
    world.unanswered = vec![Reason::Deletions(Target::Remote), Reason::Rewrites(Target::Remote)];
    // The user may answer before the sync has heard of the last files.
    let noticed = FILES - world.random.index(3).unwrap();
    drop(world);
    for (count, path) in (1..).zip(paths()) {
        let mut world = run.world.borrow_mut();
        let locked = format!("{path}.locked");
        if kind > 0 {
            world.save(0, if kind == 1 { &locked } else { &path });
        }
        match kind {
            0 | 1 => drop(world.computers[0].take(&path)),
            2 => world.computers[0].rename(&path, &locked).unwrap(),
            _ => {}
        }
        // Power cuts must leave enough damage for a mass change.
        if count > FILES / 3 {
            world.computers[0].durable = world.computers[0].disk.clone();
        }
        let pause = world.random.below(6);
        drop(world);
        match pause {
            _ if count == noticed => run.settle()?,
            _ if count > noticed => {}
            0 => run.kill(0),
            1 | 2 => run.settle()?,
            _ => {}
        }
    }
    let mut world = run.world.borrow_mut();
    world.wanted = originals;
    world.unanswered.clear();
    world.undoes_bursts = true;
    let late = std::mem::take(&mut world.computers[0].events);
    drop(world);
    run.settle()?;
    run.world.borrow_mut().computers[0].events.extend(late);
    run.converge()?;
    let count = run.world.borrow().computers[2].visible().filter(|(_, it)| it.is_some()).count();
    if count == FILES { Ok(()) } else { Err(Violation::Diverged) }
}

/// A computer skips a symlink in a folder that another has deleted, and is then upgraded.
pub(super) fn skipped_symlink(run: &mut Run) -> Result<(), Violation> {
    run.world.borrow_mut().has_disasters = false;
    ["pa/file", "pb/file"].into_iter().for_each(|path| _ = run.world.borrow_mut().save(0, path));
    run.converge()?;
    run.kill(1);
    run.switched_off = Some(1);
    let mut world = run.world.borrow_mut();
    world.wanted.clear();
    world.computers[0].take("pa");
    world.computers[0].durable = world.computers[0].disk.clone();
    for path in ["pa/link", "pb/link"] {
        let target = world.new_content();
        let link = world.new_file(target).with_kind(true);
        world.computers[1].put(path, Some(link)).unwrap();
    }
    world.computers[1].durable = world.computers[1].disk.clone();
    world.computers[1].ledger.flags.remove(&Flag::Symlinks);
    world.unanswered = vec![Reason::Unignored];
    drop(world);
    super::late_edits::reconnect(run)?;
    let mut world = run.world.borrow_mut();
    if world.objects.keys().any(|key| key.starts_with("pa/"))
        || !world.objects.contains_key("pb/link")
    {
        return Err(Violation::Misplaced);
    }
    world.unanswered.clear();
    drop(world);
    run.converge()
}
