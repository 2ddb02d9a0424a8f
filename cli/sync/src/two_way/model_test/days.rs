//! Days on which a desk copies, renames and deletes similar folders, while a laptop works offline.
//!
//! The oracle knows which file or directory is which on each disk, and every name that a user has
//! given to it. The laptop's work may appear only at a path that is made of such names. If the desk has
//! only renamed a folder, all of the work must follow, and the old name must not return.

use std::cell::RefMut;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cli_base::target::parents;
use cli_plan::two_way::ignore::IgnoreRules;
use protocol_base::{Cid, Codec};

use super::run::{Run, Violation};
use super::world::{Computer, World, is_within};

const DESK: usize = 0;
const LAPTOP: usize = 1;
/// The first three exist at the start. Other histories leave names that start with `p` alone.
const FOLDERS: [&str; 6] = ["pTemplate", "pSmith", "pJones", "pOld", "pNew", "pSmith/sub"];
const TEMPLATE: [&str; 5] = ["form", "empty", "sub/letter", ".git/HEAD", ".git/objects/ab/1"];
const IGNORED: &str = ".env";

/// An item is named by the path at which it was first seen, and a number if that path was reused.
type Item = (String, u64);

#[derive(Default)]
struct Names {
    items: BTreeMap<(usize, u64), Item>,
    /// Each parent and name that an item has had. The synced folder itself is `None`.
    places: BTreeMap<Item, BTreeSet<(Option<Item>, String)>>,
}

fn id_of(computer: &Computer, path: &str) -> Option<u64> {
    computer.file(path).map_or(computer.folder_ids.get(path).copied(), |file| file.metadata.id)
}

impl Names {
    fn item(&self, world: &World, index: usize, path: &str) -> Item {
        self.items[&(index, id_of(&world.computers[index], path).unwrap())].clone()
    }

    /// Notes where everything is. At the start, equal paths on both disks are the same item.
    fn note(&mut self, world: &World, index: usize, is_start: bool) {
        for (path, _) in world.computers[index].visible().filter(|it| it.0.starts_with('p')) {
            let id = id_of(&world.computers[index], path).unwrap();
            let item = (path.clone(), if is_start { 0 } else { id });
            let item = self.items.entry((index, id)).or_insert(item).clone();
            let parent = parents(path).last().map(|it| self.item(world, index, it));
            let name = path.rsplit('/').next().unwrap().to_owned();
            self.places.entry(item).or_default().insert((parent, name));
        }
    }

    fn allows(&self, item: &Item, path: &str) -> bool {
        let (above, name) = path.rsplit_once('/').map_or((None, path), |it| (Some(it.0), it.1));
        let name = name.split(" (conflict ").next().unwrap();
        self.places[item].iter().filter(|place| place.1 == name).any(|(parent, _)| {
            match (parent, above) {
                (Some(parent), Some(above)) => self.allows(parent, above),
                (parent, above) => parent.is_none() && above.is_none(),
            }
        })
    }
}

