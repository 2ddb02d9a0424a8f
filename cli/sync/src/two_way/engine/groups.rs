//! Finds the groups of a round, and replaces a local group or renames a directory as a whole.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;
use cli_plan::two_way::base::LocalFile;
use cli_plan::two_way::groups::{Group, Install, MEMBER_SEAL, database_of, extent, root_of};
use cli_plan::two_way::ignore::IgnoreRules;
use cli_plan::two_way::ledger::{LocalIntent, Record};
use cli_plan::two_way::{FileTask, Reason, Target, View, below, subtree};
use cli_transfer::scope::Scope;
use protocol_base::fault_injection::Bug;
use protocol_base::{Fault, Kind};

use super::{Engine, Omission};
use crate::two_way::sides::{LocalEntry, LocalSide, RemoteSide, changed};

/// Beyond this, a file system may refuse even to look up the path with a side file's ending.
const SHORT_PATH_BYTES: usize = 128;

pub(super) type Entries = BTreeMap<String, LocalEntry>;

pub(super) fn files_of<'a>(
    entries: impl IntoIterator<Item = (&'a String, &'a LocalEntry)>,
) -> impl Iterator<Item = (&'a String, &'a LocalFile)> {
    entries.into_iter().filter_map(|(path, entry)| {
        if let LocalEntry::File(file) = entry { Some((path, file)) } else { None }
    })
}

