//! Paged listings of objects and their versions.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use protocol_api as api;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::query::ListQuery;
use protocol_metadata::metadata::s3::{self, PageQuery, VersionId};
use protocol_metadata::metadata::{
    BucketName, NamedObject, ObjectKey, ObjectName, ObjectVersion, Source, SourceError, UserName,
    query,
};

use super::objects::{name_of, version_of};
use super::{access, info, limit_of, missing, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Lists the objects and folders in a bucket.
#[utoipa::path(get, path = "/api/v1/objects/{bucket}",
    params(("prefix" = Option<String>, Query), ("delimiter" = Option<String>, Query),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query),
        ("owner" = Option<String>, Query),
        ("metadata" = Option<bool>, Query, description = "Include each object's user metadata")),
    responses((status = 200, body = api::Listing)))]
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Listing>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let list = list_query(&mut params)?;
    let with_metadata = params.flag("metadata")?.unwrap_or(false);
    let read = move |state: &dyn Source, rights: &Rights| {
        let listing =
            Operation::listing(Action::ListBucket, &list.prefix, list.delimiter.as_deref());
        if let Err(denied) = access::check(rights, &listing) {
            if let Some(file) = shared_file(state, rights, &list.prefix)? {
                let is_selected = list.after.as_ref().is_none_or(|after| *after < list.prefix)
                    && list.owner.as_ref().is_none_or(|owner| *owner == file.object.owner);
                let listed = info::listed(state, rights, &file, with_metadata)?;
                let objects = Vec::from_iter(is_selected.then_some(listed));
                return Ok(api::Listing { objects, prefixes: Vec::new(), next: None });
            }
            let prefixes = rights.folders_towards(&list.prefix);
            let is_on_the_way = list.delimiter.as_deref() == Some("/")
                && !prefixes.is_empty()
                && list.after.is_none();
            let page = api::Listing { objects: Vec::new(), prefixes, next: None };
            return if is_on_the_way { Ok(page) } else { Err(denied) };
        }
        let list = ListQuery { limit: rights.page_rows(list.limit), ..list.clone() };
        let found = query::list(state, &rights.bucket().name, &list)?;
        let objects =
            found.objects.iter().map(|found| info::listed(state, rights, found, with_metadata));
        let objects = objects.collect::<Result<_, _>>()?;
        Ok(api::Listing { objects, prefixes: found.prefixes, next: found.next })
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}

pub(super) fn list_query(params: &mut Params) -> Result<ListQuery, Failure> {
    Ok(ListQuery {
        prefix: params.take("prefix")?.unwrap_or_default(),
        delimiter: params.take("delimiter")?.filter(|text| !text.is_empty()),
        after: params.take("after")?,
        owner: params.take("owner")?.map(|text| named(UserName::new(&text))).transpose()?,
        limit: limit_of(params)?,
    })
}

/// Returns the file that was shared under exactly this key. Clients look a file up by listing its
/// key, which must not show the longer names beside it.
fn shared_file(
    state: &dyn Source,
    rights: &Rights,
    key: &str,
) -> Result<Option<NamedObject>, SourceError> {
    let is_shared = !key.ends_with('/')
        && rights.shared_paths().contains(&key)
        && rights.may_list_key(Action::ListBucket, key);
    let Some(key) = ObjectKey::new(key).ok().filter(|_| is_shared) else { return Ok(None) };
    let name = ObjectName { bucket: rights.bucket().name.clone(), key };
    Ok(query::object(state, &name.bucket, &name.key)?.map(|object| NamedObject { name, object }))
}

/// Lists the older versions in a bucket that anyone can download over S3.
///
/// `limit` bounds the versions that are examined, so a page can be empty and still have `next`.
#[utoipa::path(get, path = "/api/v1/public-versions/{bucket}",
    params(("prefix" = Option<String>, Query), ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Versions), (status = 404, body = api::Problem)))]