impl World {
    fn any_of<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        self.random.index(items.len()).map(|at| items[at].clone())
    }

    fn any_entry(&mut self, index: usize, is_file: bool) -> Option<String> {
        let entries = self.computers[index].visible().filter(|(path, entry)| {
            path.starts_with('p') && !path.contains(".git") && entry.is_some() == is_file
        });
        let paths = Vec::from_iter(entries.map(|(path, _)| path.clone()));
        self.any_of(&paths)
    }

    /// Copies a file or folder, as `cp -r` or `cp -a` does.
    fn copy(&mut self, from: &str, to: &str) {
        let keeps_times = self.random.chance(1, 2);
        for (path, old) in self.computers[DESK].disk.clone() {
            if let Some(old) = old.filter(|_| is_within(&path, from)) {
                let mut new = self.new_file(old.cid);
                new.metadata.size = old.metadata.size;
                if keeps_times {
                    new.metadata.modified = old.metadata.modified;
                }
                self.computers[DESK]
                    .put(&format!("{to}{}", &path[from.len()..]), Some(new))
                    .unwrap();
            }
        }
    }

    /// Makes one change on the desk, and returns what it did.
    fn reorganise(&mut self) -> Option<String> {
        let (folder, file) = (self.any_entry(DESK, false)?, self.any_entry(DESK, true)?);
        let name = self.any_of(&FOLDERS)?;
        let is_free = !self.computers[DESK].disk.contains_key(name) && !is_within(name, &folder);
        let verb = match self.random.below(10) {
            0 | 1 if is_free => {
                self.copy(&folder, name);
                "copies the folder"
            }
            2 => {
                self.computers[DESK].take(&folder);
                "deletes the folder"
            }
            3..=6 if is_free => {
                self.computers[DESK].rename(&folder, name).ok()?;
                if self.random.chance(1, 3) {
                    self.copy(name, &folder);
                }
                "renames the folder"
            }
            7 | 8 => {
                let moved = format!("{name}/{}", self.any_of(&["form", "offer"])?);
                self.computers[DESK].rename(&file, &moved).ok()?;
                if self.random.chance(1, 2) {
                    self.copy(&moved, &file);
                }
                "moves the file"
            }
            9 => {
                self.computers[DESK].take(&format!("{folder}/.git/objects/ab")).pop_first()?;
                self.save(DESK, &format!("{folder}/.git/objects/pack/1"));
                "runs git gc"
            }
            _ => return None,
        };
        Some(format!("the desk {verb} ({folder}, {file}, {name})"))
    }

    /// Returns the paths that one piece of the laptop's work writes.
    fn choose_work(&mut self) -> Option<Vec<String>> {
        let folder = self.any_entry(LAPTOP, false)?;
        let head = format!("{folder}/.git/HEAD");
        Some(match self.random.below(6) {
            0 if self.computers[LAPTOP].file(&head).is_ok() => {
                vec![head, format!("{folder}/.git/objects/ab/2")]
            }
            0 | 1 => vec![format!("{folder}/{IGNORED}")],
            2 | 3 => vec![format!("{folder}/contract")],
            _ => vec![self.any_entry(LAPTOP, true)?],
        })
    }
}

