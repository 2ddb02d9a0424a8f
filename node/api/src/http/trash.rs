//! `/api/v1/trash` and `/api/v1/restore-plan`: deleted objects, and restores to an earlier time.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use node_peer::objects::{new_request, propose};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::{self as api, TrashRequest};
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::folders::record;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::trash::late_edit::restore_gains_readers;
use protocol_metadata::metadata::trash::{
    self, Deleted, Point, RevertAction, RevertStep, Scope, TrashOp, TrashRefusal,
};
use protocol_metadata::metadata::{
    BucketName, FeatureLevel, ObjectKey, Op, Outcome, Precondition, Refusal, Source, Tag, query,
};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use utoipa_axum::router::OpenApiRouter;

use super::access::{self, Stop};
use super::disclosure::conceal_cursor;
use super::documents::time_text;
use super::objects::{name_of, version_of};
use super::{activity, restore_check};
use super::{limit_of, named, proposed};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

/// How far a client's clock may be ahead before its time counts as a mistake.
const FUTURE_MAX: Duration = Duration::from_secs(60);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, change))
        .routes(routes!(plan))
        .routes(routes!(restore_check::check))
        .routes(routes!(activity::list))
        .routes(routes!(activity::plan))
}

fn scope_of(params: &mut Params) -> Result<Scope, Failure> {
    Ok(Scope {
        prefix: params.take("prefix")?.unwrap_or_default(),
        start: params.take("after")?.unwrap_or_default(),
        limit: limit_of(params)?,
    })
}

/// Lists the deleted objects in a bucket, with the time for which each is still kept.
#[utoipa::path(get, path = "/api/v1/trash/{bucket}",
    params(("prefix" = Option<String>, Query), ("delimiter" = Option<String>, Query),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query),
        ("reused" = Option<bool>, Query,
            description = "Lists instead the deleted files that are now earlier versions of another file with their name")),
    responses((status = 200, body = api::TrashList)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::TrashList>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let scope = scope_of(&mut params)?;
    let delimiter = params.take("delimiter")?;
    let is_reused = params.parse("reused", "true or false")?.unwrap_or(false);
    let now = api.node.env().wall();
    let read = move |state: &dyn Source, rights: &Rights| {
        let delimiter = delimiter.as_deref();
        let listing = Operation::listing(Action::ListBucketVersions, &scope.prefix, delimiter);
        if let Err(denied) = access::check(rights, &listing) {
            let prefixes = rights.folders_towards(&scope.prefix);
            let is_on_the_way =
                !prefixes.is_empty() && scope.start.is_empty() && delimiter == Some("/");
            let page = api::TrashList { objects: Vec::new(), prefixes, next: None };
            return if is_on_the_way { Ok(page) } else { Err(denied) };
        }
        let page = match is_reused {
            true => trash::reused(state, rights.bucket(), &scope, delimiter)?,
            false => trash::list(state, &rights.bucket().name, &scope, delimiter, now)?,
        };
        let mut folders = BTreeMap::new();
        let mut objects = Vec::new();
        for (key, deleted) in page.rows {
            let (bucket, marker) = (&rights.bucket().name, &deleted.marker);
            let gains_readers = restore_gains_readers(state, bucket, &key, marker, now)?;
            let mut entry = entry(key, &deleted, gains_readers);
            if let Some(id) = record::writer_of(state, marker.version)? {
                if let Entry::Vacant(place) = folders.entry(id) {
                    place.insert(record::operation(state, id)?.map(|it| it.request.folder.prefix));
                }
                (entry.deletion, entry.deleted_folder) =
                    (Some(id.to_string()), folders[&id].clone());
            }
            objects.push(entry);
        }
        let page = api::TrashList { objects, prefixes: page.prefixes, next: page.next };
        Ok(conceal_cursor(page, rights, &scope, delimiter))
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}

fn entry(key: ObjectKey, deleted: &Deleted, gains_readers: bool) -> api::TrashEntry {
    let content = deleted.content.as_ref().and_then(|version| version.content.as_ref());
    api::TrashEntry {
        key: key.into(),
        gains_readers,
        deletion: None,
        deleted_folder: None,
        version: deleted.content.as_ref().map(|version| version.version.to_string()),
        size: content.map_or(0, |content| content.size),
        content_type: content.map(|content| content.content_type.to_string()).unwrap_or_default(),
        marker: deleted.marker.version.to_string(),
        deleted: time_text(deleted.marker.modified),
        deleted_by: deleted.marker.owner.to_string(),
        left_ms: deleted.left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX)),
    }
}

/// Lists the changes that would return objects to their state at an earlier time.
///
/// It changes nothing. Send each step to `POST /api/v1/trash/{bucket}`.
#[utoipa::path(get, path = "/api/v1/restore-plan/{bucket}",
    params(("at" = String, Query, description = "The time to return to (RFC 3339)"),
        ("prefix" = Option<String>, Query), ("after" = Option<String>, Query),
        ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::RestorePlan)))]