/// Returns the path and stamp of each local file of a group.
fn stamps<'a>(entries: &'a Entries, root: &str) -> Vec<(&'a String, u64)> {
    let members: Vec<_> = match root.strip_suffix('/') {
        Some(directory) => entries.range(below(directory)).collect(),
        None => extent(root).iter().filter_map(|path| entries.get_key_value(path)).collect(),
    };
    files_of(members).map(|(path, file)| (path, file.stamp)).collect()
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    fn is_repository(&self, folder: &str, exists: impl Fn(&str) -> bool) -> bool {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let name = folder.rsplit('/').next().unwrap_or(folder);
        let head = format!("{folder}/HEAD");
        let has_objects = || {
            let objects = format!("{folder}/objects");
            exists(&objects) || remote.range(below(&objects)).next().is_some()
        };
        name == ".git"
            || name.starts_with(".git (conflict ")
            || ledger.claims.contains_key(&head[..=folder.len()])
            || self.is_sealed(&head)
            || ((remote.contains_key(&head) || ledger.files.contains_key(&head) || exists(&head))
                && has_objects())
    }

    fn is_sealed(&self, path: &str) -> bool {
        self.remote.listing().get(path).and_then(|it| it.seal).is_some_and(|it| it != MEMBER_SEAL)
    }

    /// Adds the rest of each group that the scope touches. [`Self::check_alone`] finds the side
    /// files that are only in the directory.
    pub(super) fn include_groups(&self, scope: &mut Scope) {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let folders: BTreeSet<&str> = scope.paths.iter().flat_map(|path| parents(path)).collect();
        let exists = |path: &str| self.local.exists(path).unwrap_or(true);
        let repositories = folders.iter().filter(|it| self.is_repository(it, exists));
        let mut added: Vec<String> = repositories.map(|it| (*it).to_owned()).collect();
        for path in scope.paths.iter().map(String::as_str).chain(folders) {
            let sides = || format!("{path}-")..format!("{path}.");
            let is_database = self.is_sealed(path)
                || remote.range(sides()).next().is_some()
                || ledger.files.range(sides()).next().is_some();
            added.extend(
                database_of(path).or(is_database.then_some(path)).into_iter().flat_map(extent),
            );
        }
        scope.paths.extend(added);
    }

    /// Sorts files into groups. A single file is one only while the bucket lacks the others.
    pub(super) fn find_groups(&self, view: &mut View, files: &BTreeSet<&str>, entries: &Entries) {
        let folders = view.folders.keys();
        let repositories =
            folders.filter(|it| self.is_repository(it, |it| entries.contains_key(it)));
        let repositories: BTreeSet<String> = repositories.map(|it| format!("{it}/")).collect();
        let databases: BTreeSet<&str> = files.iter().filter_map(|path| database_of(path)).collect();
        let ledger = self.ledger.borrow();
        let mut members: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for &path in files {
            let root = root_of(path, |prefix| repositories.contains(prefix));
            if root != path || databases.contains(path) || self.is_sealed(path) {
                members.entry(root).or_default().push(path.to_owned());
            }
        }
        for (root, members) in members {
            let group = Group::new(root, members, &self.remote.listing());
            if root.ends_with('/')
                || group.members.len() > 1
                || !group.is_complete
                || ledger.claims.contains_key(root)
            {
                view.groups.insert(root.to_owned(), group);
            }
        }
    }

    /// Returns a path that keeps a repository from syncing: a lock of Git, or an unreadable entry.
    fn blocker<'a>(
        &self,
        root: &str,
        entries: &'a Entries,
    ) -> Option<(&'a String, &'a LocalEntry)> {
        entries.range(below(root.strip_suffix('/')?)).find(|(path, entry)| {
            let is_lock = path.ends_with(".lock") && !self.remote.listing().contains_key(*path);
            is_lock || matches!(entry, LocalEntry::Unreadable(_))
        })
    }

    /// Returns an object or a reference of a repository, on either side, that the user's rules ignore.
    fn ignored_member(&self, root: &str, entries: &Entries) -> Option<String> {
        let directory = root.strip_suffix('/')?;
        let remote = self.remote.listing();
        let rules = self.rules.borrow();
        let local =
            entries.range(below(directory)).filter(|it| matches!(it.1, LocalEntry::Ignored { .. }));
        let stored =
            remote.range(below(directory)).map(|it| it.0).filter(|it| rules.ignores_key(it));
        let is_needed = |path: &&String| {
            matches!(path[root.len()..].split('/').next(), Some("objects" | "refs" | "packed-refs"))
                && !IgnoreRules::default().ignores_key(path)
        };
        local.map(|it| it.0).chain(stored).find(is_needed).cloned()
    }

    /// Holds the groups that have changed and are in use. Returns the open files.
    pub(super) async fn hold_busy_groups(
        &self,
        view: &mut View,
        entries: &Entries,
    ) -> Result<BTreeSet<String>, Fault> {
        let differing = view.files.iter().filter(|(_, file)| file.differs());
        let roots = differing.map(|(path, _)| view.root_of(path));
        let roots: BTreeSet<String> =
            roots.filter(|root| view.groups.contains_key(*root)).map(str::to_owned).collect();
        let at_risk = view.files.iter().filter(|(path, file)| {
            let is_replaced = file.has_changed(Target::Remote) || view.folders.contains_key(*path);
            file.local.is_some() && (is_replaced || roots.contains(view.root_of(path)))
        });
        let open = self.open_files(at_risk.map(|(path, _)| path.clone()).collect()).await?;
        for path in &open {
            if roots.contains(view.root_of(path)) {
                view.hold(path, Reason::Open);
            }
        }
        for root in &roots {
            if let Some(path) = self.ignored_member(root, entries) {
                view.pause_group(root);
                let detail = format!(
                    "cannot sync {root} without the ignored {path}; add `!**/*.git/objects/**` and `!**/*.git/refs/**` to the ignore file, or ignore the whole repository"
                );
                let omission = Omission::Unreadable(Fault::new(Kind::Conflict, detail));
                self.agenda.borrow_mut().omissions.insert(path, omission);
            }
            if let Some((path, entry)) = self.blocker(root, entries) {
                view.pause_group(root);
                if !matches!(entry, LocalEntry::Unreadable(_)) {
                    view.hold(path, Reason::Open);
                }
            }
        }
        Ok(open)
    }

    /// Pauses each changed group that a second scan shows differently. A commit can begin and end
    /// during a scan, which then lists only some of its files.
    pub(super) async fn pause_changing_groups(
        &self,
        view: &mut View,
        entries: &Entries,
    ) -> Result<(), Fault> {
        let is_due = |path: &String| !view.files[path].is_paused && view.files[path].differs();
        let due = view.groups.iter().filter(|(_, group)| group.members.iter().any(is_due));
        let roots: Vec<String> = due.map(|(root, _)| root.clone()).collect();
        if roots.is_empty() {
            return Ok(());
        }
        let later = self.list(roots.iter().flat_map(|root| extent(root)).collect()).await?;
        for root in roots.iter().filter(|root| stamps(entries, root) != stamps(&later, root)) {
            view.pause_group(root);
            let mut agenda = self.agenda.borrow_mut();
            agenda.unsettled += 1;
            extent(root).into_iter().for_each(|path| agenda.postpone(path));
        }
        Ok(())
    }

    pub(super) async fn open_files(&self, paths: Vec<String>) -> Result<BTreeSet<String>, Fault> {
        if paths.is_empty() || self.bugs.has(Bug::ReplaceOpenFiles) {
            return Ok(BTreeSet::new());
        }
        self.local.open_for_writing(paths).await
    }

    /// Fails if a file that the round took for a single one is part of a database.
    pub(super) fn check_alone(&self, task: &FileTask) -> Result<(), Fault> {
        if task.state.seal.is_some() || task.state.is_vacated {
            return Ok(());
        }
        let is_local = task.action.target() == Some(Target::Local);
        let mut paths = task.paths().filter(|path| is_local || *path == task.path);
        paths.try_for_each(|path| {
            self.check_members(root_of(path, |_| false), is_local, |it| it == path)
        })
    }

    /// Fails if a database has a file that the round has not seen.
    pub(super) fn check_members(
        &self,
        root: &str,
        is_replaced: bool,
        is_seen: impl Fn(&str) -> bool,
    ) -> Result<(), Fault> {
        for path in extent(root).into_iter().filter(|path| !is_seen(path)) {
            let found = self.local.has_file(&path);
            if (found.is_err() && path.len() > SHORT_PATH_BYTES) || !found? {
                continue;
            }
            if !self.rules.borrow().ignores_key(&path) {
                self.agenda.borrow_mut().postpone(path);
                return Err(changed(root));
            }
            if is_replaced
                && path.ends_with("-wal")
                && self.local.stat(&path)?.is_some_and(|it| it.size > 0)
            {
                let detail = format!(
                    "cannot replace {root}: the ignored file {path} has changes to it; open and close the database"
                );
                return Err(Fault::new(Kind::Conflict, detail));
            }
        }
        Ok(())
    }

    /// Downloads all changes of a group, and then makes them together or not at all.
    pub(super) async fn install(&self, install: &Install, tasks: &[FileTask]) -> Result<(), Fault> {
        let Some(anchor) = tasks.first() else { return Ok(()) };
        let bytes = tasks.iter().filter_map(FileTask::transfer_bytes).fold(0, u64::saturating_add);
        let room = self.remote.check_room(Target::Local, &anchor.path, bytes).await;
        if self.unless_failed(&anchor.path, room).await?.is_none() {
            return Ok(());
        }
        let prepared = self.for_each(tasks, async |it| self.prepare(it).await);
        let mut prepared = prepared.await?;
        if prepared.len() < tasks.len() {
            return Ok(());
        }
        prepared.sort_by_key(|(task, _)| task.path != anchor.path);
        if install.is_conflict {
            let moved = self.set_group_aside(install).await;
            if self.unless_failed(&anchor.path, moved).await?.is_none() {
                return Ok(());
            }
        }
        self.record_intents(&prepared).await?;
        let none = BTreeMap::new();
        let seen = if install.is_conflict { &none } else { &install.seen };
        let checked = self.check_group(&install.root, seen).await;
        match checked.and_then(|entries| self.swap(&install.root, &entries, &prepared)) {
            Ok(()) => tasks.iter().for_each(|task| self.agenda.borrow_mut().succeed(task)),
            Err(fault) => self.agenda.borrow_mut().fail(&anchor.path, fault),
        }
        self.complete_changes(
            prepared.into_iter().map(|(task, it)| (task.path.clone(), it)).collect(),
        )
        .await
    }

    pub(super) async fn list(&self, paths: Vec<String>) -> Result<Entries, Fault> {
        let rules = self.rules.borrow().clone();
        let scope = Scope { paths: paths.into_iter().collect() };
        Ok(self.local.scan(Some(&scope), &rules).await?.entries)
    }

    /// Fails unless a group is idle and has exactly these stamps. Returns its entries.
    async fn check_group(
        &self,
        root: &str,
        seen: &BTreeMap<String, u64>,
    ) -> Result<Entries, Fault> {
        let open = self.open_files(seen.keys().cloned().collect()).await?;
        let mut entries = self.list(extent(root)).await?;
        // A folder may have the name of a side file.
        entries.retain(|path, _| root_of(path, |prefix| prefix == root) == root);
        let is_same = files_of(&entries).map(|(path, file)| (path, &file.stamp)).eq(seen);
        if !is_same || !open.is_empty() || self.blocker(root, &entries).is_some() {
            return Err(changed(root));
        }
        self.check_members(root, true, |path| seen.contains_key(path)).map(|()| entries)
    }

    /// Takes the anchor away first and puts the new one in last, so that no program opens a mixed set.
    fn swap(
        &self,
        root: &str,
        entries: &Entries,
        changes: &[(&FileTask, LocalIntent)],
    ) -> Result<(), Fault> {
        for (task, intent) in changes {
            self.check_unchanged(task)?;
            if let LocalIntent::Replace { old: Some(old), .. } = intent {
                self.local.rename(&task.path, &old.path)?;
            }
            // A Git process that has taken a lock meanwhile would overwrite the new file.
            let lock = format!("{}.lock", task.path);
            if root.ends_with('/') && !entries.contains_key(&lock) && self.local.exists(&lock)? {
                return Err(changed(root));
            }
        }
        if let Some(directory) =
            root.strip_suffix('/').filter(|_| files_of(entries).next().is_none())
        {
            // Git rejects a repository without these directories, even if they are empty.
            for folder in ["objects", "refs"].map(|name| format!("{directory}/{name}")) {
                if self.has_remote_folder(&folder) {
                    self.local.create_folder(&folder)?;
                }
            }
        }
        for (task, intent) in changes.iter().rev() {
            let LocalIntent::Replace { new: Some(new), .. } = intent else { continue };
            let in_the_way = subtree(entries, &task.path)
                .filter(|(_, it)| matches!(it, LocalEntry::Folder { .. }));
            for (folder, _) in Vec::from_iter(in_the_way).into_iter().rev() {
                self.local.remove_folder(folder)?;
            }
            self.local.rename(&new.path, &task.path)?;
        }
        Ok(())
    }

    /// Renames a repository, or a database with its side files, to one conflict copy.
    async fn set_group_aside(&self, install: &Install) -> Result<(), Fault> {
        let Install { root, seen, .. } = install;
        let name = root.trim_end_matches('/');
        let copy = self.conflict_path(name, None)?;
        let renamed = |path: &str| format!("{copy}{}", &path[name.len()..]);
        let paths = if name == root { seen.keys().cloned().collect() } else { extent(root) };
        let mut intents = Vec::new();
        for path in paths.iter().skip(1) {
            let id = self.local.stat(path)?.and_then(|file| file.id);
            intents.push((
                path.clone(),
                LocalIntent::Follow { after: renamed(&paths[0]), to: renamed(path), id },
            ));
        }
        // The vacated names must not look like deletions.
        let mut records = self.forget_folders(name);
        for path in extent(root) {
            records.extend(
                subtree(&self.ledger.borrow().files, &path)
                    .map(|(path, _)| Record::File(path.clone(), None)),
            );
        }
        records.extend(
            intents.iter().map(|(path, it)| Record::LocalIntent(path.clone(), Some(it.clone()))),
        );
        self.commit(records)?;
        let rename = async {
            self.check_group(root, seen).await?;
            paths.iter().try_for_each(|path| self.local.rename(path, &renamed(path)))?;
            if !self.open_files(seen.keys().map(|path| renamed(path)).collect()).await?.is_empty() {
                paths.iter().rev().try_for_each(|path| self.local.rename(&renamed(path), path))?;
                return Err(changed(root));
            }
            self.local.flush(vec![copy.clone()]).await
        };
        let result = rename.await;
        self.complete_changes(intents).await?;
        paths.iter().for_each(|path| self.agenda.borrow_mut().postpone(renamed(path)));
        result?;
        self.report_conflict(name, copy.clone(), Target::Local);
        if name == root { Ok(()) } else { self.local.hide_from_git(&copy) }
    }

    pub(super) fn forget_folders(&self, path: &str) -> Vec<Record> {
        let ledger = self.ledger.borrow();
        let folders = ledger.folders.get(path).into_iter().chain(ledger.folders.range(below(path)));
        // An identity that stayed would make the sync's own rename look like the user's.
        let ids =
            subtree(&ledger.folder_ids, path).map(|(path, _)| Record::NoFolderId(path.clone()));
        folders.map(|path| Record::Folder(path.clone(), false)).chain(ids).collect()
    }
}
