//! Builds the planner's view from both listings and the ledger, and reads what the planner asks for.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::platform::names::{System, check_path};
use cli_base::target::parents;
use cli_plan::two_way::base::Base;
use cli_plan::two_way::ledger::Record;
use cli_plan::two_way::{FileAction, FileState, FolderState, RoundPlan, TwoWayStep, View, plan};
use cli_transfer::scope::Scope;
use protocol_base::Fault;
use protocol_base::fault_injection::Bug;

use super::{Engine, IsUnsettled, Omission};
use crate::two_way::sides::{LocalEntry, LocalListing, LocalSide, RemoteSide};

/// The most hash results to hold at once.
const HASHED_FILES_MAX: usize = 4096;

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn examine(
        &self,
        mut scope: Option<Scope>,
        is_unsettled: IsUnsettled<'_>,
    ) -> Result<RoundPlan, Fault> {
        let rules = self.rules.borrow().clone();
        let (paths, records) = self.resolve_folder_intents()?.into_iter().unzip();
        self.flush_and_commit(paths, records).await?;
        let local = self.local.scan(scope.as_ref(), &rules).await?;
        if let Some(scope) = &mut scope {
            widen(scope, &local);
        }
        self.commit(self.resolve_remote_intents(scope.as_ref(), &local))?;
        let (mut view, ignored) = self.view(scope.as_ref(), local);
        self.commit(ignored)?;
        self.pause(&mut view, is_unsettled);
        let is_read_only = self.remote.is_read_only();
        if is_read_only {
            view.forget_local_deletions();
        }
        loop {
            match plan(&view) {
                TwoWayStep::Hash(paths) => {
                    for batch in paths.chunks(HASHED_FILES_MAX) {
                        self.hash(&mut view, batch).await?;
                    }
                }
                TwoWayStep::Compare(paths) => self.compare(&mut view, paths).await?,
                TwoWayStep::Act(mut plan) => {
                    let mut agenda = self.agenda.borrow_mut();
                    if is_read_only {
                        let withheld = plan.withhold_remote_changes().into_iter();
                        agenda.omissions.extend(withheld.map(|path| (path, Omission::ReadOnly)));
                    }
                    let is_equal = |file: &&FileState| {
                        file.local.is_some()
                            && matches!(file.wanted(self.bugs), None | Some(FileAction::Record))
                    };
                    agenda.unchanged +=
                        view.files.values().map(Box::as_ref).filter(is_equal).count() as u64;
                    for (path, other) in &plan.collisions {
                        let reason = format!("this file system cannot tell it from {other}");
                        agenda.omissions.insert(path.clone(), Omission::Unwritable(reason));
                    }
                    return Ok(plan);
                }
            }
        }
    }

    /// Returns each folder that this computer may have changed, and the record of its base.
    fn resolve_folder_intents(&self) -> Result<Vec<(String, Record)>, Fault> {
        let ledger = self.ledger.borrow();
        let resolved = ledger.folder_intents.iter().map(|(path, intent)| {
            let exists = match intent.is_local {
                true => self.local.exists(path)?,
                false => self.has_remote_folder(path),
            };
            let has_base =
                if exists == intent.creates { exists } else { ledger.folders.contains(path) };
            Ok((path.clone(), Record::Folder(path.clone(), has_base)))
        });
        resolved.collect()
    }

    fn has_remote_folder(&self, path: &str) -> bool {
        keys_below(&self.remote.listing(), path).any(|key| !self.rules.borrow().ignores_key(key))
    }

    /// Returns the bases that follow from this computer's requests whose responses were lost.
    fn resolve_remote_intents(&self, scope: Option<&Scope>, local: &LocalListing) -> Vec<Record> {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let mut records = Vec::new();
        let mut old_names = Vec::new();
        for (path, intents) in &ledger.remote_intents {
            if self.agenda.borrow().in_flight.contains(path)
                || self.bugs.has(Bug::ForgetInterruptedUploads)
            {
                continue;
            }
            let fulfilled =
                intents.iter().rev().find(|intent| match (intent.base, remote.get(path)) {
                    (Some(base), Some(object)) => {
                        base.describes(object)
                            && intent.executable.is_none_or(|it| object.executable() == Some(it))
                    }
                    (base, object) => base.is_none() && object.is_none(),
                });
            if let Some(intent) = fulfilled {
                old_names.extend(intent.moved_from.clone().map(|from| Record::File(from, None)));
                records.push(Record::File(path.clone(), intent.base));
            } else if scope.is_none_or(|it| it.contains(path)) && !local.entries.contains_key(path)
            {
                // If the content arrives after all, it may be another computer's, so it must stay.
                records.push(Record::File(path.clone(), ledger.base(path)));
            }
        }
        [records, old_names].concat()
    }

    /// Returns the view, and the records for the synced paths that are now ignored.
    fn view(&self, scope: Option<&Scope>, local: LocalListing) -> (View, Vec<Record>) {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let rules = self.rules.borrow();
        let mut agenda = self.agenda.borrow_mut();
        agenda.omissions.retain(|path, _| scope.is_some_and(|scope| !scope.touches(path)));
        agenda.unchanged = 0;
        let LocalListing { entries, folder_ids, folding, spellings } = local;
        let mut files: BTreeSet<&str> = keys_within(&ledger.files, scope).collect();
        let known_folders = ledger.folders.iter().map(String::as_str);
        let mut folders: BTreeSet<&str> =
            known_folders.filter(|it| scope.is_none_or(|scope| scope.touches(it))).collect();
        folders.extend(scope.iter().flat_map(|scope| &scope.paths).flat_map(|path| parents(path)));
        // The paths that the sync must not touch, with everything below them.
        let mut opaque = BTreeSet::new();
        for (path, entry) in &entries {
            let (set, omission) = match entry {
                LocalEntry::File(_) => (&mut files, None),
                LocalEntry::Folder { .. } => (&mut folders, None),
                LocalEntry::Ignored => (&mut opaque, None),
                LocalEntry::Skipped(reason) => (&mut opaque, Some(Omission::Skipped(reason))),
                LocalEntry::Unreadable(fault) => {
                    (&mut opaque, Some(Omission::Unreadable((**fault).clone())))
                }
            };
            set.insert(path);
            agenda.omissions.extend(omission.map(|omission| (path.clone(), omission)));
        }
        let mut pinned: BTreeSet<&str> = opaque.iter().flat_map(|path| parents(path)).collect();
        for key in keys_within(&remote, scope).filter(|key| !rules.ignores_key(key)) {
            let object = &remote[key];
            let marked = key.strip_suffix('/').filter(|_| object.size == 0);
            let obstacle =
                check_path(System::CURRENT, marked.unwrap_or(key)).err().or(object.obstacle);
            folders.extend(parents(key));
            if let Some(reason) = obstacle {
                agenda.omissions.insert(key.to_owned(), Omission::Unwritable(reason.to_owned()));
                pinned.extend(parents(key));
                opaque.insert(key);
            } else if marked.is_none() {
                files.insert(key);
            }
        }
        let is_opaque = |path: &str| parents(path).chain([path]).any(|it| opaque.contains(it));
        let mut view = View {
            folding,
            spellings,
            synced_files: ledger.files.values().filter(|base| !base.was_ignored).count(),
            deletions: ledger.deletions,
            max_delete: self.settings.max_delete,
            bugs: self.bugs,
            ..View::default()
        };
        let mut ignored = Vec::new();
        for path in folders {
            let key = format!("{path}/");
            let has_base = ledger.folders.contains(path);
            if is_opaque(path)
                || rules.ignores_key(&key)
                || check_path(System::CURRENT, path).is_err()
            {
                ignored.extend(has_base.then(|| Record::Folder(path.to_owned(), false)));
                continue;
            }
            let state = FolderState {
                is_local: matches!(entries.get(path), Some(LocalEntry::Folder { .. })),
                is_empty: matches!(entries.get(path), Some(LocalEntry::Folder { is_empty: true })),
                is_remote: self.has_remote_folder(path),
                marker: remote.get(&key).filter(|it| it.size == 0).map(|it| it.version),
                has_base,
                id: folder_ids.get(path).copied(),
                base_id: ledger.folder_ids.get(path).copied(),
                is_pinned: pinned.contains(path),
                is_paused: false,
            };
            view.folders.insert(path.to_owned(), state);
        }
        let mut hashes = self.hashes.borrow_mut();
        for path in files {
            let base = ledger.base(path);
            let local = if let Some(LocalEntry::File(file)) = entries.get(path) {
                Some(*file)
            } else {
                None
            };
            if is_opaque(path) || (local.is_none() && rules.ignores_key(path)) {
                let base =
                    base.filter(|base| !base.was_ignored && !agenda.in_flight.contains(path));
                ignored.extend(base.map(|base| {
                    Record::File(path.to_owned(), Some(Base { was_ignored: true, ..base }))
                }));
                continue;
            }
            let stored =
                base.filter(|_| !self.settings.checksum).map(|base| (base.local, base.local_cid));
            let mut cached_hashes = hashes.get(path).copied().into_iter().chain(stored);
            let state = FileState {
                local,
                local_cid: local
                    .and_then(|now| cached_hashes.find(|(then, _)| then.vouches_for(&now)))
                    .map(|(_, cid)| cid),
                remote: remote.get(path).map(|object| **object),
                base,
                refuses_move: agenda.refused_moves.contains(path),
                ..FileState::default()
            };
            if state.wanted(self.bugs).is_some() || view.folders.contains_key(path) {
                view.files.insert(path.to_owned(), Box::new(state));
            } else {
                hashes.remove(path);
                agenda.unchanged += 1;
            }
        }
        // A failure ends when its path needs nothing more, as after its folder is deleted.
        agenda.failures.retain(|path, _| {
            scope.is_some_and(|scope| !scope.contains(path))
                || view.files.contains_key(path)
                || view.folders.contains_key(path)
        });
        (view, ignored)
    }

    fn pause(&self, view: &mut View, is_unsettled: IsUnsettled<'_>) {
        let mut agenda = self.agenda.borrow_mut();
        let mut check = |path: &String, is_local_change: bool| {
            let must_settle = !agenda.is_paused(path) && is_local_change && is_unsettled(path);
            if must_settle {
                agenda.unsettled += 1;
                agenda.postponed.insert(path.clone());
            }
            must_settle || agenda.is_paused(path)
        };
        for (path, file) in &mut view.files {
            let is_local_change = file.local.is_some() || file.base.is_some();
            file.is_paused = check(path, is_local_change);
        }
        for (path, folder) in &mut view.folders {
            folder.is_paused = check(path, folder.is_local != folder.has_base || folder.is_empty);
        }
    }

    async fn hash(&self, view: &mut View, paths: &[String]) -> Result<(), Fault> {
        let results = self.local.hash(paths).await?;
        for (path, result) in paths.iter().cloned().zip(results) {
            let Some(state) = view.files.get_mut(&path) else { continue };
            match result {
                Ok((file, cid)) => {
                    state.local = Some(file);
                    state.local_cid = Some(cid);
                    self.hashes.borrow_mut().insert(path, (file, cid));
                }
                Err(fault) => self.postpone(path, state, fault),
            }
        }
        Ok(())
    }

    async fn compare(&self, view: &mut View, paths: Vec<String>) -> Result<(), Fault> {
        for path in paths {
            let Some(state) = view.files.get_mut(&path) else { continue };
            let Some(object) = state.remote else { continue };
            match self.unless_outage(self.remote.has_same_bytes(&path, &object).await).await? {
                Ok(is_equal) => state.is_equal = Some(is_equal),
                Err(fault) => self.postpone(path, state, fault),
            }
        }
        Ok(())
    }

    fn postpone(&self, path: String, state: &mut FileState, fault: Fault) {
        state.is_paused = true;
        let mut agenda = self.agenda.borrow_mut();
        agenda.fail(&path, fault);
        agenda.unsettled += 1;
        agenda.postponed.insert(path);
    }
}

