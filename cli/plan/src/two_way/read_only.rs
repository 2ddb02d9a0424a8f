//! Adapts a round to a remote folder that the user may only read.

use super::ledger::Record;
use super::{FileTask, FolderAction, RoundPlan, Target, View};

impl View {
    /// Makes the plan download what was deleted locally. A deletion that stayed pending would remove
    /// the owner's file as soon as the user got write access.
    pub(super) fn forget_local_deletions(&mut self) {
        for (path, file) in &mut self.files {
            if file.local.is_none() && file.remote.is_some() && file.base.take().is_some() {
                self.records.push(Record::File(path.clone(), None));
            }
        }
        for (path, folder) in &mut self.folders {
            if !folder.is_local && folder.is_remote && std::mem::take(&mut folder.has_base) {
                self.records.push(Record::Folder(path.clone(), false));
            }
        }
    }
}

impl RoundPlan {
    /// Removes the actions that change the remote folder, and returns their paths.
    pub fn withhold_remote_changes(&mut self) -> Vec<String> {
        self.folder_moves.clear();
        self.replaced.clear();
        let files = self.files.extract_if(.., |task| is_remote(task));
        let deferred = self.deferred.extract_if(.., |task| is_remote(task));
        let folders = self.folders.extract_if(.., |(_, action)| {
            matches!(
                action,
                FolderAction::Create(Target::Remote) | FolderAction::RemoveMarker { .. }
            )
        });
        files.chain(deferred).map(|task| task.path).chain(folders.map(|(path, _)| path)).collect()
    }
}

fn is_remote(task: &FileTask) -> bool {
    task.action.target() == Some(Target::Remote)
}
