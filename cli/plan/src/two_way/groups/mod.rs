//! Keeps together the files that make sense only as a set: a database with its side files, or a Git
//! repository. A group has a *root*, which is the database's path or the repository's prefix.
//!
//! The files reach the bucket one by one. A writer therefore first replaces the group's *anchor*, the
//! database or `HEAD`, conditionally and with a *seal*: the digest of the set that it is about to
//! store. Until the set matches the seal, other computers neither download nor change it. Other
//! clients store no seals, so a set counts as complete if its newest object has none, unless
//! such a client has added a file that could corrupt it. Their deletions leave no such trace, so a
//! computer that had the whole set recognises them, and seals what remains.

mod git;

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;
use protocol_base::{Cid, Codec};

use super::base::RemoteObject;
use super::ledger::{Flag, Ledger, Record};
use super::{
    FileAction, FileState, FileTask, FolderState, Notice, Reason, RoundPlan, Target, View,
};

/// The endings of SQLite's side files.
const SIDE_ENDINGS: [&str; 3] = ["-journal", "-shm", "-wal"];
/// The seal of every member but the anchor.
pub const MEMBER_SEAL: u64 = 0;
/// The most seals of unknown outcome to remember for one group.
const CLAIMS_MAX: usize = 16;

/// Returns the database that a side file belongs to.
pub fn database_of(path: &str) -> Option<&str> {
    let database = SIDE_ENDINGS.iter().find_map(|ending| path.strip_suffix(ending))?;
    let is_side_file = SIDE_ENDINGS.iter().any(|ending| database.ends_with(ending));
    (!database.is_empty() && !database.ends_with('/') && !is_side_file).then_some(database)
}

/// Returns the root of the group that a path would belong to.
pub fn root_of(path: &str, is_repository: impl Fn(&str) -> bool) -> &str {
    let mut prefixes = parents(path).map(|folder| &path[..=folder.len()]);
    prefixes.find(|prefix| is_repository(prefix)).or_else(|| database_of(path)).unwrap_or(path)
}

/// Returns the paths that cover a group: a repository's directory, or each name of a database.
pub fn extent(root: &str) -> Vec<String> {
    match root.strip_suffix('/') {
        Some(directory) => vec![directory.to_owned()],
        None => [""].iter().chain(&SIDE_ENDINGS).map(|ending| format!("{root}{ending}")).collect(),
    }
}

pub fn is_anchor(root: &str, path: &str) -> bool {
    matches!(&path[root.len()..], "" | "HEAD")
}

/// Returns one member's part of a digest, which is their sum. Renaming the root does not change it.
fn digest_of(root: &str, path: &str, cid: Cid) -> u64 {
    let hash = Cid::of(Codec::Raw, &[&path.as_bytes()[root.len()..], &cid.digest()[..]].concat());
    u64::from_le_bytes(std::array::from_fn(|at| hash.digest()[at]))
}

#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The files of the view, with the anchor first.
    pub members: Vec<String>,
    /// The digest of the set in the bucket.
    digest: u64,
    seal: u64,
    pub is_complete: bool,
    course: Course,
}

#[derive(Clone, Debug, Default)]
enum Course {
    #[default]
    FileByFile,
    /// Only this member is sent in this round, because it announces the others.
    Claim(String),
    Install(Install),
}

/// The replacement of a local group by the remote one.
#[derive(Clone, Debug)]
pub struct Install {
    pub root: String,
    /// The stamp of each local member.
    pub seen: BTreeMap<String, u64>,
    /// Whether the local group becomes a conflict copy first.
    pub is_conflict: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    None,
    /// What a program that only reads leaves behind. It yields to any other change.
    Incidental,
    Real,
}

fn change(root: &str, path: &str, file: &FileState, side: Target) -> Change {
    let name = &path[root.len()..];
    let is_empty = file.size_towards(Target::Local) == 0 && file.size_towards(Target::Remote) == 0;
    let is_cache = matches!(name.rsplit('/').next(), Some("-shm" | "index" | "FETCH_HEAD"));
    if !file.has_changed(side) {
        Change::None
    } else if (is_cache && !name.contains("refs/")) || (is_empty && SIDE_ENDINGS.contains(&name)) {
        Change::Incidental
    } else {
        Change::Real
    }
}

