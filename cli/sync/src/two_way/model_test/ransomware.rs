//! Ransomware strikes one computer, while a colleague keeps working and a laptop is off.
//!
//! The bucket's history is planned by the cluster's own code. After one undo from a clean computer,
//! every computer must have each file's last good version, unless the undo has named that file.

use std::collections::BTreeMap;

use cli_plan::two_way::base::RemoteObject;
use cli_plan::two_way::{Reason, Target};
use protocol_base::{Cid, WallTime};
use protocol_metadata::metadata::trash::activity::{Activity, Change, Verdict};

use super::super::sides::{Remedies, Remedy};
use super::run::{Run, Violation};
use super::world::{Request, World, object};

const FILES: usize = 24;
/// Ann's computer gets infected, Bob's laptop is off, and Carol's computer keeps syncing.
const ANN: usize = 0;
const BOB: usize = 1;
const CAROL: usize = 2;
const INCOMING: [Reason; 2] = [Reason::Rewrites(Target::Local), Reason::Deletions(Target::Local)];

impl World {
    pub(super) fn note_change(
        &mut self,
        actor: &str,
        key: String,
        index: u64,
        before: Option<RemoteObject>,
        after: Option<Cid>,
    ) {
        self.changes.entry(key).or_default().push(Change {
            index,
            at: WallTime::from_unix_millis(index),
            user: actor.replace(' ', "-").parse().ok(),
            before: before.map(|it| it.cid),
            before_version: before.map_or(0, |it| it.version),
            after,
            is_move: false,
        });
    }

    pub(super) fn undo_plan(&self, folder: &str, damaged: &[&str]) -> Remedies {
        let mut changes = self.changes.clone();
        changes.retain(|key, _| key.starts_with(folder) && !key.ends_with('/'));
        let held = Vec::from_iter(damaged.iter().map(|path| (*path).to_owned()));
        let verdicts = Activity::new(&changes).undo_burst(&held).verdicts;
        let remedies = verdicts.into_iter().map(|(key, verdict)| {
            let remedy = match verdict {
                Verdict::Revert { change: Change { before: None, .. }, .. } => Remedy::Delete,
                Verdict::Revert { change, moved_to, skips_versions } => {
                    let (cid, version) = (change.before.unwrap(), change.before_version);
                    let caveat = skips_versions.then(|| "rewritten twice".to_owned());
                    match self.history.iter().any(|(_, it)| it.cid == cid) {
                        true => Remedy::Restore {
                            cid,
                            version,
                            moved_to: moved_to.map(Into::into),
                            caveat,
                        },
                        false => Remedy::Lost { version },
                    }
                }
                Verdict::Keep(_) | Verdict::OnlyCopy => Remedy::Keep,
                Verdict::Doubt(_) => Remedy::Doubt("changed separately".to_owned()),
            };
            (key.to_owned(), (self.objects.get(key).map(|it| it.version), remedy))
        });
        remedies.collect()
    }

    /// Writes or deletes an object through a drive or a web page, which has no guard.
    fn write_as(&mut self, actor: &str, key: &str, content: Option<Cid>) {
        let expected = self.objects.get(key).map(|it| it.version);
        let object = content.map(|cid| object(cid, None, None));
        self.apply(actor, Request::Write { key: key.to_owned(), expected, object }).unwrap();
    }

    fn move_as(&mut self, actor: &str, from: &str, to: &str) {
        let (version, from, to) = (self.objects[from].version, from.to_owned(), to.to_owned());
        self.apply(actor, Request::Move { from, version, to }).unwrap();
    }

    /// Encrypts a file as Ann, in one of five ways.
    fn encrypt(&mut self, path: &str, method: u64) {
        let (locked, noise) = (format!("{path}.locked"), Some(self.new_content()));
        if method == 2 {
            self.move_as("sync 0", path, &locked);
        }
        if method == 4 {
            self.write_as("sync 0", path, None);
        }
        self.write_as("sync 0", if matches!(method, 2 | 3) { &locked } else { path }, noise);
        match method {
            1 => self.move_as("sync 0", path, &locked),
            3 => self.write_as("sync 0", path, None),
            _ => {}
        }
    }
}

fn path(number: usize) -> String {
    format!("p{}/{number}", number % 3)
}

