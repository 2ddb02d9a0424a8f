//! `/api/v1/queue`: a peer's job queue and its permanently failed jobs.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use node_services::work::FailedJobAction;
use protocol_api as api;
use protocol_metadata::metadata::Source;

use super::id_of;
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Returns this peer's job queue.
///
/// Each peer has its own queue. A stolen job counts as `granted` on its owner and as `taken` on the
/// peer that runs it. Failed jobs name blocks, so a restricted user gets only their number. So does
/// anyone but an administrator once another user has a home.
#[utoipa::path(get, path = "/api/v1/queue", responses((status = 200, body = api::Queue)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Queue>, Failure> {
    let mut queue = api.node.queue().await?;
    let principal = caller.principal;
    let sees_all = move |state: &dyn Source| principal.sees_all_buckets(state);
    if !queue.dead_letters.is_empty() && !api.node.meta().read(GUARDED, sees_all).await? {
        queue.dead_letters.clear();
    }
    Ok(Json(queue))
}

/// Retries a job that failed permanently on this peer.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/queue/{number}/retry", responses((status = 202, description = "The job is queued")))]
pub(super) async fn retry(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(number): Path<String>,
) -> Result<StatusCode, Failure> {
    settle(&api, &caller, &number, FailedJobAction::Retry).await?;
    Ok(StatusCode::ACCEPTED)
}

/// Discards a job that failed permanently on this peer.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/queue/{number}", responses((status = 204)))]
pub(super) async fn forget(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(number): Path<String>,
) -> Result<StatusCode, Failure> {
    settle(&api, &caller, &number, FailedJobAction::Forget).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn settle(
    api: &Api,
    caller: &Caller,
    number: &str,
    action: FailedJobAction,
) -> Result<(), Failure> {
    caller.must_be_admin()?;
    Ok(api.node.resolve_failed_job(id_of(number, "a job")?, action).await?)
}
