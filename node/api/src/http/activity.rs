//! `/api/v1/activity` and `/api/v1/undo-plan`: who changed a folder, and how to undo that.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::{self as api, UndoRequest, UndoStep};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::s3::{self, Versioning};
use protocol_metadata::metadata::trash::activity::{self, Activity, Change, Changes, Verdict};
use protocol_metadata::metadata::trash::{self, Point, RevertAction, Scope, TrashRefusal};
use protocol_metadata::metadata::{BucketName, ObjectKey, Refusal, Source, query};

use super::access::{self, Stop};
use super::documents::time_text;
use super::objects::version_of;
use super::{limit_of, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// The most changes that a request holds, in about 60 MB. Beyond that it forgets the older half.
const CHANGES_MAX: usize = 250_000;
/// The keys of one read of the metadata.
const PAGE_KEYS: usize = 250;

/// The changes of a folder that the caller may see.
struct History {
    files: Changes,
    /// The changes up to this log index are left out.
    forgotten: u64,
}

impl History {
    async fn read(
        api: &Api,
        caller: &Caller,
        bucket: &BucketName,
        prefix: &str,
    ) -> Result<Self, Failure> {
        if !prefix.is_empty() && !prefix.ends_with('/') {
            return Err(Failure::invalid("the prefix must be empty or end in a slash"));
        }
        let mut history = Self { files: Changes::new(), forgotten: 0 };
        let (mut next, mut freshness, mut count) = (Some(String::new()), GUARDED, 0);
        while let Some(start) = next {
            let scope = Scope { prefix: prefix.to_owned(), start, limit: PAGE_KEYS };
            let now = api.node.env().wall();
            let read = move |state: &dyn Source, rights: &Rights| page(state, rights, &scope, now);
            let page = access::in_bucket(api, caller, bucket, freshness, read).await?;
            for (key, mut changes) in page.rows {
                changes.retain(|it| it.index > history.forgotten);
                count += changes.len();
                history.files.extend((!changes.is_empty()).then(|| (key.into(), changes)));
            }
            if count > CHANGES_MAX {
                count = history.forget_older_half();
            }
            (next, freshness) = (page.next, Freshness::Local);
        }
        Ok(history)
    }

    /// Returns how many changes remain.
    fn forget_older_half(&mut self) -> usize {
        let mut indexes = Vec::from_iter(self.files.values().flatten().map(|it| it.index));
        let middle = indexes.len() / 2;
        self.forgotten = *indexes.select_nth_unstable(middle).1;
        self.files.retain(|_, changes| {
            changes.retain(|it| it.index > self.forgotten);
            !changes.is_empty()
        });
        self.files.values().map(Vec::len).sum()
    }

    /// Returns whether a row that starts with this change may have started earlier.
    fn may_continue_before(&self, start: &Change) -> bool {
        let mut own = self.files.values().flatten().filter(|it| it.user == start.user);
        self.forgotten > 0 && own.all(|it| it.index >= start.index)
    }
}

fn page(
    state: &dyn Source,
    rights: &Rights,
    scope: &Scope,
    now: WallTime,
) -> Result<trash::Page<Vec<Change>>, Stop> {
    access::check(rights, &Operation::listing(Action::ListBucketVersions, &scope.prefix, None))?;
    let bucket = rights.bucket();
    if s3::query::config(state, &bucket.name)?.versioning == Versioning::Unversioned {
        let refusal = Refusal::from(TrashRefusal::Unversioned(bucket.name.clone()));
        return Err(Stop::Refused(Fault::from(refusal).into()));
    }
    let mut page = activity::changes(state, bucket, scope, now)?;
    let shared = SharedHistory::new(state, rights);
    for (key, changes) in &mut page.rows {
        while let Some(oldest) = changes.first()
            && shared.check_time(key.as_str(), Point::before(oldest.at, oldest.index))?.is_err()
        {
            changes.remove(0);
        }
    }
    Ok(page)
}

/// Lists who changed how many files in a folder, and when.
///
/// Requires the right to list the versions under the prefix.
#[utoipa::path(get, path = "/api/v1/activity/{bucket}",
    params(("prefix" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::ActivityList)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::ActivityList>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let (prefix, limit) = (params.take("prefix")?.unwrap_or_default(), limit_of(&mut params)?);
    let history = History::read(&api, &caller, &bucket, &prefix).await?;
    let activity = Activity::new(&history.files);
    let all = activity.rows();
    let rows = all.iter().take(limit).map(|row| {
        let activity::Counts { files, added, changed, renamed, deleted } = activity.count(row);
        api::ActivityRow {
            id: row.first().index.to_string(),
            user: row.first().user.as_ref().map(ToString::to_string),
            started: time_text(row.first().at),
            ended: time_text(row.last().at),
            files,
            added,
            changed,
            renamed,
            deleted,
            example: row.example().to_owned(),
        }
    });
    let has_older = all.len() > limit || history.forgotten > 0;
    Ok(Json(api::ActivityList { rows: rows.collect(), has_older }))
}

/// Lists the changes that would undo a row of a folder's activity, or a burst of damage.
///
/// It changes nothing. Send each step to `POST /api/v1/trash/{bucket}`.
#[utoipa::path(post, path = "/api/v1/undo-plan/{bucket}", request_body = UndoRequest,
    responses((status = 200, body = api::UndoPlan)))]
