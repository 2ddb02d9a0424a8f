//! Interleaves the engines of three watching computers with edits and disasters, and judges the result.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};

use cli_base::target::parents;
use cli_plan::two_way::Reason;
use cli_plan::two_way::ignore::IgnoreRules;
use cli_plan::two_way::ledger::Ledger;
use cli_transfer::jobs::Jobs;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use protocol_base::Cid;

use super::super::engine::{Engine, EngineSettings, Event, Round};
use super::sides::ModelSide;
use super::world::{COMPUTERS, ModelFile, World, confines, is_within};

/// The rounds of each computer after the last fault.
const CALM_ROUNDS_MAX: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    LostContent,
    NeverQuiet,
    Diverged,
    /// A group has files that no program left together.
    MixedGroup,
    /// Someone can read content that was never shared with them.
    Exposed,
    /// Work is at a path that follows from no move that someone made.
    Misplaced,
    /// A recovery has left a file damaged or outdated, and has not said so.
    WrongVersion,
    /// Only one computer was edited, yet the sync made a conflict copy there or undid a change.
    DisturbedOnlyWriter,
}

struct Process {
    engine: Rc<Engine<ModelSide, ModelSide>>,
    /// The round and the backlog's batch that are in progress. Each yields whether it did anything.
    tasks: [Option<LocalBoxFuture<'static, bool>>; 2],
}

pub(super) struct Run {
    pub(super) world: Rc<RefCell<World>>,
    processes: [Option<Process>; COMPUTERS],
    /// A computer whose sync does not run.
    pub(super) switched_off: Option<usize>,
}

async fn round(engine: Rc<Engine<ModelSide, ModelSide>>) -> bool {
    let ModelSide { world, index, .. } = &engine.local;
    if world.borrow().computers[*index].was_removed {
        let is_failed = engine.forget_deletions().is_err();
        world.borrow_mut().computers[*index].was_removed = is_failed;
        return true;
    }
    let events = std::mem::take(&mut world.borrow_mut().computers[*index].events);
    for path in events {
        let mut world = world.borrow_mut();
        match world.misfortune(6) {
            true => drop(world.computers[*index].events.insert(path)),
            false => engine.agenda.borrow_mut().change(&path),
        }
    }
    // A sync without --watch has no events to make it wait.
    let is_blind = world.borrow_mut().misfortune(3);
    let is_unsettled = |path: &str| {
        !is_blind && world.borrow().computers[*index].events.iter().any(|it| is_within(path, it))
    };
    let Ok(round) = Box::pin(engine.round(&is_unsettled)).await else { return true };
    let waiting = engine.agenda.borrow().waiting();
    world.borrow_mut().trace.extend(waiting.iter().map(|it| format!("sync {index} holds {it:?}")));
    let answer =
        waiting.into_keys().find_map(|it| Some((it, answer(&mut world.borrow_mut(), it)?)));
    if let Some((reason, is_confirmed)) = answer {
        world.borrow_mut().trace.push(format!("user {index} confirms {reason:?}: {is_confirmed}"));
        drop(Box::pin(engine.decide(reason, is_confirmed)).await);
        for event in std::mem::take(&mut engine.agenda.borrow_mut().events) {
            if let Event::NotRestored(fault) = event {
                world.borrow_mut().doubts.push(fault.detail);
            }
        }
    }
    if answer.is_some() || round != Round::Quiet {
        return true;
    }
    for (path, fault) in &engine.agenda.borrow().failures {
        world.borrow_mut().trace.push(format!("sync {index} fails at {path}: {fault}"));
    }
    let is_done = engine.agenda.borrow().is_done();
    engine.agenda.borrow_mut().retry_failures();
    let rests = world.borrow().unanswered.is_empty();
    (rests && engine.rest().is_err()) || !is_done
}

/// Returns whether the user confirms or merges, if the user answers.
fn answer(world: &mut World, reason: Reason) -> Option<bool> {
    match reason {
        _ if world.unanswered.contains(&reason) => None,
        Reason::Open | Reason::NoRoom(_) => None,
        Reason::Incomplete => world.accepts_incomplete.then_some(true),
        Reason::Deletions(_) if !world.has_one_writer && world.misfortune(2) => Some(false),
        Reason::Deletions(_) | Reason::Rewrites(_) => Some(!world.undoes_bursts),
        Reason::Unignored | Reason::NewReaders => Some(true),
        Reason::Outdated => Some(false),
    }
}

impl Run {
    pub(super) fn new(world: World) -> Self {
        Self {
            world: Rc::new(RefCell::new(world)),
            processes: Default::default(),
            switched_off: None,
        }
    }