fn start(run: &mut Run) -> Result<(), Violation> {
    let mut world = run.world.borrow_mut();
    (world.has_disasters, world.has_faults) = (false, false);
    world.computers[LAPTOP].rules = Arc::new(IgnoreRules::parse(IGNORED.as_bytes()).unwrap());
    let count = if world.random.chance(1, 3) { TEMPLATE.len() } else { 3 };
    for name in &TEMPLATE[..count] {
        let is_empty = *name == "empty";
        let mut file =
            world.new_file(Cid::of(Codec::Raw, if is_empty { b"" } else { name.as_bytes() }));
        file.metadata.size = u64::from(!is_empty);
        world.computers[DESK].put(&format!("{}/{name}", FOLDERS[0]), Some(file)).unwrap();
    }
    FOLDERS[1..3].iter().for_each(|name| world.copy(FOLDERS[0], name));
    drop(world);
    run.converge()?;
    run.kill(LAPTOP);
    run.switched_off = Some(LAPTOP);
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Day {
    Busy,
    /// The desk renames one folder, and the laptop returns with one of its files open.
    OneRename,
}

/// Renames a folder on the desk, and lets the laptop sync beside an open file. Returns the old name.
fn rename_beside_open_file(
    run: &mut Run,
    names: &mut Names,
    open: &str,
) -> Result<String, Violation> {
    let mut world = run.world.borrow_mut();
    let folders = Vec::from_iter(parents(open).take_while(|it| !it.contains(".git")));
    let (from, to) = (world.any_of(&folders).unwrap(), "pNew");
    world.trace.push(format!("the desk renames {from} to {to}, and the laptop has {open} open"));
    world.computers[DESK].rename(from, to).unwrap();
    world.computers[DESK].durable = world.computers[DESK].disk.clone();
    names.note(&world, DESK, false);
    drop(world);
    run.settle()?;
    let laptop = &mut RefMut::map(run.world.borrow_mut(), |it| &mut it.computers[LAPTOP]);
    laptop.handle = laptop.file(open).unwrap().metadata.id.map(|inode| (0, inode));
    Ok(from.to_owned())
}

/// Returns whether some of the work has left its path.
fn day(run: &mut Run, kind: Day) -> Result<bool, Violation> {
    start(run)?;
    let mut names = Names::default();
    let mut world = run.world.borrow_mut();
    [DESK, LAPTOP].into_iter().for_each(|index| names.note(&world, index, true));
    let mut work = BTreeMap::new();
    for path in Vec::from_iter((0..3).filter_map(|_| world.choose_work()).flatten()) {
        let content = world.save(LAPTOP, &path);
        world.trace.push(format!("the laptop saves {content} as {path}"));
        names.note(&world, LAPTOP, false);
        work.insert(path.clone(), (content, names.item(&world, LAPTOP, &path)));
    }
    if let Some(folder) =
        world.any_entry(LAPTOP, false).filter(|_| kind == Day::Busy && world.random.chance(1, 6))
    {
        world.computers[LAPTOP].rename(&folder, "pNew").unwrap();
        world.trace.push(format!("the laptop renames {folder} to pNew"));
        names.note(&world, LAPTOP, false);
    }
    world.computers[LAPTOP].durable = world.computers[LAPTOP].disk.clone();
    let open =
        (kind == Day::OneRename).then(|| world.any_of(&Vec::from_iter(work.keys()))).flatten();
    drop(world);
    let rename = open.map(|open| rename_beside_open_file(run, &mut names, open)).transpose()?;
    if rename.is_some() {
        run.switched_off = None;
        (0..200).for_each(|step| _ = run.poll(LAPTOP, step % 2));
        run.switched_off = Some(LAPTOP);
    }
    for _ in (0..6).filter(|_| kind == Day::Busy) {
        let mut world = run.world.borrow_mut();
        let change = world.reorganise();
        world.trace.extend(change);
        world.computers[DESK].durable = world.computers[DESK].disk.clone();
        names.note(&world, DESK, false);
        drop(world);
        run.settle()?;
    }
    let synced = work.iter().filter(|(path, _)| !path.ends_with(IGNORED));
    run.world.borrow_mut().wanted = synced.map(|(_, (content, _))| *content).collect();
    super::late_edits::reconnect(run)?;

    let mut world = run.world.borrow_mut();
    let on_laptop =
        world.computers[LAPTOP].visible().filter_map(|(path, it)| Some((path, it.as_ref()?.cid)));
    let stored = world.history.iter().map(|(key, object)| (key, object.cid));
    let found = Vec::from_iter(on_laptop.chain(stored).map(|(path, cid)| (path.clone(), cid)));
    let mut has_moved = false;
    for (written, (content, item)) in &work {
        for (path, _) in found.iter().filter(|(_, cid)| cid == content) {
            let is_left = rename.as_ref().is_some_and(|from| is_within(path, from));
            if is_left || !names.allows(item, path) {
                world.trace.push(format!("{written} is misplaced at {path}"));
                return Err(Violation::Misplaced);
            }
            has_moved |= parents(path).ne(parents(written));
        }
    }
    for (path, _) in found.iter().filter(|(path, _)| path.ends_with(IGNORED)) {
        world.computers[LAPTOP].take(path);
    }
    drop(world);
    run.converge().map(|()| has_moved)
}

fn any_day(run: &mut Run) -> Result<(), Violation> {
    let mut world = run.world.borrow_mut();
    world.lineage.keeps_no_records = world.random.chance(1, 8);
    drop(world);
    day(run, Day::Busy).map(drop)
}

#[test]
fn a_rename_waits_for_an_open_file_and_takes_all_work_along() {
    super::check(3 * super::QUICK_SEEDS, false, |run| day(run, Day::OneRename).map(drop));
}

#[test]
fn work_appears_only_where_someone_has_moved_its_file_or_folder() {
    super::check(super::QUICK_SEEDS, false, any_day);
}

#[test]
#[ignore = "long"]
fn no_work_is_misplaced_on_many_days() {
    super::check(2 * super::DEFAULT_SEEDS, false, any_day);
}

/// On these days, a file in the way of a rename resembles a download that waits for the rename.
#[test]
fn a_folder_in_the_way_of_a_rename_is_deleted_at_once() {
    for seed in [463, 828] {
        super::simulate(seed, false, any_day).unwrap();
    }
}

/// The oracle would also accept a sync that follows nothing.
#[test]
fn work_follows_on_some_days() {
    let moves = |seed| day(&mut Run::new(World::new(seed, false)), Day::Busy) == Ok(true);
    assert!((0..super::QUICK_SEEDS).filter(|seed| moves(*seed)).count() >= 5);
}
