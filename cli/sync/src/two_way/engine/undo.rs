//! Returns the bucket to its state before a burst.
//!
//! The ledger knows what this computer's own burst has replaced. For any other, only the cluster's
//! history does: colleagues may have edited or added files that this computer has never seen.

use std::collections::{BTreeMap, BTreeSet};

use cli_plan::two_way::burst::shorter_names;
use cli_plan::two_way::ledger::Record;
use cli_plan::two_way::{Reason, Target};
use cli_transfer::is_transient;
use futures::stream::{self, StreamExt};
use protocol_base::{Cid, Fault, Kind};

use super::consent::{HeldFiles, overrule, span_around};
use super::{Engine, Event};
use crate::two_way::sides::{LocalSide, Remedy, RemoteSide};

/// What one object returns to.
#[derive(Clone, Debug, Default)]
struct Step {
    /// `None` deletes it.
    content: Option<Cid>,
    /// The version of that content, or zero.
    version: u64,
    /// The name that the burst has given to the file.
    renamed: Option<String>,
    /// Why the content may be older than the last good version.
    caveat: Option<String>,
}

type Steps = BTreeMap<String, Step>;

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// Undoes a burst in the bucket. Returns the records that make the directory follow.
    pub(super) async fn undo(
        &self,
        reason: Reason,
        target: Target,
        folder: &str,
        held: &HeldFiles,
    ) -> Result<Vec<Record>, Fault> {
        let mut steps = self.steps_to_base(reason, target, folder, held);
        let mut records = Vec::new();
        if target == Target::Local {
            records = Box::pin(self.apply_history(reason, folder, held, &mut steps)).await?;
        } else {
            records.extend(held.iter().flat_map(|(path, it)| overrule(path, it, Target::Local)));
        }
        // A new name may hold the only copy of a file, so it goes only after the old one is back.
        for restores in [true, false] {
            let due =
                Vec::from_iter(steps.extract_if(.., |_, it| it.content.is_some() == restores));
            let results = stream::iter(due).map(|(path, step)| async move {
                let result =
                    Box::pin(self.revert(&path, step.content, step.renamed.as_deref())).await;
                (path, step, result)
            });
            let results = results.buffer_unordered(self.settings.jobs.slots);
            for (path, step, result) in results.collect::<Vec<_>>().await {
                match (result, held.get(&path).filter(|_| target == Target::Local)) {
                    (Ok(()), _) => records.push(Record::Approved(path.clone(), step.content)),
                    (Err(fault), _) if is_transient(&fault) => return Err(fault),
                    // The bucket cannot restore it, but this computer still has a copy.
                    (Err(_), Some(file)) => {
                        records.extend(overrule(&path, file, Target::Remote));
                        if file.base.map(|it| it.remote_cid) != step.content {
                            self.doubt(&path, "may be outdated: it is this computer's copy");
                        }
                    }
                    (Err(fault), None) => {
                        if let Some(name) = &step.renamed {
                            steps.remove(name);
                        }
                        self.agenda.borrow_mut().events.push(Event::NotRestored(fault));
                        continue;
                    }
                }
                if let Some(caveat) = step.caveat {
                    self.doubt(&path, &format!("may be outdated: {caveat}"));
                }
            }
        }
        let agenda = self.agenda.borrow();
        let folders = agenda
            .kept_folders
            .iter()
            .filter(|(path, side)| *side == target && format!("{path}/").starts_with(folder));
        records.extend(folders.map(|(path, _)| Record::Folder(path.clone(), false)));
        Ok(records)
    }

    fn doubt(&self, path: &str, problem: &str) {
        let fault = Fault::new(Kind::Conflict, format!("{path} {problem}"));
        self.agenda.borrow_mut().events.push(Event::NotRestored(fault));
    }

    /// Returns the steps to what this computer had synced before the burst.
    fn steps_to_base(
        &self,
        reason: Reason,
        target: Target,
        folder: &str,
        held: &HeldFiles,
    ) -> Steps {
        let (ledger, listing) = (self.ledger.borrow(), self.remote.listing());
        let mut burst = ledger.burst.clone();
        burst.retain(|path, file| file.belongs_to(reason) && path.starts_with(folder));
        // A watch that was stopped had no chance to forget its last edits.
        let written = |path: &String| listing.get(path).map(|object| object.written);
        let times = held.values().filter_map(|file| match target {
            Target::Local => file.remote.map(|object| object.written),
            Target::Remote => file.local.map(|local| local.modified),
        });
        let sent = burst.keys().filter_map(written).collect();
        let start = *span_around(times.min().unwrap_or(i64::MIN), &sent).start();
        burst.retain(|path, file| file.is_gone || written(path).is_none_or(|time| time >= start));
        // What someone has changed after the burst stays.
        let is_latest = |path: &str| {
            (target == Target::Local && held.contains_key(path))
                || listing.get(path).map(|it| it.cid) == ledger.base(path).map(|it| it.remote_cid)
        };
        let mut bases = BTreeMap::new();
        if target == Target::Local {
            bases.extend(held.iter().map(|(path, file)| (path.as_str(), file.base)));
        }
        if reason == Reason::Rewrites(target) {
            bases.extend(burst.values().filter_map(|file| Some((file.new_name()?, None))));
        }
        bases.extend(burst.iter().map(|(path, it)| (path.as_str(), Some(it.before))));
        let steps = bases.into_iter().filter(|(path, _)| is_latest(path)).map(|(path, base)| {
            let renamed = burst.get(path).and_then(|it| it.new_name()).filter(|it| is_latest(it));
            let step = Step {
                content: base.map(|it| it.remote_cid),
                version: base.map_or(0, |it| it.version),
                renamed: renamed.map(str::to_owned),
                caveat: None,
            };
            (path.to_owned(), step)
        });
        steps.collect()
    }

    /// Replaces the steps with those of the cluster's history, wherever that has the earlier version.
    /// Returns the approvals of the colleagues' changes that stay.
    async fn apply_history(
        &self,
        reason: Reason,
        folder: &str,
        held: &HeldFiles,
        steps: &mut Steps,
    ) -> Result<Vec<Record>, Fault> {
        let damaged = Vec::from_iter(held.keys().map(String::as_str));
        let (history, gap) = match self.remote.undo_plan(folder, &damaged).await {
            Ok(history) => (history, "the cluster has no record of its changes".to_owned()),
            Err(fault) if is_transient(&fault) => return Err(fault),
            Err(fault) => (BTreeMap::new(), fault.detail),
        };
        for step in steps.values_mut().filter(|it| it.content.is_some()) {
            step.caveat = Some(format!("it is this computer's copy, because {gap}"));
        }
        let listing = self.remote.listing();
        let mut records = Vec::new();
        let (mut created, mut left_renamed) = (Vec::new(), BTreeSet::new());
        for (path, (current, remedy)) in history {
            let own = steps.remove(&path);
            let is_listed = current == listing.get(&path).map(|it| it.version);
            // The undo of a mass deletion replaces nothing, and leaves other renames alone.
            let is_renamed = matches!(remedy, Remedy::Restore { moved_to: Some(_), .. });
            if reason.is_deletion() && own.is_none() && (current.is_some() || is_renamed) {
                created.extend(matches!(remedy, Remedy::Delete).then_some(path));
                if let Remedy::Restore { moved_to: Some(name), .. } = remedy {
                    left_renamed.insert(name);
                }
                continue;
            }
            match (remedy, own) {
                _ if !is_listed => self.doubt(&path, "stays, because it has just changed again"),
                (Remedy::Restore { cid, version, moved_to, caveat }, own) => {
                    let renamed = moved_to.or(own.and_then(|it| it.renamed));
                    steps.insert(path, Step { content: Some(cid), version, renamed, caveat });
                }
                (Remedy::Lost { version }, Some(own)) if own.content.is_some() => {
                    let caveat =
                        "it is this computer's copy, because the last good version is gone";
                    let caveat = (own.version != version).then(|| caveat.to_owned());
                    steps.insert(path, Step { caveat, ..own });
                }
                (Remedy::Lost { .. }, _) => {
                    self.doubt(&path, "cannot be restored, because its last good version is gone");
                }
                (Remedy::Delete, Some(_)) => _ = steps.insert(path, Step::default()),
                (Remedy::Delete, None) => created.extend(current.map(|_| path)),
                // The user wants it back, even if another user deleted or renamed it.
                (Remedy::Keep | Remedy::Doubt(_), Some(own)) if reason.is_deletion() => {
                    steps.insert(path, Step { caveat: None, ..own });
                }
                (Remedy::Keep, Some(_)) => {
                    let content = listing.get(&path).map(|it| it.cid);
                    records.push(Record::Approved(path, content));
                }
                (Remedy::Doubt(why), Some(_)) => {
                    self.doubt(&path, &format!("may be damaged: {why}"))
                }
                (Remedy::Keep | Remedy::Doubt(_), None) => {}
            }
        }
        created.retain(|path| !left_renamed.contains(path));
        // Files that were added beside a mass deletion are ordinary work, unless one is named after
        // another, like `a.locked`. Once `a` is back, only a question about renames could cover them.
        let is_original = |name: &str| {
            steps.contains_key(name) || (left_renamed.is_empty() && listing.contains_key(name))
        };
        if reason.is_deletion() && !created.iter().any(|it| shorter_names(it).any(is_original)) {
            return Ok(records);
        }
        let new_names: BTreeSet<String> =
            steps.values().filter_map(|it| it.renamed.clone()).collect();
        for path in created {
            let is_restored = |name: &&str| steps.get(*name).is_some_and(|it| it.content.is_some());
            let original =
                shorter_names(&path).find(is_restored).filter(|it| !listing.contains_key(*it));
            if let Some(step) = original.and_then(|name| steps.get_mut(name)) {
                step.renamed.get_or_insert_with(|| path.clone());
            } else if !new_names.contains(&path) {
                self.doubt(&path, "may be damaged: it was added during the burst");
                continue;
            }
            steps.insert(path, Step::default());
        }
        Ok(records)
    }

    /// Gives an object its earlier content, or deletes it.
    async fn revert(
        &self,
        path: &str,
        earlier: Option<Cid>,
        renamed: Option<&str>,
    ) -> Result<(), Fault> {
        let object = self.remote.listing().get(path).map(|object| **object);
        match (earlier, object) {
            _ if object.map(|object| object.cid) == earlier => Ok(()),
            _ if self.remote.is_read_only() => Err(Fault::new(
                Kind::Denied,
                format!("cannot restore {path}: the share is read-only"),
            )),
            (Some(cid), _) => self.remote.restore(path, cid, renamed).await,
            (None, Some(object)) => self.remote.delete(path, object.version).await,
            (None, None) => Ok(()),
        }
    }
}
