//! Performs the planner's steps for any direction, and reports what the planner refused.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use cli_plan::one_way::{
    Action, Difference, Inspection, Listed, PathOutcome, PathState, Review, Step, SyncState,
    Uncopyable, Veto, plan,
};
use cli_transfer::report::Report;
use protocol_base::{Fault, Kind};

use super::SyncOptions;
use super::lineage::Lineage;
use crate::local::short_hash;
use crate::remote::unreadable;

/// The most files, and bytes, that are compared together. Handing each small file to a thread would
/// cost more than reading it.
const BATCH_FILES_MAX: usize = 64;
const BATCH_BYTES_MAX: u64 = 256 << 10;

/// The I/O of one direction. Its methods report their successes, and change nothing in a dry run.
pub(crate) trait Transport {
    /// Compares files that both sides have. Returns one result for each path.
    async fn compare(&self, paths: &[&str]) -> Vec<Result<Difference, Fault>>;

    async fn copy(&self, path: &PathState<'_>) -> Result<PathOutcome, Fault>;

    async fn relabel(&self, path: &PathState<'_>) -> Result<(), Fault>;

    async fn delete(&self, path: &str) -> Result<(), Fault>;

    /// Reports a source file that cannot be copied.
    fn report_uncopyable(&self, path: &str, why: Uncopyable);

    /// Reports the source directories that look unmounted, and returns the extraneous paths in them.
    async fn missing<'a>(&self, _state: &SyncState<'a>) -> Result<BTreeSet<&'a str>, Fault> {
        Ok(BTreeSet::new())
    }

    /// Announces that the run is about to replace or delete a large part of the destination.
    fn begin_mass_change(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Whether a partial pass syncs the paths below those in its scope too.
    fn includes_descendants(&self) -> bool {
        true
    }
}

/// One run of a sync.
pub(crate) struct Execution<'a, T> {
    pub(crate) transport: &'a T,
    pub(crate) options: SyncOptions<'a>,
    pub(crate) lineage: &'a Lineage<'a>,
}

