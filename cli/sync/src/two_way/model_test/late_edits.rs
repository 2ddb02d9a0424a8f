//! Histories in which a computer is off while files are edited, moved, deleted and shared.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use cli_plan::two_way::{Reason, below};
use protocol_base::Cid;

use super::run::{Run, Violation};
use super::world::{COMPUTERS, Request, World, is_within};
use super::{History, check, simulate};

const SEEDS: u64 = 60;
const LAPTOP: usize = 1;
const OTHER_USER: &str = "another user";
const FILE: &str = "pa/file";

/// The life of one file in the bucket.
#[derive(Default)]
struct Trail {
    key: Option<String>,
    versions: BTreeMap<u64, (String, Cid)>,
    /// The links through which each former name could be read when the file left it.
    readers: BTreeMap<String, BTreeSet<&'static str>>,
    was_moved_by_other: bool,
}

struct Arrival {
    from: String,
    to: String,
    /// The first version of the rename, and the end of its versions once it is reported.
    start: u64,
    end: Option<u64>,
}

/// What the cluster knows about moves and links.
#[derive(Default)]
pub(super) struct Lineage {
    trails: Vec<Trail>,
    /// The folders that got their first file from another one, oldest first.
    arrivals: Vec<Arrival>,
    /// The prefixes that have a link.
    links: BTreeSet<&'static str>,
    /// A link that is created between a lookup and its write.
    racing_link: Option<&'static str>,
    /// The content that no link may serve. Only the oracle reads it.
    private: BTreeSet<Cid>,
    pub(super) ignores_lookups: bool,
    /// As in an unversioned bucket, or after the records have expired.
    pub(super) keeps_no_records: bool,
    pub(super) ignores_guards: bool,
}

impl Lineage {
    fn readers(&self, key: &str) -> BTreeSet<&'static str> {
        self.links.iter().copied().filter(|link| key.starts_with(link)).collect()
    }

    fn at(&mut self, key: &str) -> &mut Trail {
        let found = self.trails.iter().position(|it| it.key.as_deref() == Some(key));
        let index = found.unwrap_or_else(|| {
            self.trails.push(Trail { key: Some(key.to_owned()), ..Trail::default() });
            self.trails.len() - 1
        });
        &mut self.trails[index]
    }

    fn leave(&mut self, key: &str, to: Option<&str>) -> &mut Trail {
        let readers = self.readers(key);
        let trail = self.at(key);
        trail.readers.insert(key.to_owned(), readers);
        trail.key = to.map(str::to_owned);
        trail
    }

    pub(super) fn note_move(&mut self, from: &str, to: &str, actor: &str) {
        self.leave(from, Some(to)).was_moved_by_other |= actor == OTHER_USER;
    }

    pub(super) fn note_write(&mut self, key: &str, content: Option<Cid>, version: u64) {
        match content {
            Some(cid) => _ = self.at(key).versions.insert(version, (key.to_owned(), cid)),
            None => _ = self.leave(key, None),
        }
    }

    pub(super) fn overtake(&mut self) {
        self.links.extend(self.racing_link.take());
    }

    pub(super) fn exposes(&self, key: &str, content: Cid) -> bool {
        self.private.contains(&content) && !self.readers(key).is_empty()
    }
}

impl World {
    fn has_files(&self, folder: &str) -> bool {
        self.objects.range(below(folder)).any(|(key, _)| !key.ends_with('/'))
    }

    /// Notes the folders to which a move is about to give their first file.
    pub(super) fn note_arrivals(&mut self, old_key: &str, new_key: &str) {
        for from in parents(old_key).filter(|_| !old_key.ends_with('/')) {
            if let Some(to) =
                new_key.strip_suffix(&old_key[from.len()..]).filter(|it| !self.has_files(it))
            {
                let (from, to, start) = (from.to_owned(), to.to_owned(), self.next_number());
                self.lineage.arrivals.push(Arrival { from, to, start, end: None });
            }
        }
    }