    /// Advances one task of a computer. When it ends, returns whether it did anything.
    pub(super) fn poll(&mut self, index: usize, lane: usize) -> Option<bool> {
        if self.switched_off == Some(index) {
            return Some(false);
        }
        let process = self.processes[index].get_or_insert_with(|| {
            let side = ModelSide {
                world: Rc::clone(&self.world),
                index,
                listing: RefCell::default(),
                folder_moves: RefCell::default(),
            };
            let mut world = self.world.borrow_mut();
            let round_bytes_max = [None, Some(0), Some(1)][world.random.index(3).unwrap()];
            let settings = EngineSettings {
                jobs: Jobs::at_most(3),
                max_delete: None,
                checksum: false,
                round_bytes_max,
            };
            let engine =
                Engine::new(side.clone(), side, world.computers[index].ledger.clone(), settings);
            Process { engine: Rc::new(engine), tasks: [None, None] }
        });
        let engine = Rc::clone(&process.engine);
        let task = process.tasks[lane].get_or_insert_with(|| match lane {
            0 => round(engine).boxed_local(),
            _ => async move { engine.transfer_backlog().await.unwrap_or(true) }.boxed_local(),
        });
        let polled = task.poll_unpin(&mut Context::from_waker(Waker::noop()));
        if self.world.borrow().computers[index].is_killed {
            self.kill(index);
            return Some(true);
        }
        let std::task::Poll::Ready(has_acted) = polled else { return None };
        process.tasks[lane] = None;
        Some(has_acted)
    }

    pub(super) fn kill(&mut self, index: usize) {
        self.processes[index] = None;
        let world = &mut *self.world.borrow_mut();
        let is_power_cut = (!world.has_one_writer || index > 0) && world.random.chance(1, 3);
        world.trace.push(format!("sync {index} is killed; power cut: {is_power_cut}"));
        let computer = &mut world.computers[index];
        computer.is_killed = false;
        if is_power_cut {
            computer.handle = None;
            let before = std::mem::replace(&mut computer.disk, computer.durable.clone());
            // No sync can keep a save that reached neither the disk nor the cluster.
            let is_kept = |cid: Cid| {
                world.uploaded.contains(&cid)
                    || computer.disk.values().flatten().any(|it| it.cid == cid)
            };
            for file in before.values().flatten().filter(|file| !is_kept(file.cid)) {
                world.wanted.remove(&file.cid);
            }
        }
    }

    pub(super) fn steps(&mut self, count: u64) -> Result<(), Violation> {
        self.world.borrow_mut().has_faults = true;
        (0..count).try_for_each(|_| self.step())
    }

    /// Lets one random thing happen.
    pub(super) fn step(&mut self) -> Result<(), Violation> {
        let mut world = self.world.borrow_mut();
        let index = world.random.index(COMPUTERS).unwrap();
        let is_shared = !world.has_one_writer;
        match world.random.below(400) {
            0..30 => world.edit(if is_shared { index } else { 0 }, None),
            30..36 if is_shared => world.edit_bucket(),
            36..48 => world.computers[index].is_offline = world.random.chance(1, 4),
            48..60 if is_shared && world.has_disasters => {
                drop(world.delayed.pop().map(|request| world.apply("a late request", request)))
            }
            60 if is_shared => {
                let rules = ["", "b", "/a"][world.random.index(3).unwrap()];
                world.trace.push(format!("user {index} ignores {rules:?}"));
                world.computers[index].rules =
                    Arc::new(IgnoreRules::parse(rules.as_bytes()).unwrap());
            }
            61..64 => {
                world.backup = world.objects.clone();
                world.computers[index].backup = world.computers[index]
                    .visible()
                    .map(|(path, it)| (path.clone(), *it))
                    .collect();
            }
            65..68 => world.computers[index].capacity = world.random.index(12).filter(|it| *it < 6),
            64 if is_shared && world.has_disasters => {
                drop(world);
                self.disaster(index)?;
            }
            choice => {
                drop(world);
                self.poll(index, usize::from(choice % 3 == 0));
            }
        }
        Ok(())
    }

