//! `/api/v1/buckets`: buckets, their quotas and their storage classes.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use node_peer::objects::{dry_run, propose};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::erasure::StorageClass;
use protocol_base::limits::NEW_TRASH_MS;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{
    AccessOp, BucketName, BucketSetting, ClassOp, FeatureLevel, ObjectKey, Op, RequestId,
    SettingOp, Source, UserName, query,
};

use super::{
    PAGE_MAX, access, acl, classes, home, info, limit_of, named, new_bucket, proposed, request_id,
};
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, Services};

/// Lists the buckets that the caller can see, sorted by name.
#[utoipa::path(get, path = "/api/v1/buckets", responses((status = 200, body = api::Buckets)),
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Buckets>, Failure> {
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let limit = limit_of(&mut params)?;
    let read = move |state: &dyn Source| {
        let (mut found, mut folders) = (Vec::new(), 0);
        for rights in caller.principal.listed_buckets(state, after.as_ref(), limit)? {
            let bucket = info::bucket(state, &rights, false)?;
            folders += bucket.public_folders.len();
            found.push(bucket);
            // Each bucket can have hundreds of published folders, so those also fill a page.
            if found.len() == limit || folders >= PAGE_MAX {
                return Ok((found, true));
            }
        }
        Ok((found, false))
    };
    let (mut found, is_full) = api.node.meta().read(GUARDED, read).await?;
    classes::explain_waits(&api, &services, &mut found).await?;
    let next = found.last().filter(|_| is_full).map(|last| last.name.clone());
    debug_assert!(limit <= PAGE_MAX);
    Ok(Json(api::Buckets { buckets: found, next }))
}

/// Returns a bucket's settings, usage and conversion progress.
#[utoipa::path(get, path = "/api/v1/buckets/{name}", responses((status = 200, body = api::Bucket)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<api::Bucket>, Failure> {
    bucket(&api, &services, caller, named(BucketName::new(&name))?).await.map(Json)
}

/// Creates a bucket, which is private and has 30 days of trash unless the request says otherwise.
///
/// If the class or another setting is refused, no bucket is created.
#[utoipa::path(put, path = "/api/v1/buckets/{name}", request_body = api::BucketUpdate,
    responses((status = 201, body = api::Bucket)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Option<Json<api::BucketUpdate>>,
) -> Result<Response, Failure> {
    let name = named(BucketName::new(&name))?;
    let request = request_id(&api, &headers)?;
    let mut ops = vec![Op::CreateBucket { name: name.clone() }];
    let mut set = body.map(|Json(set)| set).unwrap_or_default();
    // A new bucket is already replicated. Unless it becomes a home, it is neither indexed nor thinned.
    set.class.take_if(|class| class.parse() == Ok(StorageClass::Replicated));
    if !new_bucket::may_become_home(&name) {
        for setting in [&mut set.index_contents, &mut set.thin_history] {
            setting.take_if(|is_on| !*is_on);
        }
    }
    let level = api.node.meta().read(Freshness::Latest, query::level).await?;
    let is_born_private = level >= FeatureLevel::PRIVATE_DEFAULTS;
    set.private = Some(set.private.unwrap_or(true)).filter(|wanted| *wanted != is_born_private);
    // The state machine stores the trash period only from the same level.
    if !is_born_private {
        set.keep_deleted_ms.get_or_insert(NEW_TRASH_MS);
    }
    if set != api::BucketUpdate::default() {
        ops.extend(setting_ops(&name, set)?);
    }
    let mut ops = checked(&api, &caller, request, ops).await?.into_iter();
    let meta = caller.meta(&api);
    let run = |op| propose(&meta, request, op, caller.actor());
    if let Some(create) = ops.next() {
        run(create).await?;
    }
    for op in ops {
        let Err(fault) = run(op).await else { continue };
        // The cluster changed after the check. A bucket that has been written to meanwhile stays.
        if fault.kind == Kind::Conflict {
            run(Op::RemoveBucket { name: name.clone() }).await.ok();
        }
        return Err(fault.into());
    }
    let created = bucket(&api, &services, caller.clone(), name.clone()).await?;
    let created = (StatusCode::CREATED, Json(created));
    Ok(new_bucket::announce(&api, &caller, name, created.into_response()).await)
}

/// Returns the commands of one request, unless the cluster would reject any of them.
async fn checked(
    api: &Api,
    caller: &Caller,
    request: RequestId,
    ops: Vec<Op>,
) -> Result<Vec<Op>, Fault> {
    if ops.len() > 1 {
        dry_run(&caller.meta(api), request, &ops, &caller.actor()).await?;
    }
    Ok(ops)
}

