//! Adapts a round to a remote folder that the user may only read.

use super::{FileAction, FileTask, FolderAction, RoundPlan, Target, View};

impl View {
    /// Makes the plan download what was deleted locally. A deletion that stayed pending would remove
    /// the owner's file as soon as the user got write access.
    pub fn forget_local_deletions(&mut self) {
        for file in self.files.values_mut().filter(|it| it.local.is_none() && it.remote.is_some()) {
            file.base = None;
        }
        for folder in self.folders.values_mut().filter(|it| !it.is_local && it.is_remote) {
            folder.has_base = false;
        }
    }
}

impl RoundPlan {
    /// Removes the actions that change the remote folder, and returns their paths.
    pub fn withhold_remote_changes(&mut self) -> Vec<String> {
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
    match task.action {
        FileAction::Record => false,
        FileAction::Copy(target)
        | FileAction::Relabel(target)
        | FileAction::Delete(target)
        | FileAction::SetAside(target)
        | FileAction::Move { target, .. } => target == Target::Remote,
    }
}
