//! `/api/v1/buckets`: buckets and their quotas.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use protocol::api;
use protocol::limits::KEEP_VERSIONS_MAX;
use protocol::metadata::{AccessOp, BucketName, Op, Source, UserName, query};

use super::{PAGE_MAX, acl, info, limit_of, missing, named, proposed};
use crate::api::common::Api;
use crate::api::common::auth::{Caller, GUARDED};
use crate::api::common::params::Params;
use crate::api::common::problem::Failure;
use crate::meta::Freshness;

/// Lists the buckets that the caller can see, sorted by name.
#[utoipa::path(get, path = "/api/v1/buckets", responses((status = 200, body = api::BucketInfoList)),
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::BucketInfoList>, Failure> {
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let limit = limit_of(&mut params)?;
    let read = move |state: &dyn Source| {
        let found = caller.principal.buckets(state, after.as_ref(), limit)?;
        found.iter().map(|found| info::bucket(state, found, false)).collect::<Result<Vec<_>, _>>()
    };
    let found = api.node.meta().read(GUARDED, read).await?;
    let next =
        found.last().filter(|_| found.len() == limit).map(|last| last.details.bucket.name.clone());
    debug_assert!(limit <= PAGE_MAX);
    Ok(Json(api::BucketInfoList { buckets: found, next }))
}

/// Returns a bucket's settings and usage.
#[utoipa::path(get, path = "/api/v1/buckets/{name}", responses((status = 200, body = api::BucketInfo)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::BucketInfo>, Failure> {
    bucket(&api, caller, named(BucketName::new(&name))?).await.map(Json)
}

/// Creates a bucket.
#[utoipa::path(put, path = "/api/v1/buckets/{name}", request_body = api::SetBucket,
    responses((status = 201, body = api::BucketInfo)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Option<Json<api::SetBucket>>,
) -> Result<(StatusCode, Json<api::BucketInfo>), Failure> {
    let name = named(BucketName::new(&name))?;
    let settings = body.map(|Json(set)| set).filter(|set| *set != api::SetBucket::default());
    if let Some(set) = &settings {
        check_settings(&api, &caller, set).await?;
    }
    proposed(&api, &caller, &headers, Op::CreateBucket { name: name.clone() }).await?;
    if let Some(set) = settings {
        proposed(&api, &caller, &HeaderMap::new(), set_op(name.clone(), set)?).await?;
    }
    Ok((StatusCode::CREATED, Json(bucket(&api, caller, name).await?)))
}

/// Rejects settings before their bucket is created, because applying them is a second command.
async fn check_settings(api: &Api, caller: &Caller, set: &api::SetBucket) -> Result<(), Failure> {
    if set.owner.is_some() || set.quota_bytes.is_some() || set.quota_objects.is_some() {
        caller.must_be_admin()?;
    }
    if set.keep_versions.is_some_and(|count| count > KEEP_VERSIONS_MAX) {
        return Err(Failure::invalid(format!("keep_versions must be at most {KEEP_VERSIONS_MAX}")));
    }
    let Some(owner) = &set.owner else { return Ok(()) };
    let owner = named(UserName::new(owner))?;
    let read = move |state: &dyn Source| query::check_new_bucket(state, &owner);
    Ok(api.node.meta().read(Freshness::Latest, read).await?.map_err(protocol::Fault::from)?)
}

/// Updates a bucket's owner, quotas or version limit.
#[utoipa::path(patch, path = "/api/v1/buckets/{name}", request_body = api::SetBucket,
    responses((status = 200, body = api::BucketInfo)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(set): Json<api::SetBucket>,
) -> Result<Json<api::BucketInfo>, Failure> {
    let name = named(BucketName::new(&name))?;
    proposed(&api, &caller, &headers, set_op(name.clone(), set)?).await?;
    bucket(&api, caller, name).await.map(Json)
}

/// Removes an empty bucket.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}", responses((status = 204)))]
pub(super) async fn remove(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let name = named(BucketName::new(&name))?;
    proposed(&api, &caller, &headers, Op::RemoveBucket { name }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Makes a bucket public, including the objects that are added later.
///
/// A large bucket joins the catalog in the background while `scanning` is true. Requires the bucket's
/// owner or an administrator.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/public", responses((status = 200, body = api::BucketInfo)))]
pub(super) async fn publish(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<api::BucketInfo>, Failure> {
    set_public(&api, caller, &name, &headers, true).await
}

/// Makes a public bucket private at once.
///
/// Also removes the bucket's `public-read` ACL. Objects that are public individually stay public.
/// Requires the bucket's owner or an administrator.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/public", responses((status = 200, body = api::BucketInfo)))]
pub(super) async fn unpublish(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<api::BucketInfo>, Failure> {
    set_public(&api, caller, &name, &headers, false).await
}

async fn set_public(
    api: &Api,
    caller: Caller,
    name: &str,
    headers: &HeaderMap,
    public: bool,
) -> Result<Json<api::BucketInfo>, Failure> {
    let name = named(BucketName::new(name))?;
    let op = Op::Access(AccessOp::SetBucketPublic { bucket: name.clone(), public });
    proposed(api, &caller, headers, op).await?;
    if !public {
        acl::revoke_bucket(api, &caller, &name).await?;
    }
    bucket(api, caller, name).await.map(Json)
}

fn set_op(name: BucketName, set: api::SetBucket) -> Result<Op, Failure> {
    Ok(Op::SetBucket {
        name,
        owner: set.owner.map(|owner| named(UserName::new(&owner))).transpose()?,
        // 0 removes a limit.
        keep_versions: set.keep_versions.map(|count| (count > 0).then_some(count)),
        quota_bytes: set.quota_bytes.map(|bytes| (bytes > 0).then_some(bytes)),
        quota_objects: set.quota_objects.map(|count| (count > 0).then_some(count)),
    })
}

async fn bucket(api: &Api, caller: Caller, name: BucketName) -> Result<api::BucketInfo, Failure> {
    let wanted = name.clone();
    let read = move |state: &dyn Source| {
        let found = caller.principal.bucket(state, &wanted)?;
        found.map(|found| info::bucket(state, &found, true)).transpose()
    };
    let found = api.node.meta().read(Freshness::Latest, read).await?;
    found.ok_or_else(|| missing::bucket(&name))
}
