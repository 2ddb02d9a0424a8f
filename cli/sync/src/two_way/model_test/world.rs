//! The disks of three computers, the bucket, and the people who change them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cli_base::target::parents;
use cli_plan::two_way::Reason;
use cli_plan::two_way::base::{LocalFile, ObjectKind, RemoteObject};
use cli_plan::two_way::ignore::IgnoreRules;
use cli_plan::two_way::late_edits::Origin;
use cli_plan::two_way::ledger::Ledger;
use protocol_base::{Cid, Codec, Fault, Kind, Prng};
use protocol_metadata::metadata::trash::activity::Changes;

use super::super::sides::{RemoteListing, STAGING, changed};
use super::late_edits::Lineage;
use super::programs::Set;
use super::run::Violation;

pub(super) const COMPUTERS: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct ModelFile {
    pub(super) cid: Cid,
    pub(super) metadata: LocalFile,
    pub(super) is_symlink: bool,
}

impl ModelFile {
    pub(super) fn with_kind(self, is_symlink: bool) -> Self {
        let executable = (!is_symlink).then(|| self.metadata.executable == Some(true));
        Self { is_symlink, metadata: LocalFile { executable, ..self.metadata }, ..self }
    }
}

/// Whether a computer must not follow a symlink that arrives at this path. The last one belongs to
/// another user, for whom half of the targets climb two folders.
pub(super) fn confines(index: usize, path: &str, target: Cid) -> bool {
    index == COMPUTERS - 1 && target.digest()[1].is_multiple_of(2) && parents(path).count() < 2
}

/// Files and folders by path. A folder is `None`.
pub(super) type Disk = BTreeMap<String, Option<ModelFile>>;

/// A conditional write to the bucket.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Write {
        key: String,
        expected: Option<u64>,
        object: Option<RemoteObject>,
    },
    Move {
        from: String,
        version: u64,
        to: String,
    },
    /// Fails if the late edit would gain readers at `target`.
    Guarded {
        origin: Origin,
        target: String,
        request: Box<Self>,
    },
}

#[derive(Default)]
pub(super) struct Computer {
    pub(super) disk: Disk,
    /// What a power cut leaves.
    pub(super) durable: Disk,
    pub(super) backup: Disk,
    /// The identities of the directories that have one.
    pub(super) folder_ids: BTreeMap<String, u64>,
    pub(super) ledger: Ledger,
    pub(super) rules: Arc<IgnoreRules>,
    /// The changed paths that the watch has not taken yet.
    pub(super) events: BTreeSet<String>,
    /// Whether the sync has changed a file or folder on this computer.
    pub(super) was_changed: bool,
    pub(super) is_killed: bool,
    pub(super) is_offline: bool,
    pub(super) is_read_only: bool,
    pub(super) was_removed: bool,
    /// The group that a program has open, and the inode of its anchor.
    pub(super) handle: Option<(usize, u64)>,
    /// The number of files beyond which the disk takes no downloads.
    pub(super) capacity: Option<usize>,
    /// The targets of the symlinks that the user has made or moved.
    pub(super) own_links: BTreeSet<Cid>,
    created_folders: u64,
}

/// A folder that the first computer's user has shared.
pub(super) struct Share {
    /// Where the cluster grants access.
    pub(super) prefix: String,
    pub(super) directory: u64,
    /// All content that has ever been in that directory.
    pub(super) content: BTreeSet<Cid>,
}

pub(super) struct World {
    pub(super) random: Prng,
    pub(super) computers: [Computer; COMPUTERS],
    pub(super) objects: RemoteListing,
    pub(super) backup: RemoteListing,
    pub(super) recoveries: u64,
    /// While the folder is a share that is moving or revoked, how many objects its listings lack.
    pub(super) hidden_objects: Option<usize>,
    /// Whether the cluster tells the clients that such a share is unusable.
    pub(super) reports_unusable_share: bool,
    /// The old and new path of each folder whose shares a sync has asked to follow.
    pub(super) folder_moves: BTreeMap<String, String>,
    /// Requests that timed out and may still take effect.
    pub(super) delayed: Vec<Request>,
    /// The saved content that nobody has deliberately overwritten or deleted.
    pub(super) wanted: BTreeSet<Cid>,
    pub(super) uploaded: BTreeSet<Cid>,
    /// Whether only the first computer is edited, and no disk or state is rolled back.
    pub(super) has_one_writer: bool,
    pub(super) has_faults: bool,
    /// Whether requests arrive late, and states and clusters are lost.
    pub(super) has_disasters: bool,
    pub(super) names: [&'static str; 4],
    /// The versions that the bucket retains.
    pub(super) history: Vec<(String, RemoteObject)>,
    pub(super) changes: Changes,
    /// The files that an undo has named as damaged or outdated.
    pub(super) doubts: Vec<String>,
    pub(super) shares: Vec<Share>,
    pub(super) lineage: Lineage,
    /// Every state in which a program has left a group.
    pub(super) committed: BTreeSet<Set>,
    /// The questions that the users leave open. Meanwhile no burst ends.
    pub(super) unanswered: Vec<Reason>,
    pub(super) undoes_bursts: bool,
    pub(super) accepts_incomplete: bool,
    pub(super) violation: Option<Violation>,
    /// The number of operations until the process that performs one is killed.
    pub(super) kill_countdown: Option<u64>,
    pub(super) trace: Vec<String>,
    counter: u64,
}

pub(super) fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) fn object(cid: Cid, modified: Option<i64>, executable: Option<bool>) -> RemoteObject {
    let mode = executable.map(|it| if it { 0o755 } else { 0o644 });
    RemoteObject {
        kind: ObjectKind::File,
        cid,
        size: 1,
        version: 0,
        modified,
        written: 0,
        mode,
        is_lost: false,
        obstacle: None,
        seal: None,
    }
}

