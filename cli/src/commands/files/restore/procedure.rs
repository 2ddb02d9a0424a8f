//! Decides which changes of a restore are made, and in which order.
//!
//! The cluster rehearses every change first, and a dry run ends there. A real run then makes exactly
//! the changes that the rehearsal accepted, unless something fails in the meantime.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt};
use protocol_api::{
    RestoreCheck, RestoreForecast, RestoreStep, StepForecast, TrashRequest, UndoStep,
};
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::trash::TrashRefusal;
use serde::Serialize;

/// Concurrent requests. Each waits for a metadata commit.
const REQUESTS_IN_FLIGHT: usize = 16;

/// The bucket that a restore works on, and the user who follows it.
pub(super) trait RestoreSite {
    /// The most changes in one check.
    const CHECKED_TOGETHER: usize;

    async fn check(&self, request: &RestoreCheck) -> Result<RestoreForecast, Fault>;

    async fn apply(&self, change: &Change) -> Result<(), Fault>;

    fn report_done(&self, change: &Change);

    /// Reports a change that the rehearsal refused.
    fn report_refused(&self, change: &Change, reason: Fault);

    /// Reports an error from [`Self::apply`].
    fn report_failed(&self, fault: Fault);
}

/// A request that changes one object.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) key: String,
    pub(super) is_deletion: bool,
    pub(super) request: TrashRequest,
}

/// All changes of a restore. Each list is sorted by key.
#[derive(Clone, Debug, Default)]
pub(super) struct Changes {
    restores: Vec<Change>,
    deletions: Vec<Change>,
    not_retained: Vec<String>,
}

impl Changes {
    /// A step without a time of its own returns to `at`.
    pub(super) fn to_time(steps: Vec<UndoStep>, at: &str) -> Self {
        let mut changes = Self::default();
        for UndoStep { step, at: own, index, .. } in steps {
            let (RestoreStep { key, action, current }, at) =
                (step, own.unwrap_or_else(|| at.into()));
            let request = TrashRequest::Revert { key: key.clone(), at, index, current };
            match action.as_str() {
                "lost" => changes.not_retained.push(key),
                "delete" => changes.deletions.push(Change { key, is_deletion: true, request }),
                _ => changes.restores.push(Change { key, is_deletion: false, request }),
            }
        }
        changes
    }

