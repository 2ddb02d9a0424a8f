//! `/api/v1/users/{name}/quota`: a user's storage usage and quota. `/api/v1/room`: whether a write fits.
//! `/api/v1/space`: how much would.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{
    BucketName, Op, QuotaOp, Refusal, Source, UserName, check_room, query,
};

use super::objects::name_of;
use super::{access, named, proposed};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::space::{Space, cluster_free};
use crate::common::{Api, Services};

/// Returns a user's quota and usage.
///
/// Requires that user or an administrator.
#[utoipa::path(get, path = "/api/v1/users/{name}/quota", responses((status = 200, body = api::QuotaReport)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::QuotaReport>, Failure> {
    let user = named(UserName::new(&name))?;
    if user != caller.user().name {
        caller.must_be_admin()?;
    }
    Ok(Json(report(&api, user, GUARDED).await?))
}

/// Changes a user's quota.
///
/// A limit below the current usage removes nothing, but stops growth. Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/users/{name}/quota", request_body = api::SetQuota,
    responses((status = 200, body = api::QuotaReport)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(api::SetQuota { quota_bytes, quota_buckets }): Json<api::SetQuota>,
) -> Result<Json<api::QuotaReport>, Failure> {
    caller.must_be_admin()?;
    let user = named(UserName::new(&name))?;
    // The state machine would reject the command too, but a retry would get its cached rejection.
    if report(&api, user.clone(), Freshness::Latest).await?.counting {
        let detail = "existing data is still being counted after the upgrade; try again shortly";
        return Err(Fault::busy(detail, Duration::from_secs(1)).into());
    }
    let op = QuotaOp::Set { user: user.clone(), bytes: quota_bytes, buckets: quota_buckets };
    proposed(&api, &caller, &headers, Op::Quota(op)).await?;
    Ok(Json(report(&api, user, Freshness::Latest).await?))
}

/// Checks whether writing `size` bytes to an object would exceed a quota, and changes nothing.
///
/// Requires the right to write the object. It reserves no space, so the write can still be refused.
#[utoipa::path(get, path = "/api/v1/room/{bucket}/{*key}", params(("size" = u64, Query)),
    responses((status = 204), (status = 507, body = api::Problem)))]
pub(super) async fn room(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<StatusCode, Failure> {
    let name = name_of(&bucket, &key)?;
    let size = Params::new(query).parse("size", "a number of bytes")?;
    let size = size.ok_or_else(|| Failure::invalid("the parameter size is required"))?;
    let now = api.node.env().wall();
    let read = move |state: &dyn Source| {
        check_room(state, &caller.actor(), Arc::clone(caller.principal.context()), &name, size, now)
    };
    api.node.meta().read(GUARDED, read).await?.map_err(Fault::from)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the space that a drive shows for a bucket.
///
/// The recipient of a share gets only the cluster's free space, which hides the owner's usage.
#[utoipa::path(get, path = "/api/v1/space/{bucket}", responses((status = 200, body = api::Space)))]
pub(super) async fn space(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(bucket): Path<String>,
) -> Result<Json<api::Space>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let in_cluster = cluster_free(&services).await;
    let read =
        move |state: &dyn Source, rights: &Rights| Ok(Space::of_bucket(state, rights, in_cluster)?);
    let Space { used, available } =
        access::in_bucket(&api, &caller, &bucket, GUARDED, read).await?;
    let unknown = || Fault::new(Kind::Unavailable, "the cluster's free space is not known yet");
    let free_bytes = available.ok_or_else(unknown)?;
    Ok(Json(api::Space { total_bytes: used.saturating_add(free_bytes), free_bytes }))
}

async fn report(
    api: &Api,
    name: UserName,
    freshness: Freshness,
) -> Result<api::QuotaReport, Fault> {
    let read = move |state: &dyn Source| {
        let Some(user) = query::user(state, &name)? else {
            return Ok(Err(Refusal::NoUser { user: name.clone() }));
        };
        let quota = query::user_quota(state, &name)?;
        let usage = query::user_usage(state, &name)?;
        let mut report =
            api::QuotaReport::new(&user, quota, usage, query::is_counting_usage(state)?);
        report.history_bytes = Some(query::user_history(state, &name)?).filter(|bytes| *bytes > 0);
        Ok(Ok(report))
    };
    Ok(api.node.meta().read(freshness, read).await??)
}
