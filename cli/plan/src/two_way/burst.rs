//! Holds a burst of deletions or rewrites, as an accident or ransomware causes.
//!
//! The ledger remembers each file of the burst, so that the user can undo it from its first file.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::base::Base;
use super::groups::database_of;
use super::ledger::{Ledger, Record};
use super::mass_change::{BurstStart, Gauge, has_damage};
use super::{FileAction, FileState, Reason, Target, View, below};
use crate::mass::MAJORITY_FILES_MIN;

/// The files that Git writes when it switches, merges or resets a branch.
const CHECKOUT_MARKS: [&str; 2] = [".git/HEAD", ".git/ORIG_HEAD"];

/// What a burst has done to one file, or is about to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BurstFile {
    /// Whether the change was made on this computer.
    pub is_outgoing: bool,
    pub before: Base,
    /// Whether the name was vacated, by a deletion or a rename.
    pub is_gone: bool,
    pub is_deleted: bool,
    pub is_rewritten: bool,
    /// A new file that is the same inode, or has this name and a further ending.
    pub successor: Option<String>,
}

impl BurstFile {
    const fn new(target: Target, before: Base) -> Self {
        Self {
            is_outgoing: matches!(target, Target::Remote),
            before,
            is_gone: false,
            is_deleted: false,
            is_rewritten: false,
            successor: None,
        }
    }

    const fn target(&self) -> Target {
        if self.is_outgoing { Target::Remote } else { Target::Local }
    }

    pub fn new_name(&self) -> Option<&str> {
        self.successor.as_deref().filter(|_| self.is_gone)
    }

    /// Whether this file waits, and is undone, with the others of that reason.
    pub fn belongs_to(&self, reason: Reason) -> bool {
        let is_replaced = self.is_rewritten || self.new_name().is_some();
        (reason == Reason::Deletions(self.target()) && self.is_deleted)
            || (reason == Reason::Rewrites(self.target()) && is_replaced)
    }

    pub const fn is_damaged(&self) -> bool {
        self.is_deleted || self.is_rewritten
    }

    /// Whether the file has both new content and a new name, which is typical of ransomware.
    pub(super) fn is_suspect(&self) -> bool {
        self.is_damaged() && self.new_name().is_some()
    }
}

pub(super) type Burst = BTreeMap<String, BurstFile>;

/// Returns the prefix of the working tree, if the path is one of the [`CHECKOUT_MARKS`].
pub(super) fn work_tree_of(path: &str) -> Option<&str> {
    CHECKOUT_MARKS.iter().find_map(|mark| path.strip_suffix(mark))
}

/// A repository that Git is using has not been read, so only the time shows a write there.
fn is_written(file: &FileState, target: Target) -> bool {
    file.cid_towards(target).is_some() || file.base.is_none() || file.time_to_push().is_some()
}

/// Yields the path without one ending, then without two, and so on.
pub fn shorter_names(path: &str) -> impl Iterator<Item = &str> {
    let ends = path.rmatch_indices(['.', '_', '/']).take_while(|(_, mark)| *mark != "/");
    ends.map(|(end, _)| &path[..end])
}

impl View {
    /// Returns the working trees with a recent checkout, each with the side that receives it.
    pub fn checkouts(&self, ledger: &Ledger) -> BTreeSet<(String, Target)> {
        let noted =
            ledger.burst.iter().filter_map(|(path, it)| Some((work_tree_of(path)?, it.target())));
        let pending = self.files.iter().filter_map(|(path, file)| {
            let work_tree = work_tree_of(path)?;
            let target = file.wanted(self.bugs)?.target()?;
            (file.differs() && is_written(file, target)).then_some((work_tree, target))
        });
        noted.chain(pending).map(|(work_tree, target)| (work_tree.to_owned(), target)).collect()
    }