    /// Takes the version to bring back for each key.
    pub(super) fn from_trash(versions: BTreeMap<String, String>) -> Self {
        let restores = versions.into_iter().map(|(key, version)| Change {
            key: key.clone(),
            is_deletion: false,
            request: TrashRequest::Restore { key, version },
        });
        Self { restores: restores.collect(), ..Self::default() }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RestoreMode {
    pub(super) dry_run: bool,
    /// Whether newer objects are deleted although earlier content is gone for good.
    pub(super) force: bool,
}

/// The keys of a restore, by what happened to them.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct RestoreResult {
    pub(super) restored: Vec<String>,
    pub(super) deleted: Vec<String>,
    /// Newer objects that were not deleted, because something was not restored.
    pub(super) kept: Vec<String>,
    pub(super) not_retained: Vec<String>,
    pub(super) failed: Vec<String>,
    /// Sentences about the shares and links that the restore changes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) notices: BTreeSet<String>,
}

/// Runs a restore.
///
/// # Errors
/// Fails before the first change if the rehearsal cannot run, or loses a version of the plan.
pub(super) async fn restore<S: RestoreSite>(
    site: &S,
    Changes { restores, deletions, not_retained }: Changes,
    mode: RestoreMode,
) -> Result<RestoreResult, Fault> {
    let restores = rehearse(site, restores).await?;
    let deletions = rehearse(site, deletions).await?;
    let accepts_loss = mode.force || Bugs::injected().has(Bug::DeleteDespiteLoss);
    let removable = deletions.iter().filter(|(_, forecast)| forecast.refusal.is_none());
    let removable: BTreeSet<&str> = removable.map(|(change, _)| change.key.as_str()).collect();
    let are_all_removable = removable.len() == deletions.len();
    let allows_deletions = |forecast: &StepForecast| match (&forecast.refusal, &forecast.obstacle) {
        (Some(refusal), _) => accepts_loss && refusal.kind == Kind::Corrupt.name(),
        (None, Some(obstacle)) => are_all_removable && covers(&removable, obstacle),
        (None, None) => true,
    };
    // A newer name may hold the only copy of what could not be restored.
    let may_delete = (not_retained.is_empty() || accepts_loss)
        && restores.iter().all(|(_, forecast)| allows_deletions(forecast));

    let result = RestoreResult { not_retained, ..RestoreResult::default() };
    let mut run = RestoreRun { site, mode, result };
    // These clash with a newer object until it is deleted, so they come just before the deletions.
    let (obstructed, free) = restores.into_iter().partition(|(_, it)| it.obstacle.is_some());
    let may_delete = run.apply(free, false).await && may_delete;
    if run.apply(obstructed, may_delete).await && may_delete {
        run.apply(deletions, false).await;
    } else {
        run.result.kept = deletions.into_iter().map(|(change, _)| change.key).collect();
    }
    Ok(run.result)
}

/// Returns whether `keys` hold the file `name`, or something in the folder `name`.
fn covers(keys: &BTreeSet<&str>, name: &str) -> bool {
    let next = keys.range(name..).next();
    next.is_some_and(|key| *key == name || (name.ends_with('/') && key.starts_with(name)))
}

async fn rehearse<S: RestoreSite>(
    site: &S,
    changes: Vec<Change>,
) -> Result<Vec<(Change, StepForecast)>, Fault> {
    let mut checked: Vec<(Change, StepForecast)> = Vec::new();
    let mut request = RestoreCheck::default();
    for part in changes.chunks(S::CHECKED_TOGETHER) {
        // A restored file can clash with the keys below its name, which sort after it.
        let parents =
            part.iter().flat_map(|it| it.key.match_indices('/').map(|(end, _)| &it.key[..end]));
        let position = |key| checked.binary_search_by(|(it, _)| it.key.as_str().cmp(key)).ok();
        let earlier =
            BTreeSet::from_iter(parents.filter_map(position)).into_iter().map(|at| &checked[at]);
        let accepted =
            earlier.filter(|(_, it)| it.refusal.is_none()).take(RestoreCheck::CHANGES_MAX);
        request.earlier = accepted.map(|(change, _)| change.request.clone()).collect();
        request.changes = part.iter().map(|change| change.request.clone()).collect();
        let forecast = site.check(&request).await?;
        if forecast.steps.len() != part.len() {
            return Err(Fault::new(Kind::Internal, "the peer did not check every change"));
        }
        request.added_bytes = forecast.added_bytes;
        request.added_objects = forecast.added_objects;
        checked.extend(part.iter().cloned().zip(forecast.steps));
    }
    let not_retained = TrashRefusal::NotRetained.to_string();
    for (change, forecast) in &checked {
        if forecast.refusal.as_ref().is_some_and(|refusal| refusal.detail.contains(&not_retained)) {
            let detail = format!(
                "nothing was changed, because the earlier version of {} would be gone before its \
                 turn; run the command again, and if this repeats, raise the bucket's \
                 --keep-versions",
                change.key
            );
            return Err(Fault::new(Kind::Conflict, detail));
        }
    }
    Ok(checked)
}

struct RestoreRun<'a, S> {
    site: &'a S,
    mode: RestoreMode,
    result: RestoreResult,
}

impl<S: RestoreSite> RestoreRun<'_, S> {
    /// Makes the changes that the rehearsal accepted, and returns whether all of those succeeded.
    async fn apply(&mut self, changes: Vec<(Change, StepForecast)>, may_clash: bool) -> bool {
        let Self { site, mode, result } = self;
        let mut accepted = Vec::new();
        for (change, StepForecast { refusal, obstacle, notices, .. }) in changes {
            let clash = obstacle.filter(|_| !may_clash).map(TrashRefusal::Obstructed);
            let clash = clash.map(|clash| Fault::new(Kind::Conflict, clash.to_string()));
            match refusal.map(Fault::from).or(clash) {
                Some(reason) => {
                    site.report_refused(&change, reason);
                    result.failed.push(change.key);
                }
                None => {
                    result.notices.extend(notices);
                    accepted.push(change);
                }
            }
        }
        let refused = result.failed.len();
        let send = async |change| if mode.dry_run { Ok(()) } else { site.apply(change).await };
        let responses = stream::iter(&accepted).map(&send);
        let mut responses = responses.buffered(REQUESTS_IN_FLIGHT);
        let mut pending = accepted.iter();
        while let Some((response, change)) = responses.next().await.zip(pending.next()) {
            let Err(fault) = response else {
                site.report_done(change);
                let done =
                    if change.is_deletion { &mut result.deleted } else { &mut result.restored };
                done.push(change.key.clone());
                continue;
            };
            let is_unavailable = fault.kind == Kind::Unavailable;
            site.report_failed(fault);
            result.failed.push(change.key.clone());
            if is_unavailable {
                break;
            }
        }
        result.failed.extend(pending.map(|change| change.key.clone()));
        result.failed.len() == refused
    }
}
