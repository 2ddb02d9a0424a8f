//! `/api/v1/follows`: copies of other clusters' folders, which the peers keep current.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::follows::FollowOp;
use utoipa_axum::router::OpenApiRouter;

use super::{id_of, new_bucket, proposed, request_id};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::route::routes;

type Described = Result<Json<api::FollowInfo>, Failure>;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list, add))
        .routes(routes!(set, remove))
        .routes(routes!(check))
        .routes(routes!(confirm))
        .routes(routes!(approve))
}

/// Lists the caller's followed folders, or all of them for an administrator.
#[utoipa::path(get, path = "/api/v1/follows", responses((status = 200, body = api::FollowList)))]
async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::FollowList>, Failure> {
    Ok(Json(api::FollowList { follows: visible(&api, &caller).await? }))
}

/// Starts keeping a copy of another cluster's published folder.
///
/// The copy is written with the caller's rights.
#[utoipa::path(post, path = "/api/v1/follows", request_body = api::AddFollow,
    responses((status = 201, body = api::FollowInfo)))]
async fn add(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(body): Json<api::AddFollow>,
) -> Result<Response, Failure> {
    let request = request_id(&api, &headers)?;
    let bucket = body.to.split('/').next().unwrap_or_default();
    let destination = new_bucket::prepare(&api, &caller, bucket).await?;
    let response = match Box::pin(api.node.add_follow(caller.actor(), request, body)).await {
        Ok(id) => (StatusCode::CREATED, describe(&api, &caller, id).await?).into_response(),
        Err(fault) => Failure(fault).into_response(),
    };
    Ok(destination.report(&api, &caller, response).await)
}

/// Changes the size limit of a copy.
#[utoipa::path(patch, path = "/api/v1/follows/{id}", request_body = api::SetFollow,
    responses((status = 200, body = api::FollowInfo)))]
async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
    Json(api::SetFollow { max_bytes }): Json<api::SetFollow>,
) -> Described {
    let id = id_of(&id, "a follow")?;
    proposed(&api, &caller, &headers, FollowOp::SetLimit { id, max_bytes }.into()).await?;
    describe(&api, &caller, id).await
}

/// Asks the origin for its newest catalog, and compares the copy with that.
///
/// The state is `checking` or `behind` until the copy has caught up. Needs feature level 8.
#[utoipa::path(post, path = "/api/v1/follows/{id}/check",
    responses((status = 200, body = api::FollowInfo), (status = 503, body = api::Problem)))]
async fn check(State(api): State<Arc<Api>>, caller: Caller, Path(id): Path<String>) -> Described {
    let user = (!caller.is_admin()).then_some(&caller.user().name);
    Ok(Json(Box::pin(api.node.check_follow(user, id_of(&id, "a follow")?)).await?))
}

/// Accepts that the origin has rewritten or deleted many files.
#[utoipa::path(post, path = "/api/v1/follows/{id}/confirm", responses((status = 200, body = api::FollowInfo)))]
async fn confirm(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Described {
    let id = id_of(&id, "a follow")?;
    Box::pin(api.node.confirm_follow(caller.actor(), request_id(&api, &headers)?, id)).await?;
    describe(&api, &caller, id).await
}

/// Lets a follow publish the files that it has adopted so far.
#[utoipa::path(post, path = "/api/v1/follows/{id}/approve", responses((status = 200, body = api::FollowInfo)))]
async fn approve(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Described {
    let id = id_of(&id, "a follow")?;
    proposed(&api, &caller, &headers, FollowOp::Approve { id }.into()).await?;
    describe(&api, &caller, id).await
}

/// Stops following a folder. The copy is kept.
#[utoipa::path(delete, path = "/api/v1/follows/{id}", responses((status = 204)))]
async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let op = FollowOp::Remove { id: id_of(&id, "a follow")? };
    proposed(&api, &caller, &headers, op.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn visible(api: &Api, caller: &Caller) -> Result<Vec<api::FollowInfo>, Fault> {
    api.node.follows((!caller.is_admin()).then_some(&caller.user().name)).await
}

async fn describe(api: &Api, caller: &Caller, id: u64) -> Described {
    // This peer may not have applied the change yet.
    api.node.meta().read(Freshness::Latest, |_| Ok(())).await?;
    let id = id.to_string();
    let found = visible(api, caller).await?.into_iter().find(|follow| follow.id == id);
    let removed =
        || Fault::new(Kind::NotFound, format!("follow {id} was removed by another request"));
    Ok(Json(found.ok_or_else(removed)?))
}