impl<T: Transport> Execution<'_, T> {
    /// Fails only if a side cannot be examined. The failures of single files go to the report.
    pub(crate) async fn run(&self, state: &mut SyncState<'_>) -> Result<(), Fault> {
        let SyncOptions { report, delete, trust_source, .. } = self.options;
        // If a shared folder began to move during the listing, its files look deleted.
        if let Some(source) = self.lineage.remote_source() {
            source.folder.check_share(source.endpoints).await?;
            source.folder.check_complete().unwrap_or_else(|fault| report.fail(fault));
        }
        state.delete = delete;
        state.trust_source = trust_source;
        if self.options.scope().is_none() {
            // Record this first, because the process may be killed at any time.
            self.lineage.record_completeness(is_complete(state));
        }
        let mut refusals = Vec::new();
        while !report.is_stopped() {
            match plan(state) {
                Step::Compare(indexes) => Box::pin(self.compare(state, indexes)).await,
                Step::Inspect(indexes) => Box::pin(self.inspect(state, &indexes)).await?,
                Step::Review => state.review = Some(Box::pin(self.review(state)).await?),
                Step::Act(actions) => refusals.extend(Box::pin(self.act(state, actions)).await),
                Step::Finish(actions) => {
                    refusals.extend(Box::pin(self.act(state, actions)).await);
                    break;
                }
            }
        }
        self.lineage.record_completeness(is_complete(state));
        self.report_refusals(state, &refusals);
        if let Some(index) = self.options.index().filter(|_| self.options.scope().is_none()) {
            let listed = state.paths.iter().map(|it| short_hash(it.path)).collect();
            index.retain(&listed).unwrap_or_else(|warning| report.warn(&warning));
        }
        Ok(())
    }

    async fn compare(&self, state: &mut SyncState<'_>, indexes: Vec<usize>) {
        let SyncOptions { report, jobs, .. } = self.options;
        let mut batches: Vec<Vec<usize>> = Vec::new();
        let mut bytes = 0_u64;
        for index in indexes {
            let size = state.paths[index].source.file().map_or(0, |file| file.size);
            bytes = bytes.saturating_add(size);
            match batches.last_mut() {
                Some(batch) if batch.len() < BATCH_FILES_MAX && bytes <= BATCH_BYTES_MAX => {
                    batch.push(index);
                }
                Some(_) | None => {
                    batches.push(vec![index]);
                    bytes = size;
                }
            }
        }
        let paths = RefCell::new(&mut state.paths);
        let compare = async |batch: Vec<usize>| {
            let names: Vec<&str> = batch.iter().map(|index| paths.borrow()[*index].path).collect();
            for (index, result) in batch.into_iter().zip(self.transport.compare(&names).await) {
                let path = &mut paths.borrow_mut()[index];
                match result {
                    Ok(difference) => path.difference = Some(difference),
                    Err(fault) => path.outcome = Some(failed(report, fault)),
                }
            }
            Ok(())
        };
        report.for_each(batches, jobs.slots, compare).await;
    }

    async fn inspect(&self, state: &mut SyncState<'_>, indexes: &[usize]) -> Result<(), Fault> {
        self.lineage.check_destination(state).await?;
        let mut lost = BTreeMap::new();
        // The check lists the folder, which the recipient of a single file may not do. No other
        // local file is overwritten then, and a failed download leaves the old copy.
        if let Some(source) = self
            .lineage
            .remote_source()
            .filter(|it| !it.folder.is_shared_file() && !it.folder.is_foreign())
        {
            let pass = self.options.pass.filter(|it| it.scope.is_some() && state.destroys_early());
            let in_other_passes = pass.map(|pass| pass.queue.backlog().oldest_paths());
            let mut keys: Vec<&str> =
                indexes.iter().map(|index| state.paths[*index].path).collect();
            keys.extend(in_other_passes.iter().flatten().map(String::as_str));
            keys.sort_unstable();
            keys.dedup();
            lost = unreadable::among(source, &keys, self.options.jobs.slots).await?.sizes;
        }
        let doubt = self.lineage.inspect(state).await?;
        state.inspection = Some(Inspection { lost, doubt });
        if (doubt.is_none() || state.trust_source) && state.is_mass_change() {
            self.transport.begin_mass_change()?;
        }
        Ok(())
    }

    async fn review<'a>(&self, state: &SyncState<'a>) -> Result<Review<'a>, Fault> {
        let missing = self.transport.missing(state).await?;
        let SyncOptions { report, max_delete, .. } = self.options;
        let deletions_max = max_delete.map(|max| max.saturating_sub(report.deleted_elsewhere()));
        let mut review = Review { missing, deletions_max, ..Review::default() };
        let Some(pass) = self.options.pass else { return Ok(review) };
        if state.delete && state.extraneous().next().is_some() {
            review.is_side_replaced = pass.is_side_replaced().await?;
        }
        // Concurrent passes share the budget, so nothing may be awaited until `act` has charged it.
        review.deletions_max = pass.deletions_max();
        if state.has_finished_transfers() {
            review.premature.extend(pass.settle(state, self.transport.includes_descendants()));
        }
        Ok(review)
    }

    /// Performs the actions, and returns the refused ones.
    async fn act(
        &self,
        state: &mut SyncState<'_>,
        actions: Vec<(usize, Action)>,
    ) -> Vec<(usize, Veto)> {
        let SyncOptions { report, jobs, pass, .. } = self.options;
        state.review = None;
        let mut refusals = Vec::new();
        let mut work = Vec::new();
        for (index, action) in actions {
            let path = &mut state.paths[index];
            match action {
                Action::Unchanged => {
                    report.unchanged();
                    path.outcome = Some(PathOutcome::Done);
                }
                Action::Keep(veto) => {
                    path.outcome = Some(self.keep(path, veto));
                    refusals.push((index, veto));
                }
                Action::Copy | Action::Relabel | Action::Delete => work.push((index, action)),
            }
        }
        if let Some(pass) = pass {
            pass.charge(work.iter().filter(|(_, action)| *action == Action::Delete).count());
        }
        let paths = RefCell::new(&mut state.paths);
        let perform = async |(index, action): (usize, Action)| {
            let path = paths.borrow()[index];
            let result = if action == Action::Copy {
                Box::pin(self.transport.copy(&path)).await
            } else if action == Action::Relabel {
                Box::pin(self.transport.relabel(&path)).await.map(|()| PathOutcome::Done)
            } else {
                Box::pin(self.transport.delete(path.path)).await.map(|()| PathOutcome::Done)
            };
            let outcome = result.unwrap_or_else(|fault| failed(report, fault));
            paths.borrow_mut()[index].outcome = Some(outcome);
            Ok(())
        };
        let bytes = |&(index, action): &(usize, Action)| {
            let PathState { source, destination, .. } = paths.borrow()[index];
            // A copy may also read the file that it replaces.
            let replaced = destination.file().map_or(0, |file| file.size);
            source.file().filter(|_| action == Action::Copy).map(|file| file.size.max(replaced))
        };
        report.for_each_file(work, jobs, bytes, perform).await;
        refusals
    }

    /// Reports a refusal that concerns only this path.
    fn keep(&self, path: &PathState<'_>, veto: Veto) -> PathOutcome {
        let report = self.options.report;
        let keep = |reason: &str| report.skip(&format_args!("deleting {}", path.path), reason);
        let refuse = |kind, reason: &str| {
            let detail =
                format!("cannot write {}{}: {reason}", self.lineage.destination, path.path);
            report.fail(Fault::new(kind, detail));
        };
        match veto {
            Veto::Unfinished | Veto::Premature => return PathOutcome::Postponed,
            Veto::Uncopyable(why) if path.is_extraneous() => {
                keep(&format!("{}, so no sync can have copied it to the source", why.describe()));
            }
            Veto::Uncopyable(why) => self.transport.report_uncopyable(path.path, why),
            Veto::Unstored => keep(
                "it may be the old name of a file that was not transferred; fix or exclude that file",
            ),
            Veto::Unsafe(broken) => refuse(Kind::Internal, &broken.to_string()),
            Veto::Exists => refuse(Kind::Conflict, "it exists; use --force to replace it"),
            Veto::LastCopy => refuse(
                Kind::Corrupt,
                "it may be the last copy of an object that the source cannot read; `shoal fsck` lists those",
            ),
            Veto::Doubt(_) | Veto::MissingDirectory | Veto::SideReplaced | Veto::Limit => {}
        }
        PathOutcome::Failed
    }

    /// Reports each refusal that concerns the whole run as one failure.
    fn report_refusals(&self, state: &SyncState<'_>, refusals: &[(usize, Veto)]) {
        let SyncOptions { report, pass, max_delete, .. } = self.options;
        let doubt = state.inspection.as_ref().and_then(|it| it.doubt).map(Veto::Doubt);
        for veto in [Veto::SideReplaced, Veto::Limit].into_iter().chain(doubt) {
            let kept = refusals.iter().filter(|(_, other)| *other == veto);
            let count = kept.clone().count();
            if count == 0 {
                continue;
            }
            let deletions = kept.filter(|(index, _)| state.paths[*index].is_extraneous()).count();
            let distrust = |reason: String| {
                format!("{reason}; files kept: {count}; {}", self.options.remedy())
            };
            let reason = match (veto, pass) {
                (Veto::Doubt(doubt), _) => distrust(self.lineage.describe(doubt)),
                (Veto::SideReplaced, Some(pass)) => distrust(pass.describe_replacement()),
                (_, Some(pass)) => pass.describe_limit(count),
                (_, None) => format!(
                    "the number of deletions, {}, exceeds --max-delete {}; list them with --dry-run and a higher limit",
                    count + report.deleted_elsewhere(),
                    max_delete.unwrap_or_default()
                ),
            };
            let spared = if deletions == count { "deleted" } else { "deleted or overwritten" };
            let place = self.lineage.required_identity.map(|_| self.lineage.destination);
            let place = place.map(|place| format!(" in {place}")).unwrap_or_default();
            report
                .fail(Fault::new(Kind::Conflict, format!("nothing was {spared}{place}: {reason}")));
            // A full pass sees all held deletions at once, so they cannot slip through in batches.
            self.options.request_rescan();
        }
    }
}

fn failed(report: &Report, fault: Fault) -> PathOutcome {
    report.fail(fault);
    PathOutcome::Failed
}

/// Whether the destination has a file for each one of the source.
fn is_complete(state: &SyncState<'_>) -> bool {
    let is_missing =
        |path: &PathState<'_>| path.destination == Listed::Absent && path.is_unstored();
    !state.has_unlisted_files && !state.paths.iter().any(is_missing)
}