    fn disaster(&mut self, index: usize) -> Result<(), Violation> {
        (0..COMPUTERS).for_each(|index| self.kill(index));
        let world = &mut *self.world.borrow_mut();
        let in_bucket =
            |world: &World| world.objects.values().map(|it| it.cid).collect::<BTreeSet<_>>();
        let on_disks =
            world.computers.iter().flat_map(|it| it.disk.values().flatten()).map(|it| it.cid);
        check_kept(world, &on_disks.chain(in_bucket(world)).collect())?;
        let kind = ["recovers the cluster", "loses the state", "restores the folder"]
            [world.random.index(3).unwrap()];
        world.trace.push(format!("user {index} {kind}"));
        let computer = &mut world.computers[index];
        if kind == "recovers the cluster" {
            world.objects = world.backup.clone();
            world.recoveries += 1;
            world.changes.clear();
            world.delayed.clear();
        } else {
            computer.ledger = Ledger::default();
            computer.disk.retain(|path, _| !path.starts_with(".shoal"));
            if kind == "restores the folder" {
                computer.disk = computer.backup.clone();
            }
        }
        // The sync must keep whatever the disaster itself has left.
        let mut surviving = in_bucket(world);
        for computer in &mut world.computers {
            computer.durable = computer.disk.clone();
            surviving.extend(computer.visible().filter_map(|(_, entry)| Some(entry.as_ref()?.cid)));
        }
        world.wanted.retain(|cid| surviving.contains(cid));
        Ok(())
    }

    /// Ends the faults, and checks that the watches converge without a restart or a full scan.
    pub(super) fn converge(&mut self) -> Result<(), Violation> {
        self.settle()?;
        if self.world.borrow().has_disasters {
            self.world.borrow_mut().accepts_incomplete = true;
            self.settle()?;
        }
        check_equal(&mut self.world.borrow_mut())
    }

    /// Ends the faults, and runs the watches until they are quiet.
    pub(super) fn settle(&mut self) -> Result<(), Violation> {
        let mut world = self.world.borrow_mut();
        world.has_faults = false;
        world.trace.push("the faults end".to_owned());
        for computer in &mut world.computers {
            computer.is_offline = false;
            computer.handle = None;
            computer.capacity = None;
            if computer.rules.ignores_key("a/b") {
                computer.rules = Arc::default();
            }
        }
        drop(world);
        let mut quiet_rounds = 0;
        for _ in 0..CALM_ROUNDS_MAX {
            let mut has_acted = false;
            for index in 0..COMPUTERS {
                let mut results = [None, None];
                while results.contains(&None) {
                    results = [0, 1].map(|lane| results[lane].or_else(|| self.poll(index, lane)));
                }
                has_acted |= results.contains(&Some(true));
            }
            quiet_rounds = if has_acted { 0 } else { quiet_rounds + 1 };
            if quiet_rounds == 2 {
                return self.world.borrow().violation.map_or(Ok(()), Err);
            }
        }
        Err(Violation::NeverQuiet)
    }
}

fn check_kept(world: &mut World, present: &BTreeSet<Cid>) -> Result<(), Violation> {
    let Some(lost) = world.wanted.difference(present).next() else { return Ok(()) };
    world.trace.push(format!("{lost} is lost"));
    Err(Violation::LostContent)
}

fn check_equal(world: &mut World) -> Result<(), Violation> {
    let mut expected = BTreeSet::new();
    for (key, object) in &world.objects {
        expected.extend(parents(key).map(|folder| (folder, None)));
        if !key.ends_with('/') {
            let labels = (object.modified, object.executable().or(Some(false)));
            expected.insert((key, Some((object.cid, (!object.is_symlink()).then_some(labels)))));
        }
    }
    for (index, computer) in world.computers.iter().enumerate() {
        let found = computer.visible().map(|(path, entry)| {
            let object = world.objects.get(path);
            let has_time = object.is_some_and(|it| it.modified.is_some());
            let describe = |file: ModelFile| {
                let labels = (has_time.then_some(file.metadata.modified), file.metadata.executable);
                let is_confined =
                    confines(index, path, file.cid) && object.is_some_and(|it| it.is_symlink());
                (file.cid, (!file.is_symlink && !is_confined).then_some(labels))
            };
            (path.as_str(), entry.map(describe))
        });
        let found: BTreeSet<_> = found.collect();
        if found != expected {
            world.trace.push(format!(
                "computer {index} has {:?} and lacks {:?}",
                &found - &expected,
                &expected - &found
            ));
            return Err(Violation::Diverged);
        }
        let is_planted = |(path, entry): &(&String, &Option<ModelFile>)| {
            entry.is_some_and(|it| {
                it.is_symlink
                    && confines(index, path, it.cid)
                    && !computer.own_links.contains(&it.cid)
            })
        };
        if let Some((path, _)) = computer.visible().find(is_planted) {
            world.trace.push(format!("computer {index} follows the symlink {path}"));
            return Err(Violation::Exposed);
        }
    }
    if world.has_one_writer && world.computers[0].was_changed {
        return Err(Violation::DisturbedOnlyWriter);
    }
    // The trash does not count: nobody would look there for a file that they did not delete.
    check_kept(world, &world.objects.values().map(|object| object.cid).collect())
}