/// Adds the folders above the scope that are missing or empty locally, because their fate depends on
/// everything in them. They need no further scan.
fn widen(scope: &mut Scope, local: &LocalListing) {
    let is_bare = |path: &&str| {
        matches!(
            local.entries.get(*path),
            None | Some(LocalEntry::File(_) | LocalEntry::Folder { is_empty: true })
        )
    };
    let bare: BTreeSet<String> = scope
        .paths
        .iter()
        .filter_map(|path| parents(path).find(is_bare))
        .map(str::to_owned)
        .collect();
    scope.paths.extend(bare);
}

fn keys_below<'a, T>(
    map: &'a BTreeMap<String, T>,
    folder: &str,
) -> impl Iterator<Item = &'a str> + use<'a, T> {
    map.range(format!("{folder}/")..format!("{folder}0")).map(|(key, _)| key.as_str())
}

/// Yields the keys in the scope, and those that have the name of a folder above it. Keys may repeat.
fn keys_within<'a, T>(
    map: &'a BTreeMap<String, T>,
    scope: Option<&'a Scope>,
) -> Box<dyn Iterator<Item = &'a str> + 'a> {
    let Some(scope) = scope else { return Box::new(map.keys().map(String::as_str)) };
    Box::new(scope.roots().flat_map(move |root| {
        let exact = parents(root).chain([root]).filter(move |path| map.contains_key(*path));
        exact.chain(keys_below(map, root))
    }))
}
