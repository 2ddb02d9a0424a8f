//! Completes or undoes local changes. It looks only at the disk, so it also serves after a crash.

use std::collections::{BTreeMap, BTreeSet};

use cli_plan::two_way::Target;
use cli_plan::two_way::groups::{is_anchor, root_of};
use cli_plan::two_way::ledger::{Displaced, LocalIntent, Record, Staged};
use protocol_base::fault_injection::Bug;
use protocol_base::{Fault, Kind};

use super::Engine;
use crate::two_way::sides::{LocalSide, RemoteSide};

/// The most discarded files to remember.
const DISCARDED_MAX: usize = 10_000;

/// How far the replacement or deletion of a file has come.
struct Swap {
    path: String,
    old: Option<Displaced>,
    new: Option<Staged>,
    is_displaced: bool,
    is_installed: bool,
    /// Whether a program has changed the displaced file, or has it open.
    is_disturbed: bool,
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn complete_interrupted_changes(&self) -> Result<(), Fault> {
        let mut intents = Vec::from_iter(self.ledger.borrow().local_intents.clone());
        intents.retain(|(path, _)| !self.agenda.borrow().in_flight.contains(path));
        self.complete_changes(intents).await
    }

    /// Finds out how far each change has come, disposes of the displaced files, and records the bases.
    pub(super) async fn complete_changes(
        &self,
        intents: Vec<(String, LocalIntent)>,
    ) -> Result<(), Fault> {
        let mut touched: Vec<String> = intents.iter().map(|(path, _)| path.clone()).collect();
        let mut records = Vec::new();
        let mut swaps = Vec::new();
        for (path, intent) in intents {
            let mut record = Record::LocalIntent(path.clone(), None);
            match intent {
                LocalIntent::Relabel { base } => {
                    let file = self.local.stat(&path)?;
                    if file.is_some_and(|it| {
                        it.modified == base.local.modified && it.executable == base.local.executable
                    }) {
                        record = Record::File(path, Some(base));
                    }
                }
                LocalIntent::Move { from, base } => {
                    let has_arrived = self.local.stat(&path)?.is_some_and(|file| {
                        file.id.map_or(file.modified == base.local.modified, |_| {
                            file.id == base.local.id
                        })
                    });
                    if has_arrived {
                        records.push(Record::File(from.clone(), None));
                        record = Record::File(path, Some(base));
                    }
                    touched.push(from);
                }
                LocalIntent::Follow { after, to, id } => {
                    let is_left = self.local.stat(&path)?.is_some_and(|file| file.id == id);
                    if is_left && self.local.exists(&after)? && !self.local.exists(&to)? {
                        self.local.rename(&path, &to)?;
                    }
                }
                LocalIntent::Replace { old, new } => {
                    let is_displaced =
                        old.as_ref().map_or(Ok(false), |it| self.local.exists(&it.path))?;
                    let is_installed =
                        !new.as_ref().map_or(Ok(true), |it| self.local.exists(&it.path))?;
                    swaps.push(Swap {
                        path,
                        old,
                        new,
                        is_displaced,
                        is_installed,
                        is_disturbed: false,
                    });
                    continue;
                }
            }
            records.push(record);
        }
        let open = self.find_disturbed(&mut swaps).await?;
        let mut groups: BTreeMap<String, Vec<Swap>> = BTreeMap::new();
        for swap in swaps {
            let root =
                root_of(&swap.path, |prefix| self.ledger.borrow().claims.contains_key(prefix));
            groups.entry(root.to_owned()).or_default().push(swap);
        }
        for (root, mut swaps) in groups {
            swaps.sort_by_key(|swap| !is_anchor(&root, &swap.path));
            let is_undone = self.withdraw(&mut swaps, &open)?;
            touched.extend(self.dispose(&root, &swaps, is_undone)?);
            for Swap { path, new, is_installed, is_displaced, .. } in swaps {
                let exists = self.local.exists(&path)?;
                records.push(match new {
                    // A file that has taken the name of a deleted one is no edit of it.
                    None if !exists || (is_displaced && !is_undone) => Record::File(path, None),
                    // If the staged file was removed instead, the name must not look deleted.
                    Some(new) if is_installed => Record::File(path, exists.then_some(new.base)),
                    _ => Record::LocalIntent(path, None),
                });
            }
        }
        self.flush_and_commit(touched, records).await
    }

    /// Returns which of the displaced files and their successors are open.
    async fn find_disturbed(&self, swaps: &mut [Swap]) -> Result<BTreeSet<String>, Fault> {
        let displaced = || swaps.iter().filter(|swap| swap.is_displaced);
        let paths: Vec<String> =
            displaced().flat_map(|it| &it.old).map(|it| it.path.clone()).collect();
        // No program can open a displaced file, so one that is closed now keeps the content read next.
        let open = self
            .open_files(displaced().map(|it| it.path.clone()).chain(paths.clone()).collect())
            .await?;
        let hashes = self.local.hash(&paths).await?;
        for (swap, hash) in swaps.iter_mut().filter(|swap| swap.is_displaced).zip(hashes) {
            let Some(old) = &swap.old else { continue };
            let is_expected = hash.is_ok_and(|(_, cid)| cid == old.expected)
                || self.bugs.has(Bug::DiscardUnchecked);
            swap.is_disturbed = !is_expected || open.contains(&old.path);
        }
        Ok(open)
    }