pub(super) async fn public_versions(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Versions>, Failure> {
    let bucket = named(BucketName::new(&bucket))?;
    let mut params = Params::new(query);
    let prefix = params.take("prefix")?.unwrap_or_default();
    let limit = limit_of(&mut params)?;
    let mut page = PageQuery { prefix, limit, ..PageQuery::default() };
    let mut after = None;
    if let Some(text) = params.take("after")? {
        let cursor = text.split_once('/').and_then(|(id, key)| Some((id.parse().ok()?, key)));
        let (id, key) = cursor.ok_or_else(|| {
            Failure::invalid(format!("after={text:?} is not of the form VERSION/KEY"))
        })?;
        (after, page.key_marker) = (Some(id), key.to_owned());
    }
    let read = move |state: &dyn Source, rights: &Rights| {
        access::check(rights, &Operation::listing(Action::ListBucketVersions, &page.prefix, None))?;
        let page = PageQuery { limit: rights.page_rows(page.limit), ..page.clone() };
        Ok(public_page(state, rights, &page, after)?)
    };
    access::in_bucket(&api, &caller, &bucket, GUARDED, read).await.map(Json)
}

fn public_page(
    state: &dyn Source,
    rights: &Rights,
    page: &PageQuery,
    after: Option<VersionId>,
) -> Result<api::Versions, SourceError> {
    let bucket = &rights.bucket().name;
    let found = s3::query::versions(state, bucket, page, after)?;
    let last = found.rows.last().filter(|_| found.next.is_some());
    let next = last.map(|(key, (version, _))| format!("{}/{key}", version.id()));
    let mut versions = Vec::new();
    for (key, (version, is_newest)) in found.rows {
        if !is_newest && s3::is_public_read(state, bucket, &key, &version)? {
            let name = ObjectName { bucket: bucket.clone(), key };
            versions.push(info::object(state, rights, &name, &version.object, false)?);
        }
    }
    Ok(api::Versions { versions, next })
}

/// Lists one user's objects across all buckets that the caller can see.
#[utoipa::path(get, path = "/api/v1/objects",
    params(("owner" = Option<String>, Query), ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Listing)))]
pub(super) async fn owned(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Listing>, Failure> {
    let mut params = Params::new(query);
    let owner = match params.take("owner")? {
        Some(text) => named(UserName::new(&text))?,
        None => caller.user().name.clone(),
    };
    let mut after = match params.take("after")? {
        Some(text) => {
            let (bucket, key) = text.split_once('/').ok_or_else(|| {
                Failure::invalid(format!("after={text:?} is not of the form BUCKET/KEY"))
            })?;
            Some(name_of(bucket, key)?)
        }
        None => None,
    };
    let limit = limit_of(&mut params)?;
    let mut page = api::Listing { objects: Vec::new(), prefixes: Vec::new(), next: None };
    // Any number of objects may be hidden. Several short reads let other requests take turns.
    loop {
        let principal = caller.principal.clone();
        let owner = owner.clone();
        let limit = limit - page.objects.len();
        let read = move |state: &dyn Source| {
            let (found, resume) =
                principal.scan_objects_of(state, &owner, after.as_ref(), limit)?;
            let next = found.last().filter(|_| found.len() == limit);
            let next = next.map(|last| format!("{}/{}", last.name.bucket, last.name.key));
            let mut objects = Vec::new();
            for run in found.chunk_by(|one, other| one.name.bucket == other.name.bucket) {
                let Some(rights) = principal.rights(state, &run[0].name.bucket)? else { continue };
                for found in run {
                    objects.push(info::listed(state, &rights, found, false)?);
                }
            }
            Ok((objects, next, resume))
        };
        let (objects, next, resume) = api.node.meta().read(GUARDED, read).await?;
        page.objects.extend(objects);
        if resume.is_none() {
            return Ok(Json(api::Listing { next, ..page }));
        }
        after = resume;
    }
}

/// Lists an object's versions, newest first.
#[utoipa::path(get, path = "/api/v1/versions/{bucket}/{*key}",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Versions), (status = 404, body = api::Problem)))]
pub(super) async fn versions(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Versions>, Failure> {
    let name = name_of(&bucket, &key)?;
    let mut params = Params::new(query);
    let after = params.take("after")?.map(|text| version_of(&text)).transpose()?;
    let limit = limit_of(&mut params)?;
    let wanted = name.clone();
    let read = move |state: &dyn Source, rights: &Rights| {
        let key = wanted.key.as_str();
        if !rights.may_list_key(Action::ListBucketVersions, key) {
            access::check(rights, &Operation::listing(Action::ListBucketVersions, key, None))?;
        }
        let current =
            query::object(state, &wanted.bucket, &wanted.key)?.map(|current| current.version);
        let limit = rights.page_rows(limit);
        let found = query::versions(state, &wanted.bucket, &wanted.key, after, limit)?;
        let describe = |version: &ObjectVersion| {
            info::object(state, rights, &wanted, version, current == Some(version.version))
        };
        Ok((found.iter().map(describe).collect::<Result<Vec<_>, _>>()?, limit))
    };
    let (versions, limit) = access::in_bucket(&api, &caller, &name.bucket, GUARDED, read).await?;
    if versions.is_empty() && after.is_none() {
        return Err(missing::object(&api, &caller, &name, None).await);
    }
    let last = versions.last().filter(|_| versions.len() == limit);
    let next = last.and_then(|last| last.version.clone());
    Ok(Json(api::Versions { versions, next }))
}