async fn plan(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::RestorePlan>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let now = api.node.env().wall();
    let at = params.take("at")?.ok_or_else(|| Failure::invalid("the parameter at is required"))?;
    let scope = scope_of(&mut params)?;
    let to = past_time(&at, now)?;
    // A change counts as made at its timestamp, and a step could get this millisecond.
    let undo_at = WallTime::from_unix_millis(now.as_unix_millis().saturating_sub(1));
    let read = move |state: &dyn Source, rights: &Rights| {
        let refused = |fault: Fault| Stop::Refused(fault.into());
        access::check(
            rights,
            &Operation::listing(Action::ListBucketVersions, &scope.prefix, None),
        )?;
        let to = Point::resolve(state, to, None)?;
        let history = SharedHistory::new(state, rights);
        history.check_time(&scope.prefix, to)?.map_err(explained).map_err(refused)?;
        let revertible = trash::check_revertible(state, rights.bucket(), to, now)?;
        revertible.map_err(explained).map_err(refused)?;
        let page = trash::plan(state, rights.bucket(), &scope, to)?;
        let (mut steps, mut moved_in) = (Vec::new(), Vec::new());
        for (key, planned) in page.rows {
            if planned.action == RevertAction::Delete
                && trash::came_from_outside(state, rights.bucket(), &scope.prefix, &key, to)?
            {
                moved_in.push(key.into());
            } else {
                steps.push(step((key, planned)));
            }
        }
        Ok(api::RestorePlan { steps, moved_in, undo_at: time_text(undo_at), next: page.next })
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}

fn step((key, step): (ObjectKey, RevertStep)) -> api::RestoreStep {
    api::RestoreStep {
        key: key.into(),
        action: step.action.name().to_owned(),
        current: step.current.map(|version| version.to_string()),
    }
}

/// Adds the start of the history, which the state machine cannot format.
fn explained(refusal: TrashRefusal) -> Fault {
    let mut fault = Fault::from(Refusal::from(refusal.clone()));
    if let TrashRefusal::BeforeHistory { start, .. } = refusal {
        fault.detail.push_str(&format!("; the earliest time is {}", time_text(start)));
    }
    fault
}

fn parse_time(text: &str) -> Result<WallTime, Failure> {
    let parsed = OffsetDateTime::parse(text, &Rfc3339).ok();
    let millis =
        parsed.and_then(|time| u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok());
    millis.map(WallTime::from_unix_millis).ok_or_else(|| {
        Failure::invalid(format!("at={text:?} is not a time such as 2026-05-17T09:30:00Z"))
    })
}

pub(super) fn past_time(text: &str, now: WallTime) -> Result<WallTime, Failure> {
    let time = parse_time(text)?;
    if time.since(now) > FUTURE_MAX {
        let detail = format!("{text} is in the future; this peer's time is {}", time_text(now));
        return Err(Failure::invalid(detail));
    }
    Ok(time)
}

/// Restores or purges a deleted object, or returns an object to its state at an earlier time.
#[utoipa::path(post, path = "/api/v1/trash/{bucket}", request_body = TrashRequest,
    responses((status = 204), (status = 412, body = api::Problem)))]
async fn change(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    headers: HeaderMap,
    Json(request): Json<TrashRequest>,
) -> Result<StatusCode, Failure> {
    let op = op_of(&api, level_of(&api).await?, &bucket, request)?;
    let mut outcome = proposed(&api, &caller, &headers, op.clone()).await?;
    // One command purges a bounded number of versions.
    while matches!(outcome, Outcome::Purged { more: true, .. }) {
        let request = new_request(api.node.env());
        outcome = propose(&caller.meta(&api), request, op.clone(), caller.actor()).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn level_of(api: &Api) -> Result<FeatureLevel, Fault> {
    api.node.meta().read(Freshness::Local, query::level).await
}

pub(super) fn op_of(
    api: &Api,
    level: FeatureLevel,
    bucket: &str,
    request: TrashRequest,
) -> Result<Op, Failure> {
    Ok(Op::Trash(match request {
        TrashRequest::Restore { key, version } => {
            let name = name_of(bucket, &key)?;
            let version = version_of(&version)?;
            TrashOp::Undelete { name, version }
        }
        TrashRequest::Purge { key, marker } => {
            TrashOp::Discard { name: name_of(bucket, &key)?, marker: version_of(&marker)? }
        }
        TrashRequest::Revert { key, at, index, current } => {
            let name = name_of(bucket, &key)?;
            let index = index.as_deref().map(version_of).transpose()?;
            // The timestamp of a recorded change may come from a clock that was ahead.
            let to = match index {
                Some(_) => parse_time(&at)?,
                None => past_time(&at, api.node.env().wall())?,
            };
            let precondition = match current {
                Some(version) => Precondition::is(Tag::Version(version_of(&version)?)),
                None => Precondition::absent(),
            };
            if level < FeatureLevel::REWIND {
                TrashOp::Revert { name, to, precondition }
            } else {
                TrashOp::Rewind { name, to, index, precondition }
            }
        }
    }))
}
