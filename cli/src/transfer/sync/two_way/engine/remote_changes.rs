//! Uploads, moves, relabels and deletes objects.

use protocol_base::Fault;

use super::Engine;
use crate::transfer::is_transient;
use crate::transfer::sync::plan::two_way::{FileAction, FileTask};
use crate::transfer::sync::two_way::base::Base;
use crate::transfer::sync::two_way::ledger::{Record, RemoteIntent};
use crate::transfer::sync::two_way::sides::{LocalSide, RemoteSide, Upload, changed, is_race};

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn change_objects(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let paths = batch.iter().map(|task| task.path.clone()).collect();
        let intents =
            batch.iter().map(|task| Record::RemoteIntent(task.path.clone(), intent(task)));
        self.flush_and_commit(paths, intents.collect()).await?;
        let done = self
            .for_each(batch, |task| &task.path, async |task| self.change_object(task).await)
            .await?;
        let deleted = done.iter().filter(|(_, result)| result.base.is_none()).count();
        let mut records = Vec::from_iter(self.count_deletions(deleted));
        for (task, result) in done {
            records.extend(result.moved_from.map(|from| Record::File(from, None)));
            records.push(Record::File(task.path.clone(), result.base));
            self.agenda.borrow_mut().succeed(task);
        }
        self.commit(records)
    }

    async fn change_object(&self, task: &FileTask) -> Result<RemoteIntent, Fault> {
        let FileTask { path, state, .. } = task;
        self.check_unchanged(task)?;
        let mut result = intent(task);
        if let Some(from) = &result.moved_from {
            if self.local.stat(from)?.is_some() {
                return Err(changed(from));
            }
            self.remote.rename(from, path).await.map_err(|fault| self.refuse_move(path, fault))?;
        } else if let Some(base) = &mut result.base {
            let similar =
                task.similar.as_deref().and_then(|it| Some((it, **self.remote.listing().get(it)?)));
            let basis = similar.or(state.remote.map(|object| (path.as_str(), object)));
            let upload = Upload {
                path,
                local: base.local,
                executable: state.executable(),
                replaces: state.remote,
                basis: basis.filter(|(_, object)| !object.is_lost && object.obstacle.is_none()),
            };
            base.local_cid = self.remote.upload(upload).await?;
            base.remote_cid = base.local_cid;
        } else if let Some(object) = state.remote {
            self.remote.delete(path, object.version).await?;
        }
        Ok(result)
    }

    /// Makes the next round copy a file that cannot be moved, as under an object lock.
    pub(super) fn refuse_move(&self, path: &str, fault: Fault) -> Fault {
        if is_race(&fault) || is_transient(&fault) {
            return fault;
        }
        self.agenda.borrow_mut().refused_moves.insert(path.to_owned());
        changed(path)
    }

    /// The next round records the base, when it finds both sides equal.
    pub(super) async fn relabel_objects(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let relabel = async |task: &FileTask| {
            let FileTask { path, state, .. } = task;
            let (local, object) = state.local.zip(state.remote).ok_or_else(|| changed(path))?;
            let modified = state.time_to_push().or(object.modified).unwrap_or(local.modified);
            self.remote.relabel(path, &object, modified, state.executable()).await?;
            self.agenda.borrow_mut().succeed(task);
            Ok(())
        };
        self.for_each(batch, |task| &task.path, relabel).await.map(drop)
    }
}

fn intent(task: &FileTask) -> RemoteIntent {
    if let FileAction::Move { from, base, .. } = &task.action {
        return RemoteIntent { base: Some(**base), moved_from: Some(from.clone()) };
    }
    let base = task.state.local.zip(task.state.local_cid).map(|(local, cid)| Base {
        local,
        local_cid: cid,
        remote_cid: cid,
        remote_modified: Some(local.modified),
        // If the object gets another bit, the next round brings that to the file.
        executable: local.executable.unwrap_or(task.state.executable()),
        was_ignored: false,
    });
    RemoteIntent { base, moved_from: None }
}