    /// Holds the mass changes. Returns the paths that may be the start of one, because a file has
    /// been both rewritten and renamed.
    ///
    /// `tracked` has the files of the [`Self::checkouts`], and `stored_at` returns when the bucket
    /// last changed a path.
    pub(super) fn hold_bursts(
        &mut self,
        ledger: &Ledger,
        tracked: &BTreeSet<String>,
        stored_at: &dyn Fn(&str) -> Option<i64>,
    ) -> Vec<String> {
        let mut burst = ledger.burst.clone();
        let sides = [Target::Local, Target::Remote];
        let pending = sides.map(|target| self.note_changes(ledger, target, &mut burst));
        Gauge { view: self, ledger, tracked }.forget_ended(&mut burst, stored_at);
        let mut suspects = Vec::new();
        for (target, pending) in sides.into_iter().zip(pending) {
            for reason in [Reason::Rewrites(target), Reason::Deletions(target)] {
                let mut hold = Gauge { view: self, ledger, tracked }.hold(&burst, reason);
                let paths = pending.iter().filter(|(_, origin)| {
                    burst.get(origin).is_some_and(|file| file.belongs_to(reason))
                        && hold.as_ref().is_none_or(|it| origin.starts_with(&it.folder))
                });
                let paths: Vec<&String> = paths.map(|(path, _)| path).collect();
                match &hold {
                    None if burst.values().any(|it| it.belongs_to(reason) && it.is_suspect()) => {
                        suspects.extend(paths.into_iter().cloned());
                    }
                    None => {}
                    // Someone has restored the files, but for a colleague's later edits.
                    Some(_) if self.is_mostly_restored(ledger, &burst, reason, &pending) => {
                        burst.retain(|_, file| !file.belongs_to(reason));
                        hold = None;
                    }
                    Some(hold) if !paths.is_empty() => {
                        self.bursts.insert(reason, hold.folder.clone());
                        paths.into_iter().for_each(|path| self.hold(path, reason));
                    }
                    Some(_) => continue,
                }
                if ledger.holds.get(&reason) != hold.as_ref() && !self.is_preliminary {
                    self.records.push(Record::Hold(reason, hold));
                }
            }
        }
        if has_damage(&burst) && !has_damage(&ledger.burst) {
            let version = ledger.files.values().map(|base| base.version).max().unwrap_or(0);
            self.records.push(Record::BurstStart(BurstStart { files: self.synced_files, version }));
        }
        let ended = ledger.burst.keys().filter(|path| !burst.contains_key(*path));
        self.records.extend(ended.map(|path| Record::Burst(path.clone(), None)));
        let noted = burst.into_iter().filter(|(path, file)| ledger.burst.get(path) != Some(file));
        self.records.extend(noted.map(|(path, file)| Record::Burst(path, Some(file))));
        suspects.retain(|path| !self.held.contains_key(path));
        suspects
    }

    /// Returns whether a held burst has no pending change, or so few incoming ones among its restored
    /// files that they are ordinary work. An answer would then undo that work.
    fn is_mostly_restored(
        &self,
        ledger: &Ledger,
        burst: &Burst,
        reason: Reason,
        pending: &[(String, String)],
    ) -> bool {
        if self.is_preliminary || pending.is_empty() {
            return !self.is_preliminary;
        }
        let is_incoming =
            reason == Reason::Rewrites(Target::Local) && ledger.holds.contains_key(&reason);
        let origins = BTreeSet::from_iter(pending.iter().map(|(_, origin)| origin));
        let files = || burst.iter().filter(|(_, it)| it.belongs_to(reason) && it.is_damaged());
        let changed = files().filter(|(path, it)| {
            let listed = self.files.get(*path).map(|file| file.remote.map(|object| object.cid));
            let stored = listed.unwrap_or_else(|| ledger.base(path).map(|base| base.remote_cid));
            origins.contains(path)
                || (stored != Some(it.before.remote_cid) && !self.restored.contains(*path))
        });
        is_incoming && changed.count() <= (files().count() / 4).min(MAJORITY_FILES_MIN - 1)
    }