pub(super) async fn plan(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Json(UndoRequest { prefix, id, held }): Json<UndoRequest>,
) -> Result<Json<api::UndoPlan>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    if id.is_some() != held.is_empty() || held.len() > UndoRequest::HELD_MAX {
        let limit = UndoRequest::HELD_MAX;
        return Err(Failure::invalid(format!("give either id, or up to {limit} keys in held")));
    }
    let id = id.as_deref().map(version_of).transpose()?;
    let undo_at = Point::before(api.node.env().wall(), 0).time;
    let history = History::read(&api, &caller, &bucket, &prefix).await?;
    let activity = Activity::new(&history.files);
    let undo = match id {
        Some(id) => activity.undo_row(id).ok_or_else(|| {
            Fault::new(Kind::NotFound, format!("the activity of this folder has no row {id}"))
        })?,
        None => activity.undo_burst(&held),
    };
    if undo.start.is_some_and(|start| history.may_continue_before(start)) {
        let detail = "the folder has too many changes to undo at once; undo them in each subfolder";
        return Err(Failure::invalid(detail));
    }
    let mut steps = Vec::new();
    for part in Vec::from_iter(&undo.verdicts).chunks(PAGE_KEYS) {
        let drafts = Vec::from_iter(part.iter().map(|(key, it)| Draft::new(&history, key, it)));
        let read = move |state: &dyn Source, rights: &Rights| {
            drafts.iter().map(|it| it.clone().finish(state, rights)).collect::<Result<Vec<_>, _>>()
        };
        steps.extend(access::in_bucket(&api, &caller, &bucket, Freshness::Local, read).await?);
    }
    let at = undo.start.map(|it| time_text(Point::before(it.at, it.index).time));
    Ok(Json(api::UndoPlan { steps, at, undo_at: time_text(undo_at) }))
}

/// A step whose action may still depend on which versions are retained.
#[derive(Clone)]
struct Draft {
    step: UndoStep,
    to: Option<Point>,
    /// The log index of the key's newest change that the plan knows.
    newest: u64,
}

impl Draft {
    fn new(history: &History, key: &str, verdict: &Verdict<'_>) -> Self {
        let changed = |it: &Change| {
            let user = it.user.as_ref().map_or("an unknown user", |user| user.as_str());
            format!("{user} has changed it separately")
        };
        let (action, reason) = match verdict {
            Verdict::Revert { skips_versions, .. } => {
                ("same", skips_versions.then(|| "it was rewritten more than once".to_owned()))
            }
            Verdict::Keep(change) => ("keep", Some(changed(change))),
            Verdict::Doubt(change) => ("doubt", Some(changed(change))),
            Verdict::OnlyCopy => ("keep", Some("it was moved here, and has no other name".into())),
        };
        let (key, action) = (key.to_owned(), action.to_owned());
        let newest = history.files[&key].last().map_or(0, |it| it.index);
        let step = api::RestoreStep { key, action, current: None };
        let step = UndoStep { reason, ..step.into() };
        let Verdict::Revert { change, moved_to, .. } = verdict else {
            return Self { step, to: None, newest };
        };
        let to = Point::before(change.at, change.index);
        let step = UndoStep {
            at: Some(time_text(to.time)),
            index: Some(to.index.to_string()),
            version: change.before.map(|_| change.before_version.to_string()),
            cid: change.before.map(|cid| cid.to_string()),
            moved_to: moved_to.map(str::to_owned),
            ..step
        };
        Self { step, to: Some(to), newest }
    }

    fn finish(self, state: &dyn Source, rights: &Rights) -> Result<UndoStep, Stop> {
        let Self { mut step, to, newest } = self;
        let key = named(ObjectKey::new(&step.step.key)).map_err(Stop::Refused)?;
        let current = query::object(state, &rights.bucket().name, &key)?.map(|it| it.version);
        let found = to.map(|to| trash::step_to(state, rights.bucket(), &key, to)).transpose()?;
        step.step.current = current.map(|version| version.to_string());
        if current > Some(newest) {
            let reason = Some("it has just been changed again".to_owned());
            let action = "doubt".to_owned();
            step = UndoStep { reason, ..api::RestoreStep { action, ..step.step }.into() };
        } else if let Some(found) = found.flatten() {
            found.action.name().clone_into(&mut step.step.action);
            step.cid.take_if(|_| found.action == RevertAction::Lost);
        }
        Ok(step)
    }
}
