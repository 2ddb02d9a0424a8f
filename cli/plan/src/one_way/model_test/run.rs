//! Performs the planner's steps on the model, with failed transfers and kills.

use std::collections::BTreeSet;

use super::oracle::{Violation, require};
use super::world::{Files, PATHS, World, rival};
use crate::backlog::Backlog;
use crate::one_way::{
    Action, Condition, Difference, Inspection, Listed, PathOutcome, PathState, Review, Step,
    SyncState, Veto, plan,
};

fn listed<'a>(files: &'a Files, path: &str, is_remote: bool) -> Listed<'a> {
    match files.get(path) {
        None => Listed::Absent,
        Some(file) if is_remote => {
            Listed::object(file.size, &file.cid, Condition::of_object(file.has_customer_key, false))
        }
        Some(file) if file.is_open => Listed::local(file.size, Condition::Unfinished),
        Some(file) => Listed::local(file.size, Condition::Readable),
    }
}

impl World {
    /// Runs `sync --delete`, or one pass of a watch.
    pub(super) fn run(&mut self, scope: Option<&BTreeSet<String>>) -> Result<(), Violation> {
        let source = self.source.files.clone();
        let destination = self.destination.files.clone();
        let covers = |path: &str| scope.is_none_or(|scope| scope.contains(path));
        let names: Vec<&'static str> = PATHS.into_iter().filter(|path| covers(path)).collect();
        let mut state = SyncState::new(Vec::new());
        state.delete = true;
        state.trust_source = self.trust_source;
        for name in &names {
            let from = listed(&source, name, self.source.is_remote);
            let mut path =
                PathState::new(name, from, listed(&destination, name, self.destination.is_remote));
            if !self.destination.is_remote {
                path.is_obstacle =
                    path.is_extraneous() && source.contains_key(rival(name)) && covers(rival(name));
            } else if destination
                .get(name)
                .is_some_and(|it| self.destination.unreadable.contains(&it.cid))
            {
                let file = &destination[name];
                path.destination = Listed::object(
                    file.size,
                    &file.cid,
                    Condition::of_object(file.has_customer_key, true),
                );
            }
            state.paths.push(path);
        }
        let started = self.backlog.tick();
        let mut is_finished = false;
        while !is_finished {
            let step = plan(&state);
            is_finished = matches!(step, Step::Finish(_));
            match step {
                Step::Compare(indexes) => {
                    indexes.iter().for_each(|at| self.compare(&mut state.paths[*at]))
                }
                Step::Inspect(indexes) => self.inspect(&mut state, &indexes, scope.is_some()),
                Step::Review => {
                    let mut review = Review::default();
                    if self.is_watch && state.has_finished_transfers() {
                        let covers = scope.map(|_| &covers as &dyn Fn(&str) -> bool);
                        let (waiting, released) = self.backlog.settle(&state, covers, started);
                        review.premature.extend(waiting);
                        self.pending.extend(released.paths);
                    }
                    state.review = Some(review);
                }
                Step::Act(mut actions) | Step::Finish(mut actions) => {
                    state.review = None;
                    self.random.shuffle(&mut actions);
                    for (index, action) in actions {
                        if self.fails(60) {
                            self.restart();
                            return Ok(());
                        }
                        let path = &mut state.paths[index];
                        path.outcome = Some(self.perform(names[index], path, action)?);
                    }
                }
            }
        }
        let any = |outcome| state.paths.iter().any(|path| path.outcome == Some(outcome));
        match (scope, any(PathOutcome::Failed)) {
            (Some(scope), true) => self.pending.extend(scope.iter().cloned()),
            (None, true) => self.needs_rescan = true,
            (None, false) if !any(PathOutcome::Postponed) => self.check_equal()?,
            (_, false) => {}
        }
        Ok(())
    }

    /// Kills the process, which forgets everything that it held in memory.
    fn restart(&mut self) {
        self.backlog = Backlog::default();
        self.pending.clear();
        self.is_starting = true;
    }

    fn compare(&mut self, path: &mut PathState<'_>) {
        let from = self.source.files[path.path];
        let to = self.destination.files[path.path];
        let is_unreadable = [&self.source, &self.destination]
            .iter()
            .any(|side| !side.is_remote && side.unreadable.contains(&from.cid));
        if self.fails(30) {
            path.outcome = Some(PathOutcome::Failed);
        } else if from.cid != to.cid || is_unreadable {
            path.difference = Some(Difference::Content);
        } else if from.labels != to.labels {
            path.difference = Some(Difference::Labels);
        } else {
            path.difference = Some(Difference::None);
        }
    }

    fn inspect(&mut self, state: &mut SyncState<'_>, indexes: &[usize], is_partial: bool) {
        let mut keys: Vec<String> =
            indexes.iter().map(|at| state.paths[*at].path.to_owned()).collect();
        if is_partial && state.destroys_early() {
            keys.extend(self.backlog.oldest_paths());
        }
        let files = keys.iter().filter_map(|key| self.source.files.get(key.as_str()));
        let lost =
            files.filter(|it| self.source.is_remote && self.source.unreadable.contains(&it.cid));
        let lost = lost.map(|file| (file.cid, file.size)).collect();
        state.inspection = Some(Inspection { doubt: self.doubt, lost });
        if std::mem::take(&mut self.trust_source) {
            self.doubt = None;
        }
    }

    fn perform(
        &mut self,
        name: &'static str,
        path: &PathState<'_>,
        action: Action,
    ) -> Result<PathOutcome, Violation> {
        match action {
            Action::Unchanged => {}
            Action::Keep(Veto::Unfinished | Veto::Premature) => return Ok(PathOutcome::Postponed),
            Action::Keep(Veto::Uncopyable(_)) if path.is_extraneous() => {}
            Action::Keep(_) => return Ok(PathOutcome::Failed),
            _ if self.fails(8) => return Ok(PathOutcome::Failed),
            Action::Relabel => {
                self.destination.files.get_mut(name).unwrap().labels =
                    self.source.files[name].labels;
            }
            Action::Delete => {
                let old = self.destination.files.remove(name).unwrap();
                self.check_destroyed(&old)?;
                // A file system cannot hold the new name until an obstacle is gone.
                if !path.is_obstacle {
                    self.check_deleted(&old)?;
                }
            }
            Action::Copy => return self.copy(name),
        }
        Ok(PathOutcome::Done)
    }

    fn copy(&mut self, name: &'static str) -> Result<PathOutcome, Violation> {
        let file = self.source.files[name];
        require(!file.is_open, Violation::StoredUnfinished)?;
        let used: u64 = self.destination.files.values().map(|file| file.size).sum();
        let is_obstructed =
            !self.destination.is_remote && self.destination.files.contains_key(rival(name));
        self.needs_rescan |= is_obstructed;
        if is_obstructed
            || self.source.unreadable.contains(&file.cid)
            || self.quota.is_some_and(|quota| used + file.size > quota)
        {
            return Ok(PathOutcome::Failed);
        }
        self.destination.unreadable.remove(&file.cid);
        self.stored_renames.insert(file.id, file.renames);
        if let Some(old) = self.destination.files.insert(name, file) {
            self.check_destroyed(&old)?;
        }
        // The response to a committed write can be lost.
        Ok(if self.fails(20) { PathOutcome::Failed } else { PathOutcome::Done })
    }
}