/// Whether a client without groups has stored a database's log, which may belong to another state
/// of the database, or has put a conflict copy into a repository.
fn is_stray(root: &str, path: &str, file: &FileState) -> bool {
    let name = &path[root.len()..];
    (matches!(name, "-wal" | "-journal") || name.contains(" (conflict "))
        && file.remote.is_some_and(|object| object.seal.is_none() && object.size > 0)
        && file.has_changed(Target::Remote)
}

impl Group {
    pub fn new(
        root: &str,
        mut members: Vec<String>,
        listing: &BTreeMap<String, Box<RemoteObject>>,
    ) -> Self {
        members.sort_by_key(|path| !is_anchor(root, path));
        let objects: Vec<_> = match root.strip_suffix('/') {
            Some(it) => listing.range(super::below(it)).filter(|it| !it.0.ends_with('/')).collect(),
            None => extent(root).iter().filter_map(|it| listing.get_key_value(it)).collect(),
        };
        let parts = objects.iter().map(|(key, object)| digest_of(root, key, object.cid));
        let digest = parts.fold(0, u64::wrapping_add);
        let first = objects.iter().min_by_key(|(key, _)| !is_anchor(root, key));
        let seal = first.and_then(|(_, object)| object.seal).unwrap_or(MEMBER_SEAL);
        let newest = objects.iter().map(|(_, object)| (object.written, object.seal)).max();
        let is_foreign = newest.is_none_or(|(_, seal)| seal.is_none())
            || (seal == MEMBER_SEAL && first.is_some_and(|(key, _)| is_anchor(root, key)));
        Self { members, digest, seal, is_complete: is_foreign || seal == digest, ..Self::default() }
    }

    /// Returns the claim that lets this computer use the incomplete set, or else replace it.
    pub const fn claim(&self, accepts: bool) -> u64 {
        if accepts { !self.digest } else { self.seal }
    }

    /// Returns the claim that a set with this digest was complete under the present seal.
    const fn receipt(&self, digest: u64) -> u64 {
        self.seal.rotate_left(1) ^ digest
    }
}

impl View {
    /// Pauses each group that has a paused member. A burst holds all of a group's changes, so that
    /// the user's answer covers them.
    pub fn pause_whole_groups(&mut self) {
        let mut groups = std::mem::take(&mut self.groups);
        for (root, group) in &mut groups {
            group.members.retain(|path| self.files.contains_key(path));
            if !group.members.iter().any(|path| self.files[path].is_paused) {
                continue;
            }
            let mut reasons = group.members.iter().filter_map(|path| self.held.get(path).copied());
            if let Some(burst) = reasons.find(|reason| reason.is_burst()) {
                self.hold_differences(group, burst);
            }
            self.pause_group(root);
        }
        self.groups = groups;
    }

    pub fn pause_group(&mut self, root: &str) {
        match root.strip_suffix('/') {
            Some(directory) => self.pause_subtree(directory),
            None => extent(root).iter().for_each(|path| self.pause(path)),
        }
    }

    fn hold_differences(&mut self, group: &Group, reason: Reason) {
        for path in &group.members {
            let file = &self.files[path];
            let is_relabel = matches!(file.wanted(self.bugs), Some(FileAction::Relabel(_)));
            if file.differs() || (is_relabel && reason == Reason::Incomplete) {
                self.hold(path, reason);
            }
        }
    }

    /// Decides for each group which side's set both sides get.
    pub(super) fn resolve_groups(&mut self, ledger: &Ledger) {
        self.pause_whole_groups();
        let mut groups = std::mem::take(&mut self.groups);
        for (root, group) in &mut groups {
            if group.members.iter().any(|path| self.files[path].is_paused) {
                continue;
            }
            let known = ledger.claims.get(root);
            let is_read_only = ledger.flags.contains(&Flag::ReadOnly);
            let claims = self.resolve(root, group, known.cloned(), is_read_only);
            if claims.as_ref() != known {
                self.records.push(Record::Claims(root.clone(), claims));
            }
        }
        self.groups = groups;
    }

