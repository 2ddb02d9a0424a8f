//! Builds the planner's view from both listings and the ledger, and reads what the planner asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cli_base::platform::names::{System, check_path};
use cli_base::target::parents;
use cli_plan::two_way::base::Base;
use cli_plan::two_way::ignore::{is_disposable, is_ignore_file};
use cli_plan::two_way::ledger::{Flag, Record};
use cli_plan::two_way::{
    Context, FileAction, FileState, FolderState, Planned, Reason, RoundPlan, Target, View, plan,
    subtree,
};
use cli_transfer::scope::Scope;
use cli_transfer::trash::STATE_DIRECTORY;
use protocol_base::Fault;
use protocol_base::fault_injection::Bug;

use super::{Engine, Event, IsUnsettled, Omission};
use crate::two_way::sides::{LocalEntry, LocalListing, LocalSide, RemoteSide, changed};

/// The most hash results to hold at once.
const HASHED_FILES_MAX: usize = 4096;
/// The most scans of a round. Each may find ignore files that change the next.
const SCANS_MAX: usize = 8;

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// Plans the paths on the agenda, or only `ignore_files`.
    pub(super) async fn examine(
        &self,
        ignore_files: Option<Scope>,
        is_unsettled: IsUnsettled<'_>,
    ) -> Result<RoundPlan, Fault> {
        self.unsaved.take();
        let (paths, records) = self.resolve_folder_intents()?.into_iter().unzip();
        self.flush_and_commit(paths, records).await?;
        let is_preliminary = ignore_files.is_some();
        let (scope, local) = self.scan(ignore_files).await?;
        let scope = scope.as_ref();
        self.commit(self.resolve_remote_intents(scope, &local))?;
        self.commit(self.follow_withheld(&local))?;
        self.note_exclusions(scope, &local);
        let (mut view, ignored) = self.view(scope, &local);
        view.is_preliminary = is_preliminary;
        self.commit(ignored)?;
        self.pause(&mut view, is_unsettled);
        let open = self.hold_busy_groups(&mut view, &local.entries).await?;
        view.pause_whole_groups();
        self.pause_changing_groups(&mut view, &local.entries).await?;
        drop(local);
        for batch in view.unhashed().chunks(HASHED_FILES_MAX) {
            self.hash(&mut view, batch).await?;
        }
        Box::pin(self.confine_symlinks(&mut view)).await?;
        Box::pin(self.find_lost_rivals(&mut view)).await?;
        self.compare(&mut view).await?;
        if !is_preliminary && self.has_flag(Flag::Merging) {
            self.find_outdated(&view).await?;
        }
        if !is_preliminary && !self.remote.is_read_only() {
            let is_listed = |path: &str| scope.is_none_or(|scope| scope.contains(path));
            Box::pin(self.find_late_edits(&mut view, is_listed)).await?;
        }
        if !is_preliminary {
            Box::pin(self.find_renamed_folders(&mut view)).await?;
            Box::pin(self.hold_busy_directories(&mut view)).await?;
        }
        self.find_restored(&mut view).await?;
        Box::pin(self.read_checkouts(&view)).await?;
        let deleted_at = Box::pin(self.deletion_times(&view)).await?;
        let mut planned = self.plan(view, scope, &open, &deleted_at);
        let records = std::mem::take(&mut planned.records);
        let is_note = |it: &Record| matches!(it, Record::Burst(..) | Record::BurstStart(_));
        if planned.bursts.is_empty() && records.iter().all(is_note) {
            self.unsaved.replace(records);
        } else {
            self.commit(records)?;
        }
        Ok(self.report(planned, is_preliminary))
    }

    /// Lists the directory, and returns the scope that the listing covers.
    async fn scan(
        &self,
        ignore_files: Option<Scope>,
    ) -> Result<(Option<Scope>, LocalListing), Fault> {
        if self.has_flag(Flag::RemoteRules) {
            self.agenda.borrow_mut().scope = None;
        }
        for _ in 0..SCANS_MAX {
            let rules = self.rules.borrow().clone();
            let mut scope = ignore_files.clone().or_else(|| self.agenda.borrow().scope.clone());
            if let Some(scope) = scope.as_mut().filter(|_| ignore_files.is_none()) {
                self.include_departed_folders(scope);
            }
            scope.iter_mut().for_each(|scope| self.include_groups(scope));
            let local = self.local.scan(scope.as_ref(), &rules).await?;
            if ignore_files.is_some() {
                return Ok((scope, local));
            }
            self.load_rules()?;
            if !Arc::ptr_eq(&rules, &self.rules.borrow()) {
                continue;
            }
            let Some(mut scope) = scope else {
                self.adopt_symlinks(&local)?;
                return self.adopt_rules(&local).map(|()| (None, local));
            };
            widen(&mut scope, &local);
            // Only a wider scan shows what has become of a directory that another has replaced.
            let ledger = self.ledger.borrow();
            let mut above = local.folder_ids.iter().filter(|(path, _)| !scope.contains(path));
            if above.all(|(path, id)| ledger.folder_ids.get(path).is_none_or(|old| old == id)) {
                return Ok((Some(scope), local));
            }
            self.agenda.borrow_mut().scope = None;
        }
        Err(changed("an ignore file"))
    }

    fn plan(
        &self,
        view: View,
        scope: Option<&Scope>,
        open: &BTreeSet<String>,
        deleted_at: &BTreeMap<String, i64>,
    ) -> Planned {
        let mut agenda = self.agenda.borrow_mut();
        let is_preliminary = view.is_preliminary;
        // A single run sees no further changes, so only a watch waits for them.
        let now =
            self.local.now().filter(|_| self.settings.round_bytes_max.is_some() && !is_preliminary);
        let context = Context {
            ledger: &self.ledger.borrow(),
            is_full_scan: scope.is_none(),
            is_listed: &|path| !is_preliminary && scope.is_none_or(|scope| scope.contains(path)),
            is_seen: &|path| {
                let above = parents(path).filter_map(|it| agenda.omissions.get_key_value(it));
                scope.is_none() && above.chain(subtree(&agenda.omissions, path)).next().is_none()
            },
            open,
            is_read_only: self.remote.is_read_only(),
            tracked: &self.checkouts.borrow().tracked,
            stored_at: &|path| {
                let written = self.remote.listing().get(path).map(|object| object.written);
                written.or(deleted_at.get(path).copied())
            },
            awaits_more: &|count| now.is_some_and(|now| agenda.awaits_more(count, now)),
        };
        let planned = plan(view, &context);
        planned.refused.iter().for_each(|(path, broken)| agenda.fail(path, (*broken).into()));
        if let Some(now) = now {
            agenda.note_related(planned.related.len(), now);
        }
        for path in planned.related.iter().filter(|_| planned.is_gathering) {
            agenda.unsettled += usize::from(agenda.postponed.insert(path.clone()));
        }
        planned
    }

    /// Puts what the user must know about a plan on the agenda.
    fn report(&self, planned: Planned, is_preliminary: bool) -> RoundPlan {
        let Planned { mut plan, mut files, mut groups, held, mut bursts, notices, .. } = planned;
        let mut agenda = self.agenda.borrow_mut();
        if self.remote.is_read_only() {
            let withheld = plan.withhold_remote_changes().into_iter();
            agenda.omissions.extend(withheld.map(|path| (path, Omission::ReadOnly)));
        }
        let is_equal = |file: &&FileState| {
            file.local.is_some()
                && matches!(file.wanted(self.bugs), None | Some(FileAction::Record))
        };
        agenda.unchanged += files.values().map(Box::as_ref).filter(is_equal).count() as u64;
        for (path, other) in &plan.collisions {
            let reason = format!("this file system cannot tell it from {other}");
            agenda.omissions.insert(path.clone(), Omission::Unwritable(reason));
        }
        if is_preliminary {
            // An ignore file with an error must not be sent, or it would stop the other computers too.
            plan.files.retain(|task| {
                task.action.target() == Some(Target::Local) && is_ignore_file(&task.path)
            });
            return RoundPlan { files: plan.files, ..RoundPlan::default() };
        }
        notices.into_iter().for_each(|notice| agenda.notify(notice));
        bursts.retain(|reason, _| held.values().any(|it| it == reason));
        if !bursts.is_empty() && bursts != agenda.bursts {
            // The burst's first files may still be queued.
            agenda.drop_backlog();
        }
        groups.retain(|_, group| {
            group.members.iter().any(|it| held.get(it) == Some(&Reason::Incomplete))
        });
        agenda.bursts = bursts;
        agenda.incomplete = groups;
        agenda.kept_folders = std::mem::take(&mut plan.kept_folders);
        agenda.held.clear();
        for (path, reason) in held {
            let file = files.remove(&path).unwrap_or_default();
            agenda.held.insert(path, (reason, file));
        }
        plan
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

    pub(super) fn has_remote_folder(&self, path: &str) -> bool {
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
                let version = remote.get(path).map_or(0, |object| object.version);
                records
                    .push(Record::File(path.clone(), intent.base.map(|it| Base { version, ..it })));
            } else if scope.is_none_or(|it| it.contains(path)) && !local.entries.contains_key(path)
            {
                // If the content arrives after all, it may be another computer's, so it must stay.
                records.push(Record::File(path.clone(), ledger.base(path)));
            }
        }
        [records, old_names].concat()
    }

    /// Updates the agenda's list of what the patterns leave out on either side.
    fn note_exclusions(&self, scope: Option<&Scope>, local: &LocalListing) {
        let (remote, rules) = (self.remote.listing(), self.rules.borrow());
        let excluded = &mut self.agenda.borrow_mut().excluded;
        excluded.retain(|path, _| {
            let exists = || {
                subtree(&remote, path).next().is_some() || self.local.exists(path).unwrap_or(true)
            };
            scope.is_some_and(|scope| !scope.touches(path) || exists())
        });
        for (path, entry) in &local.entries {
            if let LocalEntry::Ignored { is_folder } = entry {
                excluded.insert(path.clone(), *is_folder);
            } else {
                excluded.remove(path);
            }
        }
        for key in keys_within(&remote, scope).filter(|key| rules.ignores_key(key)) {
            let folder = parents(key).find(|folder| rules.ignores(folder, true));
            excluded.insert(folder.unwrap_or(key).to_owned(), folder.is_some());
        }
        excluded.remove(STATE_DIRECTORY);
    }

    /// Returns the view, and the records for the synced paths that are now ignored.
    fn view(&self, scope: Option<&Scope>, local: &LocalListing) -> (View, Vec<Record>) {
        let ledger = self.ledger.borrow();
        let remote = self.remote.listing();
        let rules = self.rules.borrow();
        let mut agenda = self.agenda.borrow_mut();
        agenda.omissions.retain(|path, _| scope.is_some_and(|scope| !scope.touches(path)));
        agenda.unchanged = 0;
        let LocalListing { entries, folder_ids, folding, spellings, .. } = local;
        let mut files: BTreeSet<&str> = keys_within(&ledger.files, scope).collect();
        let known_folders = ledger.folders.iter().map(String::as_str);
        let mut folders: BTreeSet<&str> =
            known_folders.filter(|it| scope.is_none_or(|scope| scope.touches(it))).collect();
        folders.extend(scope.iter().flat_map(|scope| &scope.paths).flat_map(|path| parents(path)));
        // The paths that the sync must not touch, with everything below them.
        let mut opaque: BTreeSet<&str> = BTreeSet::new();
        for (path, entry) in entries {
            let (set, omission) = match entry {
                LocalEntry::File(_) => (&mut files, None),
                LocalEntry::Folder { .. } => (&mut folders, None),
                LocalEntry::Ignored { .. } => (&mut opaque, None),
                LocalEntry::Skipped(reason) => (&mut opaque, Some(Omission::Skipped(reason))),
                LocalEntry::Unreadable(fault) => {
                    (&mut opaque, Some(Omission::Unreadable((**fault).clone())))
                }
            };
            set.insert(path);
            agenda.omissions.extend(omission.map(|omission| (path.clone(), omission)));
        }
        let mut pinned: BTreeSet<&str> = opaque
            .iter()
            .filter(|path| !is_disposable(path))
            .flat_map(|path| parents(path))
            .collect();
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
        let mut view = View::default();
        view.folding = *folding;
        view.spellings.clone_from(spellings);
        view.synced_files = ledger.files.values().filter(|base| !base.was_ignored).count();
        view.max_delete = self.settings.max_delete;
        view.bugs = self.bugs;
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
                refuses_move: agenda.refused_moves.contains(path),
                is_paused: false,
            };
            view.folders.insert(path.to_owned(), state);
        }
        let is_ignored = |path: &&str| {
            is_opaque(path)
                || (!matches!(entries.get(*path), Some(LocalEntry::File(_)))
                    && rules.ignores_key(path))
        };
        for path in files.extract_if(.., is_ignored).filter(|it| !agenda.in_flight.contains(*it)) {
            if let Some(base) = ledger.base(path).filter(|it| !it.was_ignored) {
                ignored
                    .push(Record::File(path.to_owned(), Some(Base { was_ignored: true, ..base })));
            }
        }
        self.find_groups(&mut view, &files, entries);
        let mut hashes = self.hashes.borrow_mut();
        for path in files {
            let is_symlink = local.symlinks.contains(path);
            // A link that replaced a file while links were skipped conflicts with it, so both are kept.
            let base =
                ledger.base(path).filter(|it| !(it.was_ignored && is_symlink && !it.is_symlink));
            let local = if let Some(LocalEntry::File(file)) = entries.get(path) {
                Some(*file)
            } else {
                None
            };
            let stored =
                base.filter(|_| !self.settings.checksum).map(|base| (base.local, base.local_cid));
            let mut cached_hashes = hashes.get(path).copied().into_iter().chain(stored);
            let state = FileState {
                local,
                local_cid: local
                    .and_then(|now| cached_hashes.find(|(then, _)| then.vouches_for(&now)))
                    .map(|(_, cid)| cid),
                is_symlink,
                remote: remote.get(path).map(|object| **object),
                base,
                refuses_move: agenda.refused_moves.contains(path),
                ..FileState::default()
            };
            if state.wanted(self.bugs).is_some()
                || view.folders.contains_key(path)
                || view.groups.contains_key(view.root_of(path))
            {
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
            folder.is_paused = check(
                path,
                folder.is_local != folder.has_base || folder.is_empty || folder.is_replaced(),
            );
        }
    }

    async fn hash(&self, view: &mut View, paths: &[String]) -> Result<(), Fault> {
        let results = self.local.hash(paths).await?;
        for (path, result) in paths.iter().cloned().zip(results) {
            let is_member = view.groups.contains_key(view.root_of(&path));
            let Some(state) = view.files.get_mut(&path) else { continue };
            match result {
                // The scan decides what was renamed, and shows a group at one moment.
                Ok((file, _))
                    if state.local.is_some_and(|it| {
                        it.id != file.id || (is_member && it.stamp != file.stamp)
                    }) =>
                {
                    let fault = changed(&path);
                    self.postpone(path, state, fault);
                }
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

    async fn find_lost_rivals(&self, view: &mut View) -> Result<(), Fault> {
        let rivals = view.rivals();
        if rivals.is_empty() {
            return Ok(());
        }
        let lost = self.remote.lost_among(&rivals).await?;
        for path in rivals {
            let Some(file) = view.files.get_mut(&path) else { continue };
            file.is_remote_lost = file.remote.is_some_and(|it| lost.contains(&it.cid));
            self.agenda
                .borrow_mut()
                .events
                .extend(file.is_remote_lost.then_some(Event::ReplacesLost(path)));
        }
        Ok(())
    }

    async fn compare(&self, view: &mut View) -> Result<(), Fault> {
        for path in view.uncompared() {
            let Some(state) = view.files.get_mut(&path) else { continue };
            let Some(object) = state.remote else { continue };
            match self.unless_outage(self.remote.has_same_bytes(&path, &object).await).await? {
                Ok(is_equal) => state.is_equal = Some(is_equal),
                Err(fault) => self.postpone(path, state, fault),
            }
        }
        Ok(())
    }

    pub(super) fn postpone(&self, path: String, state: &mut FileState, fault: Fault) {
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
pub(super) fn keys_within<'a, T>(
    map: &'a BTreeMap<String, T>,
    scope: Option<&'a Scope>,
) -> Box<dyn Iterator<Item = &'a str> + 'a> {
    let Some(scope) = scope else { return Box::new(map.keys().map(String::as_str)) };
    Box::new(scope.roots().flat_map(move |root| {
        let exact = parents(root).chain([root]).filter(move |path| map.contains_key(*path));
        exact.chain(keys_below(map, root))
    }))
}
