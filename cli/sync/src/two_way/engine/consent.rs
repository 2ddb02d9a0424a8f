//! Finds the files that need the user's consent, and carries out the user's decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cli_base::target::parents;
use cli_plan::two_way::ignore::IgnoreRules;
use cli_plan::two_way::late_edits::Origin;
use cli_plan::two_way::ledger::{Flag, LocalIntent, Record, Staged, Withheld};
use cli_plan::two_way::{FileAction, FileState, FileTask, Reason, Target, View};
use protocol_base::{Cid, Fault, Kind};

use super::Engine;
use crate::local::NANOS_PER_SECOND;
use crate::two_way::sides::{LocalEntry, LocalListing, LocalSide, RemoteSide};

/// Edits this far from a burst are no part of it. It allows for a wrong clock.
const BURST_GAP_NANOS: u64 = 15 * 60 * NANOS_PER_SECOND.unsigned_abs();

pub(super) type HeldFiles = BTreeMap<String, FileState>;

/// Returns the records that make a file on `side` follow the other side without a further question.
pub(super) fn overrule(path: &str, file: &FileState, side: Target) -> [Record; 2] {
    [
        Record::File(path.to_owned(), file.base_that_overrules(side)),
        Record::Approved(path.to_owned(), file.cid_towards(side)),
    ]
}

/// Returns the times that `start` reaches without a gap.
pub(super) fn span_around(start: i64, times: &BTreeSet<i64>) -> RangeInclusive<i64> {
    let extend =
        |end: i64, time: &i64| if end.abs_diff(*time) <= BURST_GAP_NANOS { *time } else { end };
    times.range(..start).rev().fold(start, extend)..=times.range(start..).fold(start, extend)
}