    /// Returns whether the change to one group must be undone, and if so removes its new files.
    fn withdraw(&self, swaps: &mut [Swap], open: &BTreeSet<String>) -> Result<bool, Fault> {
        let is_intact = |path: &str, new: &Staged| {
            let staged = new.base.local;
            let file = self.local.stat(path)?.filter(|_| !open.contains(path));
            Ok::<_, Fault>(
                file.is_some_and(|it| it.modified == staged.modified && it.size == staged.size),
            )
        };
        let is_deletion = swaps.iter().all(|swap| swap.new.is_none());
        let mut is_unfinished = false;
        let mut is_reversed = swaps.iter().any(|swap| swap.is_disturbed);
        for swap in &*swaps {
            is_unfinished |= match &swap.new {
                Some(_) => !swap.is_installed,
                None => is_deletion && !swap.is_displaced && self.local.exists(&swap.path)?,
            };
            // A finished change stays once an old file is in the trash or a new one is in use.
            is_reversed = is_reversed
                && swap.is_displaced == swap.old.is_some()
                && swap.new.as_ref().map_or(Ok(true), |new| is_intact(&swap.path, new))?;
        }
        if !is_unfinished && !is_reversed {
            return Ok(false);
        }
        for swap in swaps {
            let Some(new) = &swap.new else { continue };
            if swap.is_installed && is_intact(&swap.path, new)? {
                swap.is_installed = self.local.rename(&swap.path, &new.path).is_err();
            }
            if !swap.is_installed && !is_intact(&new.path, new)? {
                // A program wrote to the file just before it was withdrawn.
                self.keep_beside(&new.path, &swap.path)?;
                swap.is_installed = true;
            }
        }
        Ok(true)
    }

    /// Moves the displaced files of one group back, to a conflict copy or to the trash. Returns their new paths.
    fn dispose(&self, root: &str, swaps: &[Swap], is_undone: bool) -> Result<Vec<String>, Fault> {
        // Side files must not join a database that a program has created meanwhile.
        let anchor = swaps.first().filter(|swap| is_undone && swap.is_displaced);
        let returns =
            is_undone && !anchor.map_or(Ok(false), |swap| self.local.exists(&swap.path))?;
        let name = root.trim_end_matches('/');
        let is_copied = !returns && swaps.len() > 1 && swaps.iter().any(|swap| swap.is_disturbed);
        let copy = is_copied.then(|| self.conflict_path(name, None)).transpose()?;
        let mut paths = Vec::new();
        for Swap { path, old, is_disturbed, is_installed, .. } in
            swaps.iter().rev().filter(|it| it.is_displaced)
        {
            let Some(old) = old else { continue };
            let in_copy = copy.as_ref().map(|copy| format!("{copy}{}", &path[name.len()..]));
            if let Some(to) = in_copy.or((returns && !is_installed).then(|| path.clone())) {
                match self.local.rename(&old.path, &to) {
                    Ok(()) => {
                        paths.push(to);
                        continue;
                    }
                    Err(fault) if fault.kind == Kind::Full => return Err(fault),
                    Err(_) => {}
                }
            }
            paths.push(if *is_disturbed {
                self.keep_beside(&old.path, path)?
            } else {
                self.discard(path, old)?
            });
        }
        if let Some(copy) = copy {
            self.report_conflict(name, copy, Target::Local);
        }
        Ok(paths)
    }

    fn discard(&self, path: &str, old: &Displaced) -> Result<String, Fault> {
        let is_synced = self.ledger.borrow().base(path).is_none_or(|base| base.is_synced());
        let in_trash = self.local.discard(&old.path, path, is_synced)?;
        let mut trashed = self.trashed.borrow_mut();
        if trashed.len() < DISCARDED_MAX {
            trashed.insert((path.to_owned(), old.expected), in_trash.clone());
            self.discarded.borrow_mut().insert(old.expected, in_trash.clone());
        }
        Ok(in_trash)
    }

    /// Makes a file in the staging directory a conflict copy of `path`.
    fn keep_beside(&self, hidden: &str, path: &str) -> Result<String, Fault> {
        let rename = |path: &str| {
            let copy = self.conflict_path(path, None)?;
            self.local.rename(hidden, &copy).map(|()| copy)
        };
        let name = path.rsplit('/').next().unwrap_or(path);
        let root = root_of(path, |prefix| self.ledger.borrow().claims.contains_key(prefix));
        // No copy belongs in a repository, and a file may have taken the name of a parent directory.
        let copy =
            rename(if root.ends_with('/') { name } else { path }).or_else(|_| rename(name))?;
        self.report_conflict(path, copy.clone(), Target::Local);
        Ok(copy)
    }
}
