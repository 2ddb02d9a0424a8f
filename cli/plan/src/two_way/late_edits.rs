//! Holds a *late edit* that would gain readers. That is a local change to a file which the bucket
//! has since moved, replaced or deleted.
//!
//! Only the cluster knows where the file went and who could read it. The engine asks it about each
//! of the [`View::origins`], and the upload repeats the check atomically.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;
use protocol_base::Cid;
use serde::{Deserialize, Serialize};

use super::base::Base;
use super::groups::database_of;
use super::ledger::{Ledger, Record};
use super::{FileAction, FileState, Reason, Target, View, below};

/// The object on which a late edit is based. It stays with the local file until that is sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub path: String,
    pub cid: Cid,
    /// Identifies the local file across renames, if the file system can.
    pub id: Option<u64>,
    /// Whether the user has accepted the readers of the edit's present folder.
    pub is_approved: bool,
    /// As [`Base::version`]. It is also zero for a new file.
    #[serde(skip)]
    pub version: u64,
}

impl Origin {
    pub(super) fn new(path: &str, cid: Cid, id: Option<u64>) -> Self {
        Self { path: path.to_owned(), cid, id, is_approved: false, version: 0 }
    }

    pub(super) fn of(path: &str, base: &Base) -> Self {
        Self { version: base.version, ..Self::new(path, base.remote_cid, base.local.id) }
    }
}

/// What the cluster says about a late edit.
#[derive(Clone, Debug)]
pub struct LateEdit {
    pub origin: Origin,
    /// Where the object is now. `None` if it is deleted, unknown or outside the synced folder.
    pub current_path: Option<String>,
    /// Whether the edit would gain readers under its local name.
    pub gains_readers: bool,
}

impl FileState {
    /// Whether the bucket no longer has the version of the base at this path.
    pub(super) fn is_overtaken(&self) -> bool {
        let base = self.base.filter(Base::is_synced);
        base.is_some_and(|base| !self.remote.is_some_and(|object| base.is_current(&object)))
    }
}

impl View {
    pub(super) fn is_unsent(&self, file: &FileState) -> bool {
        matches!(
            file.wanted(self.bugs),
            Some(FileAction::Copy(Target::Remote) | FileAction::SetAside(_))
        )
    }

    /// Returns the origin of each late edit, by its local path. `is_listed` says that the round has
    /// looked at a path.
    pub fn origins(
        &self,
        ledger: &Ledger,
        is_listed: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, Origin> {
        let overtaken = self.files.iter().filter_map(|(path, file)| {
            let base = file.base.filter(|_| file.is_overtaken())?;
            Some((path.as_str(), Origin::of(path, &base)))
        });
        let recorded = ledger.origins.iter().map(|(path, it)| (path.as_str(), it.clone()));
        let known: BTreeMap<&str, Origin> = overtaken.chain(recorded).collect();
        // The user may have renamed the file, or a directory above it.
        let by_id: BTreeMap<u64, &str> =
            known.iter().filter_map(|(path, it)| Some((it.id?, *path))).collect();
        let directories = self.directories_by_id();
        let by_directory = known.keys().filter_map(|path| {
            let names = parents(path).filter_map(|folder| {
                let name = directories.get(ledger.folder_ids.get(folder)?)?;
                Some(format!("{name}{}", &path[folder.len()..]))
            });
            Some((names.last()?, *path))
        });
        let by_directory: BTreeMap<String, &str> = by_directory.collect();
        // A save and a rename together leave neither the name nor the identity of a waiting file.
        let ids = BTreeSet::from_iter(self.files.values().filter_map(|it| it.local?.id));
        let missing = ledger.origins.iter().filter(|(path, origin)| {
            let is_gone = match self.files.get(*path) {
                Some(file) => file.local.is_none(),
                None => is_listed(path) && ledger.base(path).is_none(),
            };
            is_gone && origin.id.is_none_or(|id| !ids.contains(&id))
        });
        let missing = BTreeMap::from_iter(missing.map(|(it, _)| (parents(it).last(), it.as_str())));
        let departed = self.departed(ledger);
        let unsent = self.files.iter().filter(|(path, file)| {
            self.is_unsent(file)
                && (!file.is_settling_after_move() || ledger.origins.contains_key(*path))
        });
        let origins = unsent.filter_map(|(path, file)| {
            let id = file.local?.id;
            let old_name = id.and_then(|id| by_id.get(&id)).or(by_directory.get(path));
            let places = parents(path).chain(database_of(path));
            let neighbour = places.filter_map(|place| departed.get(place)).last();
            let old_name = old_name.or(missing.get(&parents(path).last())).or(neighbour);
            let old_name = old_name.filter(|_| file.base.is_none());
            let (name, origin) =
                known.get_key_value(path.as_str()).or_else(|| known.get_key_value(*old_name?))?;
            let is_approved = origin.is_approved && parents(name).eq(parents(path));
            Some((path.clone(), Origin { id, is_approved, ..origin.clone() }))
        });
        self.merging_origins(ledger).into_iter().chain(origins).collect()
    }

    /// Returns the former name of each file in a directory that was renamed to a name which another
    /// folder has meanwhile taken in the bucket. The user has never seen that folder's readers.
    fn merging_origins(&self, ledger: &Ledger) -> BTreeMap<String, Origin> {
        let unseen = self.folders.iter().filter(|(_, it)| it.is_remote && !it.has_base);
        let unseen = BTreeMap::from_iter(unseen.filter_map(|(path, it)| Some((it.id?, path))));
        let renamed =
            ledger.folder_ids.iter().filter_map(|(old, id)| Some((old, *unseen.get(id)?)));
        let origins = renamed.filter(|(old, new)| old != new).flat_map(|(old, new)| {
            let unsent = self.files.range(below(new)).filter(|(_, file)| self.is_unsent(file));
            unsent.filter_map(move |(path, file)| {
                let former = format!("{old}{}", &path[new.len()..]);
                let origin = match ledger.base(&former) {
                    Some(base) => Origin::of(&former, &base),
                    None => Origin::new(&former, file.local_cid?, None),
                };
                Some((path.clone(), Origin { id: file.local?.id, ..origin }))
            })
        });
        origins.collect()
    }

    /// Returns a synced file for each database and folder that has left the bucket. A new file there
    /// has no history, so it is judged by who could read that one.
    fn departed(&self, ledger: &Ledger) -> BTreeMap<&str, &str> {
        // Another folder may have taken the name.
        let emptied = self.departed_paths(ledger);
        let files = self.files.iter().filter(|(_, it)| it.remote.is_none() && it.is_overtaken());
        let places = files.flat_map(|(path, _)| {
            let folders = parents(path).filter(|it| self.has_vanished(it) || emptied.contains(it));
            let database = self.groups.contains_key(path).then_some(path.as_str());
            folders.chain(database).map(move |place| (place, path.as_str()))
        });
        places.collect()
    }

    fn has_vanished(&self, folder: &str) -> bool {
        self.folders.get(folder).is_some_and(|it| it.has_base && !it.is_remote)
    }

    pub(super) fn directories_by_id(&self) -> BTreeMap<u64, &str> {
        self.folders.iter().filter_map(|(path, it)| Some((it.id?, path.as_str()))).collect()
    }

    /// Returns the name that each path had before a directory above it was renamed, if the bucket
    /// still has the old folder.
    pub fn former_paths<'a>(
        &self,
        paths: impl Iterator<Item = &'a String>,
    ) -> BTreeMap<String, String> {
        let leaving = self.folders.iter().filter(|(_, it)| it.is_remote && it.id != it.base_id);
        let old_names: BTreeMap<u64, &String> =
            leaving.filter_map(|(path, it)| Some((it.base_id?, path))).collect();
        let renamed = paths.filter_map(|path| {
            let former = parents(path).find_map(|folder| {
                let old = old_names.get(&self.folders.get(folder)?.id?)?;
                Some(format!("{old}{}", &path[folder.len()..]))
            });
            Some((path.clone(), former?))
        });
        renamed.collect()
    }

