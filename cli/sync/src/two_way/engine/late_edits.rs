//! Asks the cluster where files and folders went, and whether late edits would gain readers.

use std::collections::BTreeSet;

use cli_base::target::parents;
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use cli_plan::two_way::{View, subtree};
use cli_transfer::scope::Scope;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::{Fault, Kind};

use super::Engine;
use crate::two_way::sides::{LocalSide, RemoteSide};

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn find_late_edits(
        &self,
        view: &mut View,
        is_listed: impl Fn(&str) -> bool,
    ) -> Result<(), Fault> {
        let mut origins = view.origins(&self.ledger.borrow(), is_listed);
        origins.retain(|path, _| !self.agenda.borrow().in_flight.contains(path));
        let former = &view.former_paths(origins.keys());
        let lookups = stream::iter(&origins).map(|(path, origin)| async move {
            (path, self.judge(origin, path, former.get(path)).await)
        });
        let mut lookups = lookups.buffered(self.settings.jobs.slots);
        while let Some((path, result)) = lookups.next().await {
            match result {
                Ok(edit) => {
                    if edit.current_path.as_ref() != Some(path) || edit.origin.path != *path {
                        view.late_edits.insert(path.clone(), edit);
                    }
                }
                // If the round went on, it would download the file under its new name.
                Err(fault) if !matches!(fault.kind, Kind::Denied | Kind::Invalid) => {
                    return Err(fault);
                }
                Err(fault) => {
                    view.postpone_edit(path, origins[path].clone());
                    self.agenda.borrow_mut().failures.insert(path.clone(), fault);
                }
            }
        }
        let waiting = view
            .late_edits
            .iter()
            .filter(|(path, edit)| edit.gains_readers && !former.contains_key(*path));
        self.agenda.borrow_mut().refused_edits =
            waiting.map(|(path, edit)| (path.clone(), edit.clone())).collect();
        Ok(())
    }

    pub(super) async fn find_renamed_folders(&self, view: &mut View) -> Result<(), Fault> {
        let mut folders = view.departed_folders(&self.ledger.borrow());
        // A file that keeps failing would make the move wait, and with it the rest of its folder.
        folders.retain(|it| subtree(&self.agenda.borrow().failures, &it.path).next().is_none());
        let lookups = stream::iter(folders).map(|folder| async move {
            for (member, version) in &folder.members {
                if let Some(to) =
                    self.remote.recorded_rename(&folder.path, member, *version).await?
                {
                    return Ok(Some((folder.path, to)));
                }
            }
            Ok::<_, Fault>(None)
        });
        let found: Vec<_> = lookups.buffered(self.settings.jobs.slots).try_collect().await?;
        view.renamed_folders = found.into_iter().flatten().collect();
        Ok(())
    }

    /// Adds each folder whose synced files have all left their names, because it moves only as a whole.
    pub(super) fn include_departed_folders(&self, scope: &mut Scope) {
        let (ledger, remote) = (self.ledger.borrow(), self.remote.listing());
        let above = BTreeSet::from_iter(scope.paths.iter().flat_map(|path| parents(path)));
        let departed = above.into_iter().filter(|folder| {
            let mut synced = ledger.synced_in(folder).peekable();
            synced.peek().is_some()
                && synced
                    .all(|(path, base)| !remote.get(path).is_some_and(|it| base.is_current(it)))
        });
        scope.paths.extend(Vec::from_iter(departed.map(str::to_owned)));
    }

    async fn judge(
        &self,
        origin: &Origin,
        path: &str,
        former_path: Option<&String>,
    ) -> Result<LateEdit, Fault> {
        let refused = self.agenda.borrow().refused_edits.get(path).cloned();
        if let Some(edit) = refused.filter(|edit| edit.origin == *origin) {
            return Ok(edit);
        }
        let mut edit = self.remote.judge_edit(origin, path).await?;
        // Without a version the cluster finds the file by its content, which is no reason to move it.
        if origin.version == 0 {
            edit.current_path.take_if(|current| current != path);
        }
        // The shares of a renamed folder reach its new name only after its files.
        if let Some(former_path) = former_path {
            let before = self.remote.judge_edit(origin, former_path).await?;
            edit.gains_readers |= before.gains_readers;
        }
        Ok(edit)
    }
}