/// Removes the local edits that were made well before or after most of a burst, and returns them.
fn take_unrelated_edits(held: &mut HeldFiles) -> HeldFiles {
    let mut times: Vec<i64> = held.values().filter_map(|file| Some(file.local?.modified)).collect();
    times.sort_unstable();
    let Some(&median) = times.get(times.len() / 2) else { return HeldFiles::new() };
    let span = span_around(median, &times.into_iter().collect());
    let unrelated = held.extract_if(.., |_, file| {
        file.seal.is_none()
            && file.local.zip(file.base).is_some_and(|(local, base)| {
                // Damage that keeps each file's time says nothing about when it happened.
                local.modified > base.local.modified && !span.contains(&local.modified)
            })
    });
    unrelated.collect()
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// Records the ignore rules of a full scan, and withholds what they uncover unless the user of
    /// this computer has changed them.
    pub(super) fn adopt_rules(&self, local: &LocalListing) -> Result<(), Fault> {
        let rules = self.rules.borrow().clone();
        let sources = rules.sources();
        let known = self.ledger.borrow().rules.clone();
        let is_remote = self.has_flag(Flag::RemoteRules);
        if known.as_ref() == Some(&sources) && !is_remote {
            return Ok(());
        }
        let is_upgrade = known.is_none();
        let mut old = known.unwrap_or_default();
        // The files above the synced folder exist only in the bucket.
        old.retain(|key, _| is_remote || key.starts_with('/'));
        let old = rules.with_sources(&old).map_err(|reason| Fault::new(Kind::Internal, reason))?;
        let mut records = Vec::new();
        for (path, entry) in
            local.entries.iter().filter(|(_, it)| !matches!(it, LocalEntry::Ignored { .. }))
        {
            let is_folder = !matches!(entry, LocalEntry::File(_));
            let is_uncovered = old.ignores(path, is_folder)
                && (is_remote || !IgnoreRules::default().ignores(path, is_folder));
            if is_uncovered || (is_upgrade && is_folder && rules.was_skipped_folder(path)) {
                records.push(Record::Withheld(path.clone(), Some(Withheld::Unignored)));
            }
        }
        records.extend([Record::Rules(sources), Record::Flag(Flag::RemoteRules, false)]);
        self.commit(records)
    }

    /// Returns the records that withhold a path under the new name of its directory too.
    pub(super) fn follow_withheld(&self, local: &LocalListing) -> Vec<Record> {
        let ledger = self.ledger.borrow();
        let folders = local.folder_ids.iter().filter(|_| !ledger.withheld.is_empty());
        let names: BTreeMap<&u64, &String> = folders.map(|(path, id)| (id, path)).collect();
        let renamed = ledger.withheld.iter().filter_map(|(path, why)| {
            let candidates = parents(path).chain([path.as_str()]).filter_map(|folder| {
                let name = names.get(ledger.folder_ids.get(folder)?)?;
                Some(format!("{name}{}", &path[folder.len()..]))
            });
            let new = candidates.last().filter(|new| !ledger.withheld.contains_key(new))?;
            Some(Record::Withheld(new, Some(*why)))
        });
        renamed.collect()
    }

    /// Withholds the files of a merge that equal an earlier version. They may be a stale copy, or a
    /// deliberate restore.
    pub(super) async fn find_outdated(&self, view: &View) -> Result<(), Fault> {
        let new = || {
            view.files
                .iter()
                .filter(|(_, it)| it.base.is_none() && it.local.is_some() && it.differs())
        };
        let files = new().filter_map(|(path, file)| Some((path.clone(), file.local_cid?)));
        let mut files: BTreeMap<String, Cid> = files.collect();
        files.retain(|path, _| !self.ledger.borrow().withheld.contains_key(path));
        let found = if files.is_empty() {
            BTreeSet::new()
        } else {
            Box::pin(self.remote.had_content(&files)).await?
        };
        let outdated = files.into_iter().filter(|(path, _)| found.contains(path));
        let mut records: Vec<Record> = outdated
            .map(|(path, cid)| Record::Withheld(path, Some(Withheld::Outdated(cid))))
            .collect();
        let is_unread = new().any(|(path, _)| self.agenda.borrow().postponed.contains(path));
        records.extend((!is_unread).then_some(Record::Flag(Flag::Merging, false)));
        self.commit(records)
    }

    /// Marks the incoming edits that restore earlier content, which are no part of a burst.
    pub(super) async fn find_restored(&self, view: &mut View) -> Result<(), Fault> {
        let edits = view.possible_restores(&self.ledger.borrow());
        let mut unknown = edits.clone();
        unknown.retain(|path, cid| self.restores.borrow().get(path).is_none_or(|it| it.0 != *cid));
        if !unknown.is_empty() {
            let found = Box::pin(self.remote.had_content(&unknown)).await?;
            for (path, cid) in unknown {
                let is_restored = found.contains(&path);
                self.restores.borrow_mut().insert(path, (cid, is_restored));
            }
        }
        let restores = self.restores.borrow();
        let is_restored = |path: &String| restores.get(path).is_some_and(|it| it.1);
        view.restored = edits.into_keys().filter(is_restored).collect();
        Ok(())
    }

    /// Applies `shoal folder confirm`, or else `shoal folder merge`, to the paths that the last round
    /// held for this reason. Returns false, and does nothing, if a burst has spread beyond the
    /// folder that the user was asked about.
    pub(crate) async fn decide(&self, reason: Reason, is_confirmed: bool) -> Result<bool, Fault> {
        let folder = self.agenda.borrow().bursts.get(&reason).cloned().unwrap_or_default();
        if reason.is_burst() && !is_confirmed {
            Box::pin(self.find_whole_burst()).await?;
            if self.agenda.borrow().bursts.get(&reason).is_some_and(|it| !it.starts_with(&folder)) {
                return Ok(false);
            }
        }
        let held = self.agenda.borrow().held.clone().into_iter().filter(|(_, it)| it.0 == reason);
        let mut held: HeldFiles = held.map(|(path, (_, file))| (path, *file)).collect();
        let mut records = Vec::new();
        match reason {
            Reason::Open | Reason::NoRoom(_) => return Ok(false),
            Reason::Unignored | Reason::NewReaders if !is_confirmed => return Ok(false),
            Reason::NewReaders => records.extend(held.into_keys().filter_map(|path| {
                let origin = self.ledger.borrow().origins.get(&path)?.clone();
                Some(Record::Origin(path, Some(Origin { is_approved: true, ..origin })))
            })),
            Reason::Unignored | Reason::Outdated => {
                let ledger = self.ledger.borrow();
                let roots: BTreeSet<&str> =
                    held.keys().flat_map(|it| parents(it).chain([it.as_str()])).collect();
                let roots = roots.into_iter().filter(|it| ledger.withheld.contains_key(*it));
                records.extend(roots.map(|path| Record::Withheld(path.to_owned(), None)));
                if reason == Reason::Outdated && is_confirmed {
                    records.extend(
                        held.iter().flat_map(|(path, it)| overrule(path, it, Target::Local)),
                    );
                }
            }
            Reason::Incomplete => {
                for (root, group) in &self.agenda.borrow().incomplete {
                    let files = || group.members.iter().filter_map(|it| held.get_key_value(it));
                    // A computer that has none of the files has nothing to send in their place.
                    if !is_confirmed
                        && files().filter(|(_, it)| it.local.is_none()).count()
                            == group.members.len()
                    {
                        continue;
                    }
                    let replaced = files().filter(|_| !is_confirmed);
                    records
                        .extend(replaced.flat_map(|(path, it)| overrule(path, it, Target::Remote)));
                    records
                        .push(Record::Claims(root.clone(), Some(vec![group.claim(is_confirmed)])));
                }
            }
            Reason::Deletions(target) | Reason::Rewrites(target) => {
                if !is_confirmed && reason == Reason::Rewrites(Target::Remote) {
                    let kept = take_unrelated_edits(&mut held).into_keys();
                    self.commit(kept.map(|path| Record::Burst(path, None)).collect())?;
                }
                records = match is_confirmed {
                    true => held
                        .iter()
                        .map(|(path, it)| Record::Approved(path.clone(), it.cid_towards(target)))
                        .collect(),
                    false => Box::pin(self.undo(reason, target, &folder, &held)).await?,
                };
                let ledger = self.ledger.borrow();
                let burst = ledger
                    .burst
                    .iter()
                    .filter(|(path, file)| file.belongs_to(reason) && path.starts_with(&folder));
                records.extend(burst.map(|(path, _)| Record::Burst(path.clone(), None)));
                records.push(Record::Hold(reason, None));
            }
        }
        self.commit(records)?;
        let mut agenda = self.agenda.borrow_mut();
        agenda.held.retain(|_, (other, _)| *other != reason);
        agenda.bursts.remove(&reason);
        agenda.scope = None;
        Ok(true)
    }

    /// Adds to a held burst the files that the last round left out, because they were unreported,
    /// unsettled or in transfer. After an undo they would be too few to hold, and would sync.
    async fn find_whole_burst(&self) -> Result<(), Fault> {
        self.stop_transfers().await?;
        self.agenda.borrow_mut().retry_failures();
        if !self.refresh().await? {
            return Err(Fault::new(Kind::Conflict, "the remote folder has been replaced"));
        }
        Box::pin(self.examine(None, &|_| false)).await.map(drop)
    }

    /// Takes the files that a held burst has already replaced out of the trash, so that they wait with
    /// the others. Returns whether there were any.
    pub(super) async fn put_back(&self) -> Result<bool, Fault> {
        let bursts = self.agenda.borrow().bursts.clone();
        let mut changes = Vec::new();
        for (path, file) in &self.ledger.borrow().burst {
            let mut held = bursts.iter().filter(|(_, folder)| path.starts_with(*folder));
            if file.is_outgoing || !held.any(|(reason, _)| file.belongs_to(*reason)) {
                continue;
            }
            let take = |name: &str| {
                self.trashed.borrow_mut().remove(&(name.to_owned(), file.before.local_cid))
            };
            let Some(trashed) = take(path).or_else(|| take(file.new_name()?)) else { continue };
            let local_cid = self.ledger.borrow().base(path).map(|base| base.local_cid);
            let state =
                FileState { local: self.local.stat(path)?, local_cid, ..FileState::default() };
            let is_idle = !self.agenda.borrow().is_paused(path)
                && state.local.is_some() == local_cid.is_some();
            if is_idle && self.local.exists(&trashed)? {
                let action = FileAction::Copy(Target::Local);
                let task = FileTask { path: path.clone(), action, state, similar: None };
                let new = Some(Staged { path: trashed, base: file.before.unverified() });
                self.agenda.borrow_mut().revisit(path);
                changes.push((LocalIntent::Replace { old: self.displacement(&task), new }, task));
            }
        }
        self.make_changes(changes.iter().map(|(intent, task)| (task, intent.clone())).collect())
            .await?;
        Ok(!changes.is_empty())
    }
}