    /// Forgets the claims on the roots that are no longer groups.
    pub(super) fn end_claims(&mut self, ledger: &Ledger, is_listed: impl Fn(&str) -> bool) {
        let ended = ledger.claims.keys().filter(|root| {
            !self.groups.contains_key(*root)
                && is_listed(root)
                && !ledger.remote_intents.contains_key(*root)
        });
        self.records.extend(ended.map(|root| Record::Claims(root.clone(), None)));
    }

    /// Whether the bucket has a set that was complete, less only files that it can do without.
    fn is_trimmed(&self, root: &str, group: &Group, claims: &[u64]) -> bool {
        let deleted = group.members.iter().filter_map(|path| {
            let file = &self.files[path];
            let base = file.base.filter(|_| file.remote.is_none())?;
            let name = &path[root.len()..];
            let is_empty_log = SIDE_ENDINGS.contains(&name) && base.local.size == 0;
            (git::is_optional(name) || name == "-shm" || is_empty_log)
                .then(|| digest_of(root, path, base.remote_cid))
        });
        let before = deleted.fold(group.digest, u64::wrapping_add);
        before == group.seal
            || [before, group.digest].iter().any(|it| claims.contains(&group.receipt(*it)))
    }

    /// Returns the group's new entry in [`Ledger::claims`].
    fn resolve(
        &mut self,
        root: &str,
        group: &mut Group,
        claims: Option<Vec<u64>>,
        is_read_only: bool,
    ) -> Option<Vec<u64>> {
        let files = || group.members.iter().map(|path| (path, &*self.files[path]));
        let [local, remote] = [Target::Local, Target::Remote].map(|side| {
            files().map(|(path, file)| change(root, path, file, side)).fold(Change::None, Ord::max)
        });
        let [is_local, is_remote] =
            [Target::Local, Target::Remote].map(|side| files().any(|(_, it)| it.exists(side)));
        let has_stray =
            group.seal != group.digest && files().any(|(path, it)| is_stray(root, path, it));
        let is_trimmed = !group.is_complete
            && !has_stray
            && self.is_trimmed(root, group, claims.as_deref().unwrap_or_default());
        group.is_complete = (group.is_complete && !has_stray) || is_trimmed;
        let has_claim = |accepts| claims.iter().flatten().any(|it| *it == group.claim(accepts));
        if !group.is_complete && !has_claim(true) {
            let has_rival =
                files().any(|(_, it)| it.remote.is_some() && it.has_changed(Target::Remote));
            if has_claim(false) && !has_rival {
                return Some(self.send(root, group, claims.unwrap_or_default()));
            }
            self.hold_differences(group, Reason::Incomplete);
            self.pause_group(root);
            return claims;
        }
        let both_changed = local == Change::Real && remote == Change::Real;
        let is_lost = files().any(|(_, it)| it.remote.is_some_and(|object| object.is_lost));
        let has_lost_rival = both_changed && files().any(|(_, it)| it.is_remote_lost);
        if both_changed && is_local != is_remote {
            // An edit wins over a deletion, and a repository needs its empty directories too.
            for (path, folder) in self.folders.range_mut(super::below(root.trim_end_matches('/'))) {
                folder.has_base = false;
                self.records.push(Record::Folder(path.clone(), false));
            }
        }
        if both_changed && !is_remote {
            let moved_to = group.members.iter().find_map(|path| {
                let key = self.late_edits.get(path).filter(|it| it.origin.path == *path)?;
                key.current_path.as_ref()?.strip_suffix(&path[root.len()..]).map(str::to_owned)
            });
            self.notices.push(Notice::Stayed { path: root.to_owned(), moved_to });
        }
        let needs_repair = is_lost || (is_trimmed && !is_read_only);
        let may_combine = both_changed && is_local && is_remote && group.is_complete;
        let kept = may_combine.then(|| self.kept_beside_fetch(root, &group.members)).flatten();
        let keeps_all = kept.as_ref().is_some_and(|kept| {
            group.members.iter().all(|path| kept.contains(path) || !self.files[path].differs())
        });
        if local > remote
            || keeps_all
            || has_lost_rival
            || (both_changed && !is_remote)
            || (needs_repair && remote == Change::None)
        {
            return Some(self.send(root, group, claims.unwrap_or_default()));
        }
        let accepted = if group.is_complete {
            let has_outdated_seal = ![MEMBER_SEAL, group.digest].contains(&group.seal);
            has_outdated_seal.then(|| vec![group.receipt(group.digest)])
        } else {
            claims
        };
        if remote == Change::None {
            return accepted;
        }
        let is_conflict = both_changed && is_local && kept.is_none();
        self.receive(root, group, is_conflict, &kept.unwrap_or_default());
        Some(accepted.unwrap_or_default())
    }

