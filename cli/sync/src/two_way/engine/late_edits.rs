//! Asks the cluster where the files of late edits went, and whether the edits would gain readers.

use cli_plan::two_way::View;
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use futures::stream::{self, StreamExt};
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
                Ok(None) => {}
                Ok(Some(edit)) => {
                    view.judges_late_edits = true;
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
        if !view.judges_late_edits
            && let Some(origin) = view.new_file_in_vanished_folder()
        {
            let answer =
                self.unless_outage(self.remote.judge_edit(&origin, &origin.path).await).await?;
            view.judges_late_edits = matches!(answer, Ok(Some(_)));
        }
        Ok(())
    }

    async fn judge(
        &self,
        origin: &Origin,
        path: &str,
        former_path: Option<&String>,
    ) -> Result<Option<LateEdit>, Fault> {
        let refused = self.agenda.borrow().refused_edits.get(path).cloned();
        if let Some(edit) = refused.filter(|edit| edit.origin == *origin) {
            return Ok(Some(edit));
        }
        let mut answer = self.remote.judge_edit(origin, path).await?;
        // The shares of a renamed folder reach its new name only after its files.
        if let Some((edit, former_path)) = answer.as_mut().zip(former_path) {
            let before = self.remote.judge_edit(origin, former_path).await?;
            edit.gains_readers |= before.is_none_or(|it| it.gains_readers);
        }
        // A peer that is too old to judge must not release an edit that another one has seen.
        let was_judged = self.ledger.borrow().origins.contains_key(path);
        let held = || LateEdit { origin: origin.clone(), current_path: None, gains_readers: true };
        Ok(answer.or(was_judged.then(held)))
    }
}