impl Computer {
    pub(super) fn visible(&self) -> impl Iterator<Item = (&String, &Option<ModelFile>)> {
        self.disk.iter().filter(|(path, _)| !path.starts_with(STAGING))
    }

    pub(super) fn file(&self, path: &str) -> Result<ModelFile, Fault> {
        self.disk.get(path).copied().flatten().ok_or_else(|| changed(path))
    }

    /// Creates or replaces an entry and its folders, unless an entry of the other kind is in the way.
    pub(super) fn put(&mut self, path: &str, entry: Option<ModelFile>) -> Result<(), Fault> {
        if parents(path).any(|it| self.file(it).is_ok())
            || self.disk.get(path).is_some_and(|old| old.is_some() != entry.is_some())
        {
            return Err(changed(path));
        }
        self.disk.insert(path.to_owned(), entry);
        if !path.starts_with(STAGING) {
            self.events.insert(path.to_owned());
            for parent in parents(path).chain(entry.is_none().then_some(path)) {
                self.created_folders += 1;
                self.folder_ids.entry(parent.to_owned()).or_insert(u64::MAX - self.created_folders);
                if self.disk.insert(parent.to_owned(), None).is_none() {
                    self.events.insert(parent.to_owned());
                }
            }
        }
        Ok(())
    }

    /// Removes an entry with everything in it.
    pub(super) fn take(&mut self, path: &str) -> Disk {
        self.events.extend((!path.starts_with(STAGING)).then(|| path.to_owned()));
        self.folder_ids.retain(|other, _| !is_within(other, path));
        self.disk.extract_if(.., |other, _| is_within(other, path)).collect()
    }

    /// Renames a file or a folder to a free name.
    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), Fault> {
        let entry =
            self.disk.get(from).filter(|_| !self.disk.contains_key(to) && !is_within(to, from));
        self.put(to, *entry.ok_or_else(|| changed(from))?)?;
        let ids = self.folder_ids.clone();
        for (path, entry) in self.take(from) {
            let new_path = format!("{to}{}", &path[from.len()..]);
            self.folder_ids.extend(ids.get(&path).map(|id| (new_path.clone(), *id)));
            self.disk.insert(new_path, entry);
        }
        Ok(())
    }
}