    /// Makes every member on `target` follow the other side, and the `kept` ones the reverse.
    fn overrule(&mut self, root: &str, group: &Group, target: Target, kept: &BTreeSet<String>) {
        self.revisited.extend(extent(root));
        let remains = group.members.iter().any(|path| self.files[path].exists(target.other()));
        for path in &group.members {
            let target = if kept.contains(path) { target.other() } else { target };
            let Some(file) = self.files.get_mut(path) else { continue };
            let action = file.wanted(self.bugs);
            let follows = [FileAction::Copy(target), FileAction::Delete(target)].map(Some);
            if file.differs() && !follows.contains(&action) {
                file.base = file.base_that_overrules(target);
                self.records.push(Record::File(path.clone(), file.base));
            }
            file.is_urgent = remains;
            file.refuses_move |= target == Target::Local;
            file.seal = Some(MEMBER_SEAL);
        }
    }

    /// Returns the seals that the bucket may show until the local set is there.
    fn send(&mut self, root: &str, group: &mut Group, mut claims: Vec<u64>) -> Vec<u64> {
        self.overrule(root, group, Target::Remote, &BTreeSet::new());
        // The user may have deleted only the anchor. The next member then takes its place.
        let anchor = group.members.iter().find(|path| self.files[*path].local.is_some());
        let mut seal = group.digest;
        for path in &group.members {
            let file = &self.files[path];
            if file.differs() || Some(path) == anchor {
                let part = |cid: Option<Cid>| cid.map_or(0, |cid| digest_of(root, path, cid));
                let old = part(file.cid_towards(Target::Local));
                seal = seal.wrapping_sub(old).wrapping_add(part(file.local_cid));
            }
        }
        let mut announcer = None;
        if let Some(file) = anchor.and_then(|path| self.files.get_mut(path)) {
            file.seal = Some(seal);
            if file.remote.and_then(|object| object.seal) == Some(seal) {
                claims.clear();
            } else {
                file.forced = Some(Target::Remote);
                announcer = anchor;
            }
        }
        let mut seals = BTreeSet::from([group.seal, seal]);
        if anchor.is_none_or(|path| !is_anchor(root, path)) {
            let objects = group.members.iter().filter_map(|path| self.files[path].remote);
            seals.extend(objects.map(|object| object.seal.unwrap_or(MEMBER_SEAL)));
            let deleted = group.members.first().filter(|path| is_anchor(root, path));
            announcer = deleted.filter(|path| self.files[*path].remote.is_some()).or(announcer);
        }
        if let Some(path) = announcer {
            self.files.entry(path.clone()).and_modify(|file| file.is_urgent = true);
            group.course = Course::Claim(path.clone());
        }
        claims.retain(|claim| !seals.contains(claim));
        seals.into_iter().chain(claims).take(CLAIMS_MAX).collect()
    }