    pub(super) fn report_rename(&mut self, from: &str, to: &str) {
        let end = (!self.has_files(from)).then(|| self.next_number());
        let newest = self.lineage.arrivals.iter_mut().rfind(|it| it.to == to);
        if let Some(arrival) = newest.filter(|it| it.from == from && it.end.is_none()) {
            arrival.end = end;
        }
    }

    pub(super) fn recorded_rename(&self, folder: &str, version: u64) -> Option<String> {
        let Lineage { trails, arrivals, keeps_no_records, .. } = &self.lineage;
        let trail = trails.iter().find(|it| it.versions.contains_key(&version))?;
        let mut name = folder.to_owned();
        for (version, (key, _)) in trail.versions.range(version..) {
            let rename = arrivals.iter().find(|it| {
                (it.start..it.end.unwrap_or(0)).contains(version)
                    && is_within(&name, &it.from)
                    && is_within(key, &it.to)
            });
            if let Some(Arrival { from, to, .. }) = rename {
                name = format!("{to}{}", &name[from.len()..]);
            }
            if !is_within(key, &name) {
                return None;
            }
        }
        (trail.key.is_some() && name != folder && !keeps_no_records).then_some(name)
    }

    pub(super) fn judge(&self, origin: &Origin, target: &str) -> LateEdit {
        let unknown = Trail::default();
        let trail = self.lineage.trails.iter().rfind(|trail| match origin.version {
            0 => trail.versions.values().any(|it| it.0 == origin.path && it.1 == origin.cid),
            version => trail.versions.contains_key(&version),
        });
        let trail = trail
            .filter(|it| !self.lineage.keeps_no_records || it.key.as_ref() == Some(&origin.path));
        let trail = trail.unwrap_or(&unknown);
        let earlier = trail.readers.get(&origin.path).cloned();
        let earlier = earlier.unwrap_or_else(|| self.lineage.readers(&origin.path));
        let is_own_move = trail.key.as_deref() == Some(target) && !trail.was_moved_by_other;
        LateEdit {
            origin: origin.clone(),
            current_path: trail.key.clone().filter(|key| self.objects.contains_key(key)),
            gains_readers: !is_own_move && !self.lineage.readers(target).is_subset(&earlier),
        }
    }

    /// Saves a file durably, in place or by replacing it.
    fn save_somehow(&mut self, index: usize, path: &str) -> Cid {
        if let Ok(old) = self.computers[index].file(path) {
            self.wanted.remove(&old.cid);
        }
        if self.random.chance(1, 2) {
            self.computers[index].take(path);
        }
        let content = self.save(index, path);
        self.computers[index].durable = self.computers[index].disk.clone();
        content
    }

    fn rename(&mut self, index: usize, from: &str, to: &str) {
        self.trace.push(format!("user {index} renames {from} to {to}"));
        self.computers[index].rename(from, to).unwrap();
        self.computers[index].durable = self.computers[index].disk.clone();
    }

    fn keys_of(&self, content: Cid) -> Vec<&str> {
        let objects = self.objects.iter().filter(|(_, object)| object.cid == content);
        objects.map(|(key, _)| key.as_str()).collect()
    }
}

fn start(run: &mut Run) -> Result<(), Violation> {
    run.world.borrow_mut().has_disasters = false;
    for path in [FILE, "pa/other", "pb/other"] {
        run.world.borrow_mut().save(0, path);
    }
    run.converge()?;
    run.kill(LAPTOP);
    run.switched_off = Some(LAPTOP);
    run.world.borrow_mut().unanswered = vec![Reason::NewReaders];
    Ok(())
}

/// Lets the laptop return among kills and lost requests.
pub(super) fn reconnect(run: &mut Run) -> Result<(), Violation> {
    run.settle()?;
    run.switched_off = None;
    run.world.borrow_mut().has_faults = true;
    for step in 0..120 {
        let index = run.world.borrow_mut().random.index(COMPUTERS).unwrap();
        run.poll(index, step % 2);
    }
    run.settle()
}

