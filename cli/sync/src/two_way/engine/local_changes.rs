//! Downloads, moves, relabels and deletes local files.
//!
//! A program can write to a file at any moment, so a check before replacing it proves nothing. The
//! engine first moves the file out of the folder and compares it there, in `completion`.

use std::collections::BTreeSet;

use cli_plan::two_way::base::{Base, RemoteObject};
use cli_plan::two_way::ignore::is_ignore_file;
use cli_plan::two_way::ledger::{Displaced, Flag, LocalIntent, Record, Staged};
use cli_plan::two_way::{FileAction, FileState, FileTask, Notice};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault};

use super::Engine;
use crate::two_way::sides::{DISPLACED_SUFFIX, Download, LocalSide, RemoteSide, STAGING, changed};

fn staging_path(key: &str, suffix: &str) -> String {
    format!("{STAGING}/{}{suffix}", Cid::of(Codec::Raw, key.as_bytes()))
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn change_files(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let prepare = async |task: &FileTask| {
            self.check_unchanged(task)?;
            self.prepare(task).await
        };
        self.make_changes(self.for_each(batch, prepare).await?).await
    }

    pub(super) async fn record_intents(
        &self,
        prepared: &[(&FileTask, LocalIntent)],
    ) -> Result<(), Fault> {
        let staged = prepared.iter().filter_map(|(_, intent)| match intent {
            LocalIntent::Replace { new, .. } => new.as_ref().map(|new| new.path.clone()),
            LocalIntent::Move { .. } | LocalIntent::Relabel { .. } | LocalIntent::Follow { .. } => {
                None
            }
        });
        let records = prepared
            .iter()
            .map(|(task, it)| Record::LocalIntent(task.path.clone(), Some(it.clone())));
        let changes_rules = prepared.iter().any(|(task, _)| task.paths().any(is_ignore_file));
        let flag = changes_rules.then_some(Record::Flag(Flag::RemoteRules, true));
        self.flush_and_commit(staged.collect(), flag.into_iter().chain(records).collect()).await
    }

    pub(super) async fn make_changes(
        &self,
        prepared: Vec<(&FileTask, LocalIntent)>,
    ) -> Result<(), Fault> {
        self.record_intents(&prepared).await?;
        let existing = prepared
            .iter()
            .flat_map(|(it, _)| it.paths().skip(usize::from(it.state.local.is_none())));
        let open = self.open_files(existing.map(str::to_owned).collect()).await?;
        let mut intents = Vec::new();
        for (task, mut intent) in prepared {
            let is_relabel = matches!(intent, LocalIntent::Relabel { .. });
            let checked = if is_relabel { Ok(()) } else { self.check_closed(task, &open) };
            match checked.and_then(|()| self.begin_change(task, &mut intent)) {
                Ok(()) => self.agenda.borrow_mut().succeed(task),
                Err(fault) => self.agenda.borrow_mut().fail(&task.path, fault),
            }
            intents.push((task.path.clone(), intent));
        }
        self.complete_changes(intents).await
    }

    pub(super) fn check_closed(
        &self,
        task: &FileTask,
        open: &BTreeSet<String>,
    ) -> Result<(), Fault> {
        match task.paths().find(|path| open.contains(*path)) {
            Some(path) => Err(changed(path)),
            None => self.check_alone(task),
        }
    }

    pub(super) async fn prepare(&self, task: &FileTask) -> Result<LocalIntent, Fault> {
        if let FileAction::Move { from, base, .. } = &task.action {
            return Ok(match base {
                Some(base) => {
                    // Without its version, a symlink is judged again under its new name.
                    let version = if base.is_symlink { 0 } else { base.version };
                    LocalIntent::Move { from: from.clone(), base: Base { version, ..**base } }
                }
                // A new file moves with its directory, which leaves nothing to complete.
                None => LocalIntent::Replace { old: None, new: None },
            });
        }
        if matches!(task.action, FileAction::Relabel(_)) {
            return Ok(LocalIntent::Relabel {
                base: relabelled(&task.state).ok_or_else(|| changed(&task.path))?,
            });
        }
        let new = match task.state.remote {
            Some(object) => Some(self.stage(task, object).await?),
            None => None,
        };
        Ok(LocalIntent::Replace { old: self.displacement(task), new })
    }

    pub(super) fn displacement(&self, task: &FileTask) -> Option<Displaced> {
        let revision = self.ledger.borrow().revision.clone();
        let path = staging_path(
            &format!("{} {} {}", revision.id, revision.sequence, task.path),
            DISPLACED_SUFFIX,
        );
        task.state.local_cid.map(|expected| Displaced { path, expected })
    }

    async fn stage(&self, task: &FileTask, object: RemoteObject) -> Result<Staged, Fault> {
        let FileTask { path, state, .. } = task;
        // The name is the same in every run, so that an interrupted download resumes.
        let staged = staging_path(&format!("{} {path}", object.cid), ".new");
        // The state of a group in conflict has no local files, but they are still in place.
        let has_old = state.local.is_some() || state.seal.is_some();
        let seed = task.similar.as_deref().or(has_old.then_some(path.as_str()));
        self.remote.download(Download { path, object, staged: &staged, seed }).await?;
        if !object.is_symlink() {
            let modified = object.modified.unwrap_or(object.written);
            self.local.relabel(&staged, Some(modified), state.executable())?;
        }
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
                let is_late_edit = self.ledger.borrow().origins.contains_key(path);
                if file.is_none_or(|it| match is_late_edit {
                    true => it.id != base.local.id,
                    false => it.modified != base.local.modified || it.size != base.local.size,
                }) {
                    return Err(changed(from));
                }
                self.local.rename(from, path).map_err(|fault| self.refuse_move(path, fault))?;
                if is_late_edit {
                    let notice = Notice::Followed { path: path.clone(), old_path: from.clone() };
                    self.agenda.borrow_mut().notify(notice);
                }
                Ok(())
            }
            LocalIntent::Replace { old, new } => {
                old.iter().try_for_each(|old| self.local.rename(path, &old.path))?;
                new.iter().try_for_each(|new| self.local.rename(&new.path, path))
            }
            LocalIntent::Follow { to, .. } => self.local.rename(path, to),
        }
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