    /// Installs the remote set. A later round sends the `kept` members.
    fn receive(
        &mut self,
        root: &str,
        group: &mut Group,
        is_conflict: bool,
        kept: &BTreeSet<String>,
    ) {
        let stamp = |path: &String| Some((path.clone(), self.files[path].local?.stamp));
        let seen = group.members.iter().filter_map(stamp).collect();
        group.course = Course::Install(Install { root: root.to_owned(), seen, is_conflict });
        if is_conflict {
            for path in &group.members {
                let remote = self.files[path].remote;
                self.files
                    .insert(path.clone(), Box::new(FileState { remote, ..FileState::default() }));
            }
            if let Some(directory) = root.strip_suffix('/') {
                for (_, folder) in self.folders.range_mut(super::below(directory)) {
                    *folder = FolderState { is_paused: true, ..FolderState::default() };
                }
            }
        }
        self.overrule(root, group, Target::Local, kept);
        // The anchor is replaced even if it is equal. While it is away, no program opens the group.
        let anchor = group.members.iter().find(|path| self.files[*path].remote.is_some());
        let anchor = anchor.filter(|path| !kept.contains(*path));
        if let Some(file) = anchor.and_then(|path| self.files.get_mut(path)) {
            file.forced = Some(Target::Local);
        }
    }

    pub fn root_of<'a>(&self, path: &'a str) -> &'a str {
        root_of(path, |prefix| self.groups.contains_key(prefix))
    }

    fn course_of(&self, path: &str) -> Option<&Course> {
        self.groups.get(self.root_of(path)).map(|group| &group.course)
    }
}

impl RoundPlan {
    /// Defers the changes that their group's anchor has not announced yet.
    pub(super) fn await_claims(&mut self, view: &View) {
        let announcer = |path: &str| match view.course_of(path)? {
            Course::Claim(announcer) => Some(announcer),
            Course::FileByFile | Course::Install(_) => None,
        };
        // A file that has the name of the announcer's folder must go first.
        let is_in_the_way =
            |path: &str| announcer(path).is_some_and(|it| parents(it).any(|it| it == path));
        let early = self.files.extract_if(.., |task| {
            task.paths().any(|path| announcer(path).is_some())
                && !task.paths().any(|path| announcer(path).is_some_and(|it| it == path))
                && !matches!(task.action, FileAction::SetAside(_))
                && !is_in_the_way(&task.path)
        });
        for task in early {
            if let Some((announcer, bytes)) = announcer(&task.path).zip(task.transfer_bytes()) {
                let growth = bytes.saturating_sub(task.state.size_towards(Target::Local));
                let total = self.announced_bytes.entry(announcer.clone()).or_default();
                *total = total.saturating_add(growth);
            }
            self.waiting.extend(task.paths().map(str::to_owned));
            self.deferred.push(task);
        }
    }

    /// Turns the local changes of each group into one step.
    pub(super) fn collect_installs(&mut self, view: &View) {
        let mut tasks: BTreeMap<String, Vec<FileTask>> = BTreeMap::new();
        let mut blocked = BTreeSet::new();
        for (list, is_deferred) in [(&mut self.files, false), (&mut self.deferred, true)] {
            for task in std::mem::take(list) {
                let Some(Course::Install(Install { root, .. })) = view.course_of(&task.path) else {
                    list.push(task);
                    continue;
                };
                let is_copy = task.action == FileAction::Copy(Target::Local);
                // The installation itself clears whatever is in the way inside a repository.
                let is_clear = |directory| is_copy && !view.has_local_file_at_or_above(directory);
                if task.state.is_paused
                    || matches!(task.action, FileAction::SetAside(_))
                    || self.collisions.iter().any(|(path, _)| *path == task.path)
                    || (is_deferred && !root.strip_suffix('/').is_some_and(is_clear))
                {
                    blocked.insert(root);
                    list.push(task);
                } else if is_copy || task.action == FileAction::Delete(Target::Local) {
                    tasks.entry(root.clone()).or_default().push(task);
                }
            }
        }
        for (root, mut tasks) in tasks {
            tasks.sort_by_cached_key(|task| (!is_anchor(&root, &task.path), task.path.clone()));
            match &view.groups[&root].course {
                Course::Install(install) if !blocked.contains(&root) => {
                    self.installs.push((install.clone(), tasks));
                }
                Course::Install(_) | Course::Claim(_) | Course::FileByFile => {
                    self.deferred.extend(tasks)
                }
            }
        }
    }
}