    /// Adds the changes to one side to the burst. Returns each path, with the name of its entry.
    fn note_changes(
        &self,
        ledger: &Ledger,
        target: Target,
        burst: &mut Burst,
    ) -> Vec<(String, String)> {
        let incoming = |file: &FileState| file.cid_towards(target);
        let content = |base: &Base| base.cid(target.other());
        let actions = [FileAction::Copy(target), FileAction::Delete(target)].map(Some);
        let changes = self
            .files
            .iter()
            .filter(|(_, it)| it.differs() && actions.contains(&it.wanted(self.bugs)))
            .filter(|(path, _)| !self.is_moving(path));
        let (created, replaced): (Vec<_>, Vec<_>) = changes.partition(|(_, it)| !it.exists(target));
        let all = || created.iter().chain(&replaced).map(|(path, file)| (path.as_str(), &***file));
        // One new file excuses one deletion, whether it has that file's content or a part of its name.
        let mut arriving: BTreeMap<_, usize> = BTreeMap::new();
        for cid in all().filter_map(|(_, file)| incoming(file)) {
            *arriving.entry(cid).or_default() += 1;
        }
        let mut new_names: BTreeSet<&str> = created.iter().map(|it| it.0.as_str()).collect();
        let inodes: BTreeMap<u64, &str> = all()
            .filter(|_| target == Target::Remote && !replaced.is_empty())
            .filter_map(|(path, file)| Some((file.local?.id?, path)))
            .collect();
        let is_at_source = |path: &str| match self.files.get(path) {
            Some(file) => file.exists(target.other()),
            None => ledger.files.contains_key(path),
        };
        let mut origins: BTreeMap<String, String> = burst
            .iter()
            .filter(|(_, file)| file.target() == target)
            .filter_map(|(path, file)| Some((file.new_name()?.to_owned(), path.clone())))
            .collect();
        let intact: BTreeSet<&str> = self
            .groups
            .keys()
            .map(String::as_str)
            .filter(|it| self.is_intact(it, target))
            .collect();
        let mut pending = Vec::new();
        let mut successors = Vec::new();
        for (path, file) in replaced.iter().chain(&created).map(|(path, it)| (path.as_str(), it)) {
            let is_gone = !file.exists(target.other());
            if ledger.approved.get(path) == Some(&incoming(file)) {
                continue;
            }
            if intact.contains(self.root_of(path)) {
                let head = ledger.base(&format!("{}HEAD", self.root_of(path)));
                if let Some(head) =
                    head.filter(|_| is_written(file, target) && work_tree_of(path).is_some())
                {
                    burst.entry(path.to_owned()).or_insert(BurstFile::new(target, head));
                }
                continue;
            }
            let Some(base) = file.base.filter(|_| file.exists(target)) else {
                let is_known =
                    |it: &&str| burst.contains_key(*it) || ledger.files.contains_key(*it);
                let origin = origins
                    .get(path)
                    .map(String::as_str)
                    .or_else(|| shorter_names(path).find(is_known));
                successors.extend(origin.map(|origin| (path, origin.to_owned())));
                continue;
            };
            let origin = origins.get(path).map_or(path, String::as_str).to_owned();
            let known = burst.get(&origin).filter(|it| it.target() == target);
            let mut entry = known.cloned().unwrap_or(BurstFile::new(target, base));
            let is_restore = match is_gone {
                true => {
                    (origin != path && is_at_source(&origin))
                        || (target == Target::Local
                            && shorter_names(path).any(|it| new_names.remove(it)))
                }
                false => {
                    incoming(file) == Some(content(&entry.before)) || self.restored.contains(path)
                }
            };
            let is_side_file = database_of(path).is_some_and(|it| self.groups.contains_key(it));
            if is_restore || is_side_file {
                continue;
            }
            let new_name = base.local.id.and_then(|id| inodes.get(&id)).filter(|it| **it != path);
            let is_unread =
                file.is_paused || new_name.is_some_and(|it| self.files[*it].local_cid.is_none());
            let copies = arriving.get_mut(&content(&base)).filter(|count| **count > 0);
            let is_kept = copies.map(|count| *count -= usize::from(is_gone)).is_some();
            let is_lost = !is_unread && !is_kept;
            // A file that is hit twice was probably edited by its owner the first time.
            if is_lost && origin == path && base.local.size > 0 && !entry.is_gone {
                entry.before = base;
            }
            entry.is_gone |= is_gone;
            entry.is_deleted =
                (entry.is_deleted || is_lost) && is_gone && new_name.is_none() && !is_kept;
            entry.is_rewritten |= is_lost && !entry.is_deleted;
            origins.extend(
                new_name
                    .filter(|_| entry.is_rewritten)
                    .map(|it| ((*it).to_owned(), origin.clone())),
            );
            if entry.is_damaged() || known.is_some() {
                burst.insert(origin.clone(), entry);
            }
            pending.push((path.to_owned(), origin));
        }
        for (path, origin) in successors {
            let known = burst.get(&origin).cloned();
            let entry = known.or_else(|| Some(BurstFile::new(target, ledger.base(&origin)?)));
            let Some(mut entry) = entry.filter(|it| it.target() == target) else { continue };
            entry.successor = Some(path.to_owned());
            entry.is_gone = !is_at_source(&origin);
            pending.extend(entry.is_gone.then(|| (path.to_owned(), origin.clone())));
            burst.insert(origin, entry);
        }
        pending
    }

    /// Whether this is a repository with only such changes as Git makes. Git never removes `HEAD`
    /// or all objects, and never rewrites an object.
    fn is_intact(&self, root: &str, target: Target) -> bool {
        let head = self.files.get(&format!("{root}HEAD"));
        let objects = || {
            let files = self.files.range(below(&format!("{root}objects")));
            let is_index =
                |path: &str| path.contains("/info/") || path.contains("/multi-pack-index");
            files.filter(move |(path, _)| !is_index(&path[root.len()..])).map(|(_, file)| file)
        };
        let has_objects = |side| objects().any(|file| file.exists(side));
        root.ends_with('/')
            && head.is_some_and(|file| file.exists(target.other()))
            && (has_objects(target.other()) || !has_objects(target))
            && !objects().any(|it| it.local_cid.is_some() && it.remote.is_some() && it.differs())
    }
}
