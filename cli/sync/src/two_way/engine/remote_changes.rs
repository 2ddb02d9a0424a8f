//! Uploads, moves, relabels and deletes objects.

use std::collections::BTreeSet;

use cli_base::target::parents;
use cli_plan::two_way::base::Base;
use cli_plan::two_way::groups::{MEMBER_SEAL, root_of};
use cli_plan::two_way::ledger::{FolderIntent, Record, RemoteIntent};
use cli_plan::two_way::{FileAction, FileTask, Notice};
use cli_transfer::is_transient;
use protocol_base::{Fault, Kind};

use super::Engine;
use crate::two_way::sides::{LocalSide, RemoteSide, Upload, changed, is_race};

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn change_objects(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let paths = batch.iter().map(|task| task.path.clone()).collect();
        let intents =
            batch.iter().map(|task| Record::RemoteIntent(task.path.clone(), intent(task)));
        let vacated = batch.iter().filter_map(|task| {
            if let FileAction::Move { from, .. } = &task.action {
                return Some(from.as_str());
            }
            task.state.local.is_none().then_some(task.path.as_str())
        });
        // A seal may not fit the group that its object moves to. This computer then replaces it.
        let claims = batch.iter().filter_map(|task| {
            let seal = self.remote.listing().get(task.paths().nth(1)?)?.seal?;
            let ledger = self.ledger.borrow();
            let root = root_of(&task.path, |prefix| ledger.claims.contains_key(prefix));
            let known = ledger.claims.get(root).cloned().unwrap_or_default();
            (task.state.seal != Some(MEMBER_SEAL) && !known.contains(&seal))
                .then(|| Record::Claims(root.to_owned(), Some([known, vec![seal]].concat())))
        });
        self.flush_and_commit(paths, intents.chain(claims).chain(emptying(vacated)).collect())
            .await?;
        let done = self.for_each(batch, async |task| self.change_object(task).await).await?;
        // A name that the round cannot see may be in the way of an object that follows its folder.
        for task in batch.iter().filter(|task| task.state.local.is_none()) {
            let mut agenda = self.agenda.borrow_mut();
            let from = task.paths().nth(1).filter(|_| {
                agenda.failures.contains_key(&task.path)
                    || agenda.refused_moves.contains(&task.path)
            });
            agenda.refused_moves.extend(from.map(str::to_owned));
        }
        // A refused deletion must not take effect when the user gets more rights.
        let refused = batch.iter().filter(|task| {
            let fault = self.agenda.borrow().failures.get(&task.path).map(|fault| fault.kind);
            fault == Some(Kind::Denied) && matches!(task.action, FileAction::Delete(_))
        });
        let mut records: Vec<Record> =
            refused.map(|it| Record::File(it.path.clone(), None)).collect();
        for (task, result) in done {
            records.extend(result.moved_from.map(|from| Record::File(from, None)));
            records.push(Record::File(task.path.clone(), result.base));
            self.agenda.borrow_mut().succeed(task);
        }
        self.commit(records)
    }

    async fn change_object(&self, task: &FileTask) -> Result<RemoteIntent, Fault> {
        let FileTask { path, state, .. } = task;
        let origin = self.ledger.borrow().origins.get(path).filter(|_| state.is_guarded).cloned();
        // An upload checks the content itself, so that a file that only grows is still sent.
        if task.transfer_bytes().is_none() {
            self.check_unchanged(task)?;
        }
        if !matches!(task.action, FileAction::Relabel(_)) {
            self.check_alone(task)?;
        }
        let mut result = intent(task);
        if let FileAction::Move { from, version, .. } = &task.action {
            if !state.is_vacated && self.local.has_file(from)? {
                return Err(changed(from));
            }
            if let Err(fault) = self.remote.rename(from, *version, path, origin.as_ref()).await {
                // A user who may not move the file may not delete it either, so its history is safe.
                if self.needs_copy(path, &fault)
                    && fault.kind != Kind::Denied
                    && let Some(place) = self.remote.place_of_history(from).await?
                {
                    let (path, old_path) = (path.clone(), from.clone());
                    self.agenda.borrow_mut().notify(Notice::HistoryStayed {
                        path,
                        old_path,
                        place,
                    });
                }
                return Err(self.refuse_move(path, fault));
            }
        } else if let (FileAction::Relabel(_), Some(object), Some(modified)) =
            (&task.action, state.remote, result.base.and_then(|it| it.remote_modified))
        {
            self.remote.relabel(path, &object, modified, state.executable()).await?;
        } else if let Some(base) = &mut result.base {
            let similar =
                task.similar.as_deref().and_then(|it| Some((it, **self.remote.listing().get(it)?)));
            let basis = similar.or(state.remote.map(|object| (path.as_str(), object)));
            let upload = Upload {
                path,
                cid: base.local_cid,
                seal: state.seal,
                local: base.local,
                executable: state.executable(),
                is_symlink: state.is_symlink,
                origin: origin.as_ref(),
                replaces: state.remote,
                basis: basis.filter(|(_, object)| !object.is_lost && object.obstacle.is_none()),
            };
            (base.local_cid, base.version) = self.remote.upload(upload).await?;
            base.remote_cid = base.local_cid;
        } else if let Some(object) = state.remote {
            self.remote.delete(path, object.version).await?;
        }
        Ok(result)
    }

    /// Whether a move to `path` that has failed in this way can never succeed.
    fn needs_copy(&self, path: &str, fault: &Fault) -> bool {
        // A copy would leave a late edit behind, so its move waits for room.
        let awaits_room =
            fault.kind == Kind::Full && self.ledger.borrow().origins.contains_key(path);
        !(awaits_room || is_race(fault) || is_transient(fault))
    }

    /// Makes the next round copy a file that cannot be moved, as under an object lock.
    pub(super) fn refuse_move(&self, path: &str, fault: Fault) -> Fault {
        if !self.needs_copy(path, &fault) {
            return fault;
        }
        self.agenda.borrow_mut().refused_moves.insert(path.to_owned());
        changed(path)
    }
}

/// Returns the intents for the remote folders that may vanish with these keys.
pub(super) fn emptying<'a>(keys: impl Iterator<Item = &'a str>) -> impl Iterator<Item = Record> {
    let folders: BTreeSet<&str> = keys.flat_map(parents).collect();
    folders.into_iter().map(|path| {
        Record::FolderIntent(path.to_owned(), FolderIntent { is_local: false, creates: false })
    })
}

fn intent(task: &FileTask) -> RemoteIntent {
    if let FileAction::Move { from, base, .. } = &task.action {
        return RemoteIntent {
            base: base.as_deref().copied(),
            moved_from: Some(from.clone()),
            executable: None,
        };
    }
    let relabelled = task.state.remote.filter(|_| matches!(task.action, FileAction::Relabel(_)));
    let kept_time =
        relabelled.and_then(|it| it.modified).filter(|_| task.state.time_to_push().is_none());
    let base = task.state.local.zip(task.state.local_cid).map(|(local, cid)| Base {
        local,
        local_cid: cid,
        remote_cid: relabelled.map_or(cid, |object| object.cid),
        remote_modified: kept_time.or(Some(local.modified)),
        // If the object gets another bit, the next round brings that to the file.
        executable: local.executable.unwrap_or(task.state.executable()),
        was_ignored: false,
        version: relabelled.map_or(0, |object| object.version),
        is_symlink: task.state.is_symlink,
    });
    let executable = (!task.state.is_symlink).then(|| task.state.executable());
    RemoteIntent { base, moved_from: None, executable }
}