/// Updates a bucket's owner, quotas, history, trash period, storage class, privacy or content indexing.
///
/// A new class converts the existing data in the background. If the class or another setting is
/// refused, nothing changes.
#[utoipa::path(patch, path = "/api/v1/buckets/{name}", request_body = api::BucketUpdate,
    responses((status = 200, body = api::Bucket)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(set): Json<api::BucketUpdate>,
) -> Result<Json<api::Bucket>, Failure> {
    let name = named(BucketName::new(&name))?;
    let request = request_id(&api, &headers)?;
    for op in checked(&api, &caller, request, setting_ops(&name, set)?).await? {
        propose(&caller.meta(&api), request, op, caller.actor()).await?;
    }
    bucket(&api, &services, caller, name).await.map(Json)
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

/// Makes a bucket or a folder public, including the objects that are added later.
///
/// A large bucket joins the catalog in the background while `scanning` is true. Requires the bucket's
/// owner or an administrator.
#[utoipa::path(put, path = "/api/v1/buckets/{name}/public",
    params(("prefix" = Option<String>, Query, description = "Change only this folder"),
        ("whole_home" = Option<bool>, Query, description = "Allow the bucket to be a home")),
    responses((status = 200, body = api::Bucket)))]
pub(super) async fn publish(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(name): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<Json<api::Bucket>, Failure> {
    set_public(&api, &services, caller, &name, Params::new(query), &headers, true).await
}

/// Makes a public bucket or folder private at once, with the published folders inside it.
///
/// A bucket also loses its `public-read` ACL. Objects that are public individually stay public.
/// Requires the bucket's owner or an administrator.
#[utoipa::path(delete, path = "/api/v1/buckets/{name}/public",
    params(("prefix" = Option<String>, Query, description = "Change only this folder")),
    responses((status = 200, body = api::Bucket)))]
pub(super) async fn unpublish(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(name): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<Json<api::Bucket>, Failure> {
    set_public(&api, &services, caller, &name, Params::new(query), &headers, false).await
}

async fn set_public(
    api: &Api,
    services: &Services,
    caller: Caller,
    name: &str,
    mut params: Params,
    headers: &HeaderMap,
    public: bool,
) -> Result<Json<api::Bucket>, Failure> {
    let name = named(BucketName::new(name))?;
    if let Some(mut prefix) = params.take("prefix")? {
        // An empty prefix, as a script sends for an unset variable, is refused as a key.
        if !prefix.is_empty() && !prefix.ends_with('/') {
            prefix.push('/');
        }
        let prefix = named(ObjectKey::new(&prefix))?;
        let op = SettingOp::PublishFolder { bucket: name.clone(), prefix, public };
        proposed(api, &caller, headers, Op::Setting(op)).await?;
        return bucket(api, services, caller, name).await.map(Json);
    }
    if public && !params.flag("whole_home")?.unwrap_or(false) {
        home::refuse_whole(api, &caller, &name, "publish").await?;
    }
    let op = Op::Access(AccessOp::SetBucketPublic { bucket: name.clone(), public });
    proposed(api, &caller, headers, op).await?;
    if !public {
        acl::revoke_bucket(api, &caller, &name).await?;
    }
    bucket(api, services, caller, name).await.map(Json)
}

/// Returns the commands that apply `set`. The class comes first, because a change of the cluster can
/// still make it fail after the check.
fn setting_ops(name: &BucketName, mut set: api::BucketUpdate) -> Result<Vec<Op>, Failure> {
    if std::mem::take(&mut set.home) {
        set.index_contents.get_or_insert(true);
        set.thin_history.get_or_insert(true);
        // The bucket must have its new owner first.
        let home = SettingOp::Bucket { name: name.clone(), setting: BucketSetting::Home };
        return Ok([setting_ops(name, set)?, vec![Op::Setting(home)]].concat());
    }
    let mut ops = Vec::new();
    if let Some(class) = set.class.take() {
        ops.push(Op::Class(ClassOp::Set { bucket: name.clone(), class: named(class.parse())? }));
    }
    let settings = [
        set.private
            .take()
            .map(|is_on| if is_on { BucketSetting::Private } else { BucketSetting::Open }),
        set.keep_deleted_ms.take().map(|ms| BucketSetting::KeepDeleted((ms > 0).then_some(ms))),
        set.index_contents.take().map(BucketSetting::IndexContents),
        set.thin_history.take().map(BucketSetting::ThinHistory),
    ];
    for setting in settings.into_iter().flatten() {
        ops.push(Op::Setting(SettingOp::Bucket { name: name.clone(), setting }));
    }
    if !ops.is_empty() && set == api::BucketUpdate::default() {
        return Ok(ops);
    }
    ops.push(Op::SetBucket {
        name: name.clone(),
        owner: set.owner.map(|owner| named(UserName::new(&owner))).transpose()?,
        // 0 removes a limit.
        keep_versions: set.keep_versions.map(|count| (count > 0).then_some(count)),
        quota_bytes: set.quota_bytes.map(|bytes| (bytes > 0).then_some(bytes)),
        quota_objects: set.quota_objects.map(|count| (count > 0).then_some(count)),
    });
    Ok(ops)
}

async fn bucket(
    api: &Api,
    services: &Services,
    caller: Caller,
    name: BucketName,
) -> Result<api::Bucket, Failure> {
    let read = |state: &dyn Source, rights: &Rights| Ok(info::bucket(state, rights, true)?);
    let mut found = access::in_bucket(api, &caller, &name, Freshness::Latest, read).await?;
    classes::explain_waits(api, services, std::slice::from_mut(&mut found)).await?;
    Ok(found)
}