impl World {
    pub(super) fn new(seed: u64, has_one_writer: bool) -> Self {
        Self {
            random: Prng::new(seed),
            computers: Default::default(),
            objects: RemoteListing::new(),
            backup: RemoteListing::new(),
            recoveries: 0,
            hidden_objects: None,
            reports_unusable_share: true,
            folder_moves: BTreeMap::new(),
            delayed: Vec::new(),
            wanted: BTreeSet::new(),
            uploaded: BTreeSet::new(),
            has_one_writer,
            has_faults: true,
            has_disasters: true,
            names: ["a", "b", "c", "d"],
            history: Vec::new(),
            changes: Changes::new(),
            doubts: Vec::new(),
            shares: Vec::new(),
            lineage: Lineage::default(),
            committed: BTreeSet::new(),
            unanswered: Vec::new(),
            undoes_bursts: false,
            accepts_incomplete: false,
            violation: None,
            kill_countdown: None,
            trace: Vec::new(),
            counter: 0,
        }
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// Lets more time pass than ends a burst or a row of activity. A number stands for a millisecond.
    pub(super) fn pause(&mut self) {
        self.counter += 100_000;
    }

    pub(super) fn misfortune(&mut self, one_in: u64) -> bool {
        self.has_faults && self.random.chance(1, one_in)
    }

    /// Runs before each operation of a sync. The user may get in first, and the process may die.
    pub(super) fn step(&mut self, index: usize, path: Option<&str>) -> Result<(), Fault> {
        if self.misfortune(if path.is_some() { 25 } else { 150 })
            && (index == 0 || !self.has_one_writer)
        {
            self.edit(index, path);
        }
        if !self.committed.is_empty() && self.misfortune(20) {
            self.run_program(index);
        }
        if self.misfortune(30) {
            self.computers[index].durable = self.computers[index].disk.clone();
        }
        let is_due = self.kill_countdown == Some(0);
        self.kill_countdown = self.kill_countdown.and_then(|count| count.checked_sub(1));
        self.computers[index].is_killed |= is_due || self.misfortune(80);
        if self.computers[index].is_killed || self.misfortune(200) {
            return Err(Fault::new(Kind::Full, "the process is dead or its disk is full"));
        }
        Ok(())
    }

    pub(super) fn new_file(&mut self, cid: Cid) -> ModelFile {
        let stamp = self.next_number();
        // Clocks disagree, so times are in no order.
        let modified = self.random.below(1 << 40).cast_signed();
        ModelFile {
            cid,
            is_symlink: false,
            metadata: LocalFile {
                size: 1,
                modified,
                executable: Some(false),
                id: Some(stamp),
                stamp,
                is_conclusive: true,
            },
        }
    }

    pub(super) fn new_content(&mut self) -> Cid {
        Cid::of(Codec::Raw, &self.next_number().to_le_bytes())
    }

    pub(super) fn any_path(&mut self) -> String {
        let depth = [1, 1, 2, 2, 3][self.random.index(5).unwrap()];
        (0..depth).map(|_| self.names[self.random.index(4).unwrap()]).collect::<Vec<_>>().join("/")
    }

    /// Writes new content to a file, in place if it exists.
    pub(super) fn save(&mut self, index: usize, path: &str) -> Cid {
        let content = self.new_content();
        let mut file = self.new_file(content);
        file.metadata.id = self.computers[index].file(path).unwrap_or(file).metadata.id;
        self.computers[index].put(path, Some(file)).unwrap();
        self.wanted.insert(content);
        content
    }

    pub(super) fn note_shared_content(&mut self) {
        let owner = &self.computers[0];
        for share in &mut self.shares {
            let is_shared = |it: &str| owner.folder_ids.get(it) == Some(&share.directory);
            let inside = owner.disk.iter().filter(|(path, _)| parents(path).any(is_shared));
            share.content.extend(inside.filter_map(|(_, entry)| Some(entry.as_ref()?.cid)));
        }
    }

    /// Makes one change as the user of a computer. Paths that start with `p` belong to scripts.
    pub(super) fn edit(&mut self, index: usize, path: Option<&str>) {
        let is_free = |path: &&str| !path.starts_with('p') && !path.starts_with(".shoal");
        let path = path.filter(is_free);
        let visible = self.computers[index].visible().map(|(path, _)| path.as_str());
        let existing: Vec<String> = visible.filter(is_free).map(str::to_owned).collect();
        let other = self.any_path();
        let path = path
            .or(self.random.index(existing.len()).map(|at| existing[at].as_str()))
            .unwrap_or(&other);
        let content = self.new_content();
        let mut new = self.new_file(content).with_kind(content.digest()[0].is_multiple_of(4));
        let choice = self.random.below(12);
        let computer = &mut self.computers[index];
        let old = computer.file(path).ok();
        let before: Vec<Cid> = computer.disk.values().flatten().map(|file| file.cid).collect();
        let (verb, result) = match (choice, old) {
            (0, Some(old)) if new.is_symlink => {
                let file = ModelFile { cid: old.cid, ..new }.with_kind(!old.is_symlink);
                ("changes the kind of", computer.put(path, Some(file)))
            }
            (0..=2, Some(old)) if old.is_symlink || new.is_symlink => {
                ("replaces", computer.put(path, Some(new)))
            }
            (0..=2, Some(old)) => {
                new.metadata.id = if choice == 0 { new.metadata.id } else { old.metadata.id };
                new.metadata.executable = old.metadata.executable;
                ("saves", computer.put(path, Some(new)))
            }
            (3, Some(mut file)) => {
                file.metadata.stamp = new.metadata.stamp;
                match self.random.chance(1, 2) {
                    true => file.metadata.modified = new.metadata.modified,
                    false => file.metadata.executable = file.metadata.executable.map(|it| !it),
                }
                ("relabels", computer.put(path, Some(file)))
            }
            (4, Some(old)) => (
                "copies",
                computer
                    .put(&other, Some(ModelFile { cid: old.cid, ..new }.with_kind(old.is_symlink))),
            ),
            (5, _) => {
                ("deletes", computer.take(path).pop_first().map(drop).ok_or_else(|| changed(path)))
            }
            (6 | 7, _) => {
                if old.is_some() && path != other && computer.file(&other).is_ok() {
                    computer.take(&other);
                }
                ("moves", computer.rename(path, &other))
            }
            (8, _) => ("makes a folder", computer.put(&other, None)),
            _ => ("creates", computer.put(&other, Some(new))),
        };
        let touched = computer.disk.iter().filter(|(it, _)| *it == path || is_within(it, &other));
        let links = touched.filter_map(|(_, file)| file.filter(|it| it.is_symlink));
        computer.own_links.extend(links.map(|link| link.cid));
        let after: Vec<Cid> = computer.disk.values().flatten().map(|file| file.cid).collect();
        let count = |cids: &[Cid], cid: &Cid| cids.iter().filter(|other| *other == cid).count();
        self.wanted.retain(|cid| count(&after, cid) >= count(&before, cid));
        self.wanted.extend(after.contains(&content).then_some(content));
        self.note_shared_content();
        self.trace.extend(
            result.ok().map(|()| format!("user {index} {verb} ({path}, {other}, {content})")),
        );
    }

    /// Makes one change as an S3 client, which stores no attributes and ignores folders.
    pub(super) fn edit_bucket(&mut self) {
        let key = self.any_path();
        let content = self.new_content();
        let old = self.objects.get(&key).map(|it| **it);
        let request = match self.random.below(3) {
            0 => Request::Move {
                from: key,
                version: old.map_or(0, |it| it.version),
                to: self.any_path(),
            },
            choice => {
                let object = (choice == 1).then(|| object(content, None, None));
                self.wanted.retain(|cid| Some(*cid) != old.map(|it| it.cid));
                self.wanted.extend(object.map(|it| it.cid));
                Request::Write { key, expected: old.map(|it| it.version), object }
            }
        };
        drop(self.apply("S3", request));
    }

    /// Returns the version that the request has written.
    pub(super) fn apply(&mut self, actor: &str, request: Request) -> Result<u64, Fault> {
        let mut departed = None;
        let (key, object) = match request {
            Request::Guarded { origin, target, request } => {
                self.lineage.overtake();
                if self.judge(&origin, &target).gains_readers && !self.lineage.ignores_guards {
                    return Err(changed(&target));
                }
                return self.apply(actor, *request);
            }
            Request::Write { key, expected, object }
                if self.objects.get(&key).map(|it| it.version) == expected =>
            {
                (key, object)
            }
            Request::Move { from, version, to }
                if !self.objects.contains_key(&to)
                    && self.objects.get(&from).is_some_and(|it| it.version == version) =>
            {
                for share in self.shares.iter_mut().filter(|share| share.prefix == from) {
                    share.prefix.clone_from(&to);
                }
                self.note_arrivals(&from, &to);
                self.lineage.note_move(&from, &to, actor);
                self.trace.push(format!("{actor} moves the object {from}"));
                let object = *self.objects.remove(&from).ok_or_else(|| changed(&from))?;
                departed = Some((from, object));
                (to, Some(object))
            }
            Request::Write { key, .. } | Request::Move { to: key, .. } => {
                return Err(changed(&key));
            }
        };
        self.trace.push(format!(
            "{actor} sets the object {key} to {:?}",
            object.map(|it| (it.cid, it.modified, it.mode, it.seal))
        ));
        let version = self.next_number();
        if let Some((from, old)) = departed {
            self.note_change(actor, from, version, Some(old), None);
        }
        let old = self.objects.get(&key).map(|it| **it);
        self.note_change(actor, key.clone(), version, old, object.map(|it| it.cid));
        self.uploaded.extend(object.map(|it| it.cid));
        self.history.extend(object.map(|it| (key.clone(), it)));
        self.lineage.note_write(&key, object.map(|it| it.cid), version);
        // A share ends with its marker.
        self.shares.retain(|share| object.is_some() || share.prefix != key);
        let mut shares = self.shares.iter().filter(|share| key.starts_with(&share.prefix));
        if object
            .is_some_and(|it| it.size > 0 && shares.any(|share| !share.content.contains(&it.cid)))
            || object.is_some_and(|it| self.lineage.exposes(&key, it.cid))
        {
            self.violation = Some(Violation::Exposed);
            self.trace.push(format!("{key} is exposed"));
        }
        let written = version.cast_signed() * 1_000_000;
        match object {
            Some(object) => {
                self.objects.insert(key, Box::new(RemoteObject { version, written, ..object }))
            }
            None => self.objects.remove(&key),
        };
        Ok(version)
    }
}