    /// Leaves a late edit that the cluster has refused to judge for a later round.
    pub fn postpone_edit(&mut self, path: &str, origin: Origin) {
        self.pause(path);
        self.records.push(Record::Origin(path.to_owned(), Some(origin)));
    }

    /// Records the origins of the late edits, and forgets the others. `is_listed` says that the round
    /// has looked at a path, and `is_seen` that it would also have found any new name of it.
    pub(super) fn record_origins(
        &mut self,
        ledger: &Ledger,
        is_listed: impl Fn(&str) -> bool,
        is_seen: impl Fn(&str) -> bool,
    ) {
        for path in ledger.origins.keys() {
            let has_ended = match (self.files.get(path), ledger.base(path)) {
                (Some(file), _) if file.local.is_some() => !self.is_unsent(file),
                (None, Some(base)) => is_listed(path) && !base.was_ignored,
                _ => is_seen(path),
            };
            self.records.extend(has_ended.then(|| Record::Origin(path.clone(), None)));
        }
        for (path, LateEdit { origin, .. }) in &self.late_edits {
            if ledger.origins.get(path) != Some(origin) {
                self.records.push(Record::Origin(path.clone(), Some(origin.clone())));
            }
        }
    }

    /// Holds the late edits that would gain readers, and guards the others.
    pub(super) fn hold_late_edits(&mut self) {
        let mut held = Vec::new();
        let synced_folders = self.synced_folders();
        let new_names = BTreeMap::from_iter(self.followed.iter().map(|(from, (to, _))| (to, from)));
        for (path, edit) in &self.late_edits {
            let moved_from = new_names.get(path).copied();
            // An edit that moves locally is judged under its new name, in the next round.
            if edit.origin.is_approved
                || self.followed.contains_key(path)
                || self.is_moving(path)
                || moved_from.is_some_and(|it| !self.may_gain_readers(it, path, &synced_folders))
            {
                continue;
            }
            let Some(file) = self.files.get_mut(path).filter(|it| !it.is_vacated) else { continue };
            file.is_guarded = true;
            // A file that has not been read is paused, and may turn out to be unchanged.
            if edit.gains_readers && file.local_cid.is_some() {
                held.extend(moved_from.into_iter().chain([path]).cloned());
                // The user is told to move the held files, and a log is useless without its database.
                let database = database_of(path).filter(|it| self.files.contains_key(*it));
                held.extend(database.map(str::to_owned));
            }
        }
        held.iter().for_each(|path| self.hold(path, Reason::NewReaders));
    }
}