/// Returns each file's last good content.
fn work_and_attack(run: &mut Run) -> Result<BTreeMap<String, Cid>, Violation> {
    let mut world = run.world.borrow_mut();
    (world.has_disasters, world.has_faults) = (false, false);
    let mut good = BTreeMap::from_iter((0..FILES).map(|it| (path(it), world.save(ANN, &path(it)))));
    drop(world);
    run.converge()?;
    run.kill(BOB);
    run.switched_off = Some(BOB);
    for (computer, count) in [(CAROL, 4), (ANN, 6)] {
        let mut world = run.world.borrow_mut();
        world.pause();
        for _ in 0..count {
            let path = path(world.random.index(FILES + 6).unwrap());
            good.insert(path.clone(), world.save(computer, &path));
        }
        world.wanted.clear();
        drop(world);
        run.settle()?;
    }
    let mut world = run.world.borrow_mut();
    // Otherwise the attack follows Ann's last edit at once.
    if world.random.chance(1, 2) {
        world.pause();
    }
    world.unanswered = INCOMING.to_vec();
    let method = world.random.below(5);
    drop(world);
    for (count, path) in good.keys().cloned().collect::<Vec<_>>().iter().enumerate() {
        let mut world = run.world.borrow_mut();
        // Carol saves a file just before the attack reaches it.
        if world.random.chance(1, 12) {
            good.insert(path.clone(), world.new_content());
            world.write_as("carol", path, Some(good[path]));
        }
        world.encrypt(path, method);
        if count == FILES / 3 && world.random.chance(1, 2) {
            for number in 0..2 * FILES {
                let photo = format!("pPhotos/{number}");
                good.insert(photo.clone(), world.new_content());
                world.write_as("carol", &photo, Some(good[&photo]));
            }
        }
        let is_noticed = world.random.chance(1, 4);
        drop(world);
        if is_noticed {
            run.settle()?;
        }
    }
    let mut world = run.world.borrow_mut();
    if world.random.chance(1, 2) {
        good.insert(path(0), world.new_content());
        world.write_as("carol", &path(0), Some(good[&path(0)]));
    }
    if world.random.chance(1, 2) {
        let damaged = world.objects.keys().find(|key| key.starts_with(&path(7))).unwrap().clone();
        world.move_as("carol", &damaged, "p1/what-is-this");
    }
    if world.random.chance(1, 3) {
        let thinned = good[&path(world.random.index(FILES).unwrap())];
        world.history.retain(|(_, it)| it.cid != thinned);
    }
    drop(world);
    run.settle().map(|()| good)
}

fn recovery(run: &mut Run) -> Result<(), Violation> {
    let good = work_and_attack(run)?;
    // The watches must have held the attack once it reached most files, however many photos arrived.
    let is_kept = |cid: &&Cid| {
        run.world.borrow().computers[CAROL]
            .visible()
            .any(|it| it.1.is_some_and(|it| it.cid == **cid))
    };
    let documents = good.iter().filter(|(path, _)| !path.starts_with("pPhotos/"));
    if documents.map(|(_, cid)| cid).filter(is_kept).count() < FILES / 4 {
        return Err(Violation::LostContent);
    }
    let mut world = run.world.borrow_mut();
    world.pause();
    (world.unanswered, world.undoes_bursts) = (Vec::new(), true);
    let rescuer = if world.random.chance(1, 2) { BOB } else { CAROL };
    world.trace.push(format!("user {rescuer} recovers"));
    drop(world);
    run.switched_off = None;
    (0..2000).for_each(|step| _ = run.poll(rescuer, step % 2));
    run.converge()?;
    let mut world = run.world.borrow_mut();
    let found: BTreeMap<String, Cid> =
        world.objects.iter().map(|(key, object)| (key.clone(), object.cid)).collect();
    let doubts = world.doubts.join("\n");
    world.trace.push(doubts.clone());
    let is_named = |path: &str| doubts.split([' ', '\n']).any(|word| word == path);
    for path in found.keys().chain(good.keys()).filter(|path| !path.ends_with('/')) {
        let original = path.trim_end_matches(".locked");
        let original = if path == "p1/what-is-this" { "p1/7" } else { original };
        if found.get(path) != good.get(path) && !is_named(path) && !is_named(original) {
            world.trace.push(format!("{path} is {:?}, not {:?}", found.get(path), good.get(path)));
            return Err(Violation::WrongVersion);
        }
    }
    // An undo that names every file would pass too.
    if world.doubts.len() > 4 { Err(Violation::WrongVersion) } else { Ok(()) }
}

#[test]
fn any_clean_computer_returns_each_file_to_its_last_good_version() {
    super::check(super::QUICK_SEEDS, false, recovery);
}

#[test]
#[ignore = "long"]
fn rare_attacks_leave_no_damaged_file_unnamed() {
    super::check(100, false, recovery);
}
