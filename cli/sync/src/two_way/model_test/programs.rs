//! Histories in which programs keep a database and a repository open, commit to them, and crash.

use std::collections::BTreeMap;

use cli_plan::two_way::groups::{Group, root_of};
use protocol_base::Cid;

use super::run::{Run, Violation};
use super::world::{Computer, Disk, World};

/// Each group's root and members, with the anchor first.
const GROUPS: [(&str, [&str; 3]); 2] =
    [("p.db", ["", "-wal", "-journal"]), ("p/.git/", ["HEAD", "refs/main", "objects/1"])];

/// The content of a group's members, by the rest of their paths.
pub(super) type Set = BTreeMap<String, Cid>;

fn sets(computer: &Computer) -> BTreeMap<String, Set> {
    let mut sets: BTreeMap<String, Set> = BTreeMap::new();
    for (path, entry) in computer.visible().filter(|(path, _)| path.starts_with('p')) {
        let root = root_of(path, |prefix| prefix.contains(".git"));
        if let Some(file) = entry {
            sets.entry(root.to_owned())
                .or_default()
                .insert(path[root.len()..].to_owned(), file.cid);
        }
    }
    sets
}

impl World {
    /// Lets a computer's program open a group, commit to the open one, or end without tidying up.
    pub(super) fn run_program(&mut self, index: usize) {
        let Some((group, inode)) = self.computers[index].handle else {
            let group = self.random.index(GROUPS.len()).unwrap();
            let (root, names) = GROUPS[group];
            if let Ok(anchor) = self.computers[index].file(&format!("{root}{}", names[0])) {
                self.trace.push(format!("program {index} opens {root}"));
                self.computers[index].handle = anchor.metadata.id.map(|inode| (group, inode));
                if !self.committed.contains(&sets(&self.computers[index])[root]) {
                    self.violation = Some(Violation::MixedGroup);
                }
            }
            return;
        };
        let (root, names) = GROUPS[group];
        let anchor = self.computers[index].file(&format!("{root}{}", names[0]));
        if anchor.is_ok_and(|file| file.metadata.id == Some(inode)) {
            self.commit(index, group);
        } else if !self.computers[index]
            .disk
            .values()
            .flatten()
            .any(|it| it.metadata.id == Some(inode))
        {
            // The program would write to a file in the trash.
            self.violation = Some(Violation::LostContent);
        }
        if self.random.chance(2, 3) {
            self.trace.push(format!("program {index} ends"));
            self.computers[index].handle = None;
        }
    }

    /// Returns what a scan sees. A running Git may commit after the scan has passed the objects.
    pub(super) fn scan_beside_program(&mut self, index: usize) -> Disk {
        let list = |computer: &Computer| -> Disk {
            computer.visible().map(|(path, entry)| (path.clone(), *entry)).collect()
        };
        let mut seen = list(&self.computers[index]);
        if self.computers[index].handle.is_some() && self.misfortune(3) {
            self.run_program(index);
            let is_passed = |path: &str| path.starts_with("p/.git/objects");
            seen.retain(|path, _| is_passed(path));
            seen.extend(list(&self.computers[index]).into_iter().filter(|it| !is_passed(&it.0)));
        }
        seen
    }

    /// Another computer may download a complete repository at any moment.
    pub(super) fn check_stored_repository(&mut self) {
        let (root, names) = GROUPS[1];
        let stored =
            |name: &str| Some((name.to_owned(), self.objects.get(&format!("{root}{name}"))?.cid));
        let set: Set = names.into_iter().filter_map(stored).collect();
        if !set.is_empty()
            && Group::new(root, Vec::new(), &self.objects).is_complete
            && !self.committed.contains(&set)
        {
            self.violation = Some(Violation::MixedGroup);
        }
    }

    fn commit(&mut self, index: usize, group: usize) {
        let (root, names) = GROUPS[group];
        for name in names {
            let path = format!("{root}{name}");
            let old = self.computers[index].file(&path).ok();
            match self.random.below(3) {
                0 if name != names[0] => drop(self.computers[index].take(&path)),
                1 if old.is_some() => continue,
                _ => drop(self.save(index, &path)),
            }
            self.wanted.retain(|cid| Some(*cid) != old.map(|file| file.cid));
        }
        let set = sets(&self.computers[index]).remove(root).unwrap();
        self.trace.push(format!("program {index} commits {set:?}"));
        self.committed.insert(set);
    }
}

pub(super) fn databases_and_repositories(run: &mut Run) -> Result<(), Violation> {
    let mut world = run.world.borrow_mut();
    // Nobody answers for an incomplete group here, so every one must complete by itself.
    world.has_disasters = false;
    (0..GROUPS.len()).for_each(|group| world.commit(0, group));
    drop(world);
    run.converge()?;
    run.steps(500)?;
    run.converge()?;
    let world = run.world.borrow();
    let is_whole = sets(&world.computers[0]).values().all(|set| world.committed.contains(set));
    if is_whole { Ok(()) } else { Err(Violation::MixedGroup) }
}

/// One computer fetches while another commits. Then a client without seals deletes the fetched tag.
fn fetch_beside_commit(run: &mut Run) -> Result<(), Violation> {
    let write = |run: &Run, index: usize, names: &[&str]| -> Set {
        let mut world = run.world.borrow_mut();
        let set =
            names.iter().map(|it| ((*it).to_owned(), world.save(index, &format!("pr/.git/{it}"))));
        let set = set.collect();
        world.computers[index].durable = world.computers[index].disk.clone();
        world.wanted.clear();
        set
    };
    let check = |run: &mut Run, expected: &Set| {
        run.steps(300)?;
        run.converge()?;
        let world = run.world.borrow();
        let is_whole = sets(&world.computers[2]).values().eq([expected])
            && Group::new("pr/.git/", Vec::new(), &world.objects).is_complete;
        if is_whole { Ok(()) } else { Err(Violation::MixedGroup) }
    };
    run.world.borrow_mut().has_disasters = false;
    let mut expected = write(run, 0, &["HEAD", "index", "refs/heads/main", "objects/00/0"]);
    run.converge()?;
    expected.extend(write(run, 0, &["FETCH_HEAD", "index", "refs/tags/v1", "objects/11/1"]));
    expected.extend(write(run, 1, &["index", "refs/heads/main", "objects/22/2"]));
    if run.world.borrow_mut().random.chance(1, 2) {
        expected.extend(write(run, 1, &["HEAD"]));
    }
    check(run, &expected)?;
    run.world.borrow_mut().objects.remove("pr/.git/refs/tags/v1");
    expected.remove("refs/tags/v1");
    check(run, &expected)
}

#[test]
fn a_fetch_and_a_deleted_tag_leave_one_whole_repository() {
    super::check(super::QUICK_SEEDS, false, fetch_beside_commit);
}

/// Users and S3 clients treat the files of groups like any others.
pub(super) fn careless_edits(run: &mut Run) -> Result<(), Violation> {
    run.world.borrow_mut().names = ["a", "a-wal", ".git", "HEAD"];
    run.steps(300)?;
    run.converge()
}
