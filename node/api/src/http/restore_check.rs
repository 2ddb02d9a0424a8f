//! `/api/v1/restore-check`: says what the changes of a restore would do, without making them.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use node_peer::objects::new_request;
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api::{self as api, RestoreCheck, TrashRequest};
use protocol_base::Fault;
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::rehearsal::Rehearsal;
use protocol_metadata::metadata::{BucketName, Command, Source, StampedCommand};

use super::trash::{level_of, op_of};
use super::{access, named};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

/// Checks changes for `POST /api/v1/trash/{bucket}` in order, and changes nothing.
///
/// It covers permissions, quotas, clashes between files and folders, and lost content.
#[utoipa::path(post, path = "/api/v1/restore-check/{bucket}", request_body = RestoreCheck,
    responses((status = 200, body = api::RestoreForecast)))]
pub(super) async fn check(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Json(request): Json<RestoreCheck>,
) -> Result<Json<api::RestoreForecast>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let earlier = commands_of(&api, &caller, &bucket, request.earlier).await?;
    let commands = commands_of(&api, &caller, &bucket, request.changes).await?;
    let start = Rehearsal::after(request.added_bytes, request.added_objects);
    let read = move |state: &dyn Source, rights: &Rights| {
        let mut rehearsal = start;
        Ok((rehearsal.run(state, rights.bucket(), &earlier, &commands)?, rehearsal))
    };
    let (steps, rehearsal) =
        access::in_bucket(&api, &caller, &bucket, Freshness::Latest, read).await?;
    let roots = Vec::from_iter(steps.iter().filter_map(|step| step.result.clone().ok()?));
    let unreadable = api.node.unreadable_roots(&roots).await?;
    let read_error = |root| -> Option<Fault> { unreadable.get(&root).cloned() };
    Ok(Json(api::RestoreForecast::new(steps, rehearsal, read_error)))
}

async fn commands_of(
    api: &Api,
    caller: &Caller,
    bucket: &BucketName,
    changes: Vec<TrashRequest>,
) -> Result<Vec<StampedCommand>, Failure> {
    if changes.len() > RestoreCheck::CHANGES_MAX {
        let limit = RestoreCheck::CHANGES_MAX;
        return Err(Failure::invalid(format!("a request can check {limit} changes at most")));
    }
    let (env, level) = (api.node.env(), level_of(api).await?);
    let mut commands = Vec::new();
    for change in changes {
        if matches!(change, TrashRequest::Purge { .. }) {
            return Err(Failure::invalid("only the operations restore and revert can be checked"));
        }
        let op = op_of(api, level, bucket.as_str(), change)?;
        let command =
            Command { request: new_request(env), at: env.wall(), actor: caller.actor(), op };
        let client = Some((**caller.principal.context()).clone());
        commands.push(StampedCommand { command, reading: None, client });
    }
    Ok(commands)
}
