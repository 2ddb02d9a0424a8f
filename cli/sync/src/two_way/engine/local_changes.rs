//! Downloads, moves, relabels and deletes local files.
//!
//! A program can write to a file at any moment, so a check before replacing it proves nothing. The
//! engine first moves the file out of the folder and compares it there. The code that completes a
//! change looks only at the disk, so it also serves after a crash.

use std::collections::BTreeMap;

use cli_plan::two_way::base::{Base, RemoteObject};
use cli_plan::two_way::ledger::{Displaced, LocalIntent, Record, Staged};
use cli_plan::two_way::{FileAction, FileState, FileTask, Target};
use protocol_base::fault_injection::Bug;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault};

use super::Engine;
use crate::two_way::sides::{DISPLACED_SUFFIX, Download, LocalSide, RemoteSide, STAGING, changed};

/// The most discarded files to remember as sources of blocks.
const DISCARDED_MAX: usize = 10_000;

/// What has become of the file that was to replace a displaced one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Successor {
    /// The change is a deletion.
    None,
    Installed,
    Abandoned,
}

fn staging_path(key: &str, suffix: &str) -> String {
    format!("{STAGING}/{}{suffix}", Cid::of(Codec::Raw, key.as_bytes()))
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn change_files(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let prepared =
            self.for_each(batch, |task| &task.path, async |task| self.prepare(task).await).await?;
        let staged = prepared.iter().filter_map(|(_, intent)| match intent {
            LocalIntent::Replace { new, .. } => new.as_ref().map(|new| new.path.clone()),
            LocalIntent::Move { .. } | LocalIntent::Relabel { .. } => None,
        });
        let records = prepared
            .iter()
            .map(|(task, it)| Record::LocalIntent(task.path.clone(), Some(it.clone())));
        self.flush_and_commit(staged.collect(), records.collect()).await?;
        let mut intents = Vec::new();
        for (task, mut intent) in prepared {
            match self.begin_change(task, &mut intent) {
                Ok(()) => self.agenda.borrow_mut().succeed(task),
                Err(fault) => self.agenda.borrow_mut().fail(&task.path, fault),
            }
            intents.push((task.path.clone(), intent));
        }
        self.complete_changes(intents).await
    }

    async fn prepare(&self, task: &FileTask) -> Result<LocalIntent, Fault> {
        if let FileAction::Move { from, base, .. } = &task.action {
            return Ok(LocalIntent::Move { from: from.clone(), base: **base });
        }
        if matches!(task.action, FileAction::Relabel(_)) {
            return Ok(LocalIntent::Relabel {
                base: relabelled(&task.state).ok_or_else(|| changed(&task.path))?,
            });
        }
        self.check_unchanged(task)?;
        let new = match task.state.remote {
            Some(object) => Some(self.stage(task, object).await?),
            None => None,
        };
        let revision = self.ledger.borrow().revision.clone();
        let path = staging_path(
            &format!("{} {} {}", revision.id, revision.sequence, task.path),
            DISPLACED_SUFFIX,
        );
        Ok(LocalIntent::Replace {
            old: task.state.local_cid.map(|expected| Displaced { path, expected }),
            new,
        })
    }

    async fn stage(&self, task: &FileTask, object: RemoteObject) -> Result<Staged, Fault> {
        let FileTask { path, state, .. } = task;
        // The name is the same in every run, so that an interrupted download resumes.
        let staged = staging_path(&format!("{} {path}", object.cid), ".new");
        let seed = task.similar.as_deref().or(state.local.map(|_| path.as_str()));
        self.remote.download(Download { path, object, staged: &staged, seed }).await?;
        self.local.relabel(
            &staged,
            Some(object.modified.unwrap_or(object.written)),
            state.executable(),
        )?;
        let hashed = if object.cid.codec() == Codec::Raw && object.size <= u64::from(CHUNK_BYTES) {
            self.local.stat(&staged)?.map(|file| (file, object.cid))
        } else {
            self.local.hash(std::slice::from_ref(&staged)).await?.pop().transpose()?
        };
        let (file, cid) = hashed.ok_or_else(|| changed(path))?;
        // If the file gets another bit than the object has, the next round brings that to the object.
        let executable = object.executable().unwrap_or(state.executable());
        Ok(Staged { path: staged, base: Base::new(file, cid, &object, executable).unverified() })
    }

    fn begin_change(&self, task: &FileTask, intent: &mut LocalIntent) -> Result<(), Fault> {
        self.check_unchanged(task)?;
        let path = &task.path;
        match intent {
            LocalIntent::Relabel { base } => {
                let time = task.state.time_to_pull();
                self.local.relabel(path, time, task.state.executable())?;
                // The file system may have rounded the time.
                if let Some(file) = self.local.stat(path)?.filter(|_| time.is_some()) {
                    base.local.modified = file.modified;
                }
                Ok(())
            }
            LocalIntent::Move { from, base } => {
                let file = self.local.stat(from)?;
                if file.is_none_or(|it| {
                    it.modified != base.local.modified || it.size != base.local.size
                }) {
                    return Err(changed(from));
                }
                self.local.rename(from, path).map_err(|fault| self.refuse_move(path, fault))
            }
            LocalIntent::Replace { old, new } => {
                old.iter().try_for_each(|old| self.local.rename(path, &old.path))?;
                new.iter().try_for_each(|new| self.local.rename(&new.path, path))
            }
        }
    }

    pub(super) async fn complete_interrupted_changes(&self) -> Result<(), Fault> {
        let mut intents = Vec::from_iter(self.ledger.borrow().local_intents.clone());
        intents.retain(|(path, _)| !self.agenda.borrow().in_flight.contains(path));
        self.complete_changes(intents).await
    }

    /// Finds out how far each change has come, disposes of the displaced files, and records the bases.
    async fn complete_changes(&self, intents: Vec<(String, LocalIntent)>) -> Result<(), Fault> {
        let mut displaced = Vec::new();
        for (_, intent) in &intents {
            if let LocalIntent::Replace { old: Some(old), .. } = intent
                && self.local.exists(&old.path)?
            {
                displaced.push(old.path.clone());
            }
        }
        let cids =
            self.local.hash(&displaced).await?.into_iter().map(|it| it.ok().map(|(_, cid)| cid));
        let displaced: BTreeMap<String, Option<Cid>> = displaced.into_iter().zip(cids).collect();
        let mut touched = Vec::new();
        let mut records = Vec::new();
        let mut deleted = 0;
        for (path, intent) in intents {
            let mut record = Record::LocalIntent(path.clone(), None);
            match intent {
                LocalIntent::Relabel { base } => {
                    let file = self.local.stat(&path)?;
                    if file.is_some_and(|it| {
                        it.modified == base.local.modified && it.executable == base.local.executable
                    }) {
                        record = Record::File(path.clone(), Some(base));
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
                        record = Record::File(path.clone(), Some(base));
                    }
                    touched.push(from);
                }
                LocalIntent::Replace { old, new } => {
                    let successor = match &new {
                        Some(new) if self.local.exists(&new.path)? => Successor::Abandoned,
                        Some(_) => Successor::Installed,
                        None => Successor::None,
                    };
                    if let Some(old) = old
                        && let Some(cid) = displaced.get(&old.path)
                    {
                        touched.push(self.dispose(&path, &old, *cid, successor)?);
                    }
                    if new.is_none() && !self.local.exists(&path)? {
                        deleted += 1;
                        record = Record::File(path.clone(), None);
                    } else if let Some(new) = new.filter(|_| successor == Successor::Installed) {
                        // If the staged file was removed instead, the name must not look deleted.
                        record = Record::File(
                            path.clone(),
                            self.local.exists(&path)?.then_some(new.base),
                        );
                    }
                }
            }
            records.push(record);
            touched.push(path);
        }
        records.extend(self.count_deletions(deleted));
        self.flush_and_commit(touched, records).await
    }

    /// Moves a displaced file, whose content is `cid`, to the trash or back into the folder. Returns its new path.
    fn dispose(
        &self,
        path: &str,
        old: &Displaced,
        cid: Option<Cid>,
        successor: Successor,
    ) -> Result<String, Fault> {
        let is_expected = cid == Some(old.expected) || self.bugs.has(Bug::DiscardUnchecked);
        let belongs_at_path =
            successor == Successor::Abandoned || (successor == Successor::None && !is_expected);
        if belongs_at_path && self.local.rename(&old.path, path).is_ok() {
            return Ok(path.to_owned());
        }
        if is_expected {
            let in_trash = self.local.discard(&old.path, path)?;
            let mut discarded = self.discarded.borrow_mut();
            if discarded.len() < DISCARDED_MAX {
                discarded.insert(old.expected, in_trash.clone());
            }
            return Ok(in_trash);
        }
        let keep_beside = |path: &str| {
            let copy = self.conflict_path(path, None)?;
            self.local.rename(&old.path, &copy).map(|()| copy)
        };
        // A file may have taken the name of a parent directory.
        let copy =
            keep_beside(path).or_else(|_| keep_beside(path.rsplit('/').next().unwrap_or(path)))?;
        self.report_conflict(path, copy.clone(), Target::Local);
        Ok(copy)
    }
}

/// Returns the base after a file has taken the object's labels. A label that only the file has
/// changed keeps its old value there, so that the next round brings it to the object.
fn relabelled(state: &FileState) -> Option<Base> {
    let object = state.remote?;
    let mut local = state.local?;
    local.modified =
        state.time_to_pull().or(state.base.map(|it| it.local.modified)).unwrap_or(local.modified);
    local.executable = local.executable.map(|_| state.executable());
    Some(
        Base::new(
            local,
            state.local_cid?,
            &object,
            object.executable().unwrap_or(state.executable()),
        )
        .unverified(),
    )
}