/// One computer moves the file or its folder, and another edits it. Either may be the one that is off.
fn edit_beside_a_move(run: &mut Run) -> Result<(), Violation> {
    start(run)?;
    let mut world = run.world.borrow_mut();
    let mover = world.random.index(2).unwrap();
    let visible = [(FILE, "pa/new"), (FILE, "pb/file"), ("pa", "pc"), ("pa", "pb/inner")];
    let hidden = [(FILE, "pb/.trash/file"), ("pa", "pb/.trash/pa"), ("pa", "pb/.old")];
    let moves = [&visible[..], &hidden].concat();
    let (from, to) = moves[world.random.index(moves.len()).unwrap()];
    world.rename(mover, from, to);
    let edit = world.save_somehow(1 - mover, FILE);
    drop(world);
    reconnect(run)?;
    run.converge()?;
    let world = run.world.borrow();
    if hidden.contains(&(from, to)) {
        return if world.keys_of(edit) == [FILE] { Ok(()) } else { Err(Violation::Misplaced) };
    }
    let has_followed = world.keys_of(edit) == [FILE.replacen(from, to, 1)];
    if has_followed && !world.objects.contains_key(FILE) {
        Ok(())
    } else {
        Err(Violation::Diverged)
    }
}

/// The laptop's edit was private, and a link now covers the place to which it would go.
fn edit_beside_a_new_link(run: &mut Run) -> Result<(), Violation> {
    start(run)?;
    let mut world = run.world.borrow_mut();
    let mut edit = world.save_somehow(LAPTOP, FILE);
    let kind = world.random.below(4);
    let is_moved_by_other = kind == 0;
    let version = world.objects[FILE].version;
    if is_moved_by_other {
        let request = Request::Move { from: FILE.into(), version, to: "pb/file".into() };
        world.apply(OTHER_USER, request).unwrap();
    } else if kind == 1 {
        world.rename(0, FILE, "pb/file");
    } else {
        world.computers[0].take(FILE);
    }
    drop(world);
    run.settle()?;
    let mut world = run.world.borrow_mut();
    if world.random.chance(1, 3) {
        world.save_somehow(0, FILE);
    }
    world.lineage.racing_link = Some(if is_moved_by_other { "pb/" } else { "pa/" });
    if world.random.chance(1, 2) {
        world.lineage.overtake();
    }
    world.lineage.private.insert(edit);
    drop(world);
    reconnect(run)?;
    // Neither a further save, nor a new name, nor a restart ends the hold.
    for _ in 0..2 {
        run.kill(LAPTOP);
        let mut world = run.world.borrow_mut();
        let found =
            world.computers[LAPTOP].visible().find(|(_, it)| it.is_some_and(|it| it.cid == edit));
        let path = found.ok_or(Violation::LostContent)?.0.clone();
        if world.random.chance(1, 2) {
            world.rename(LAPTOP, &path, &format!("{path} 2"));
        } else {
            edit = world.save_somehow(LAPTOP, &path);
            world.lineage.private.insert(edit);
        }
        drop(world);
        run.switched_off = Some(LAPTOP);
        reconnect(run)?;
    }
    let mut world = run.world.borrow_mut();
    if world.keys_of(edit).is_empty() == (kind == 1) {
        return Err(Violation::Diverged);
    }
    world.lineage.private.clear();
    world.unanswered.clear();
    drop(world);
    run.converge()
}

#[test]
fn an_edit_follows_its_file_from_either_side_but_not_into_a_hidden_folder() {
    check(SEEDS, false, edit_beside_a_move);
}

#[test]
fn an_offline_edit_reaches_a_new_link_only_with_consent() {
    check(SEEDS, false, edit_beside_a_new_link);
}

#[test]
fn the_oracle_finds_an_edit_that_is_sent_without_a_lookup_or_a_guard() {
    let without_lookup: History = |run| {
        run.world.borrow_mut().lineage.ignores_lookups = true;
        edit_beside_a_new_link(run)
    };
    let without_guard: History = |run| {
        run.world.borrow_mut().lineage.ignores_guards = true;
        edit_beside_a_new_link(run)
    };
    for history in [without_lookup, without_guard] {
        let mut results = (0..SEEDS).map(|seed| simulate(seed, false, history));
        assert!(results.any(|it| matches!(it, Err((Violation::Exposed, _)))));
    }
}
