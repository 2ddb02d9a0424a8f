//! `/api/v1/objects/{bucket}/{key}`: reads, writes and deletes one object and its metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use node_peer::objects::{
    self, Change, Description, EditAt, edit_with_metadata, new_request, put_body, refer,
    within_quota,
};
use node_services::meta::Freshness;
use protocol_api::{self as api, ObjectOp};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    BucketName, Content, ContentType, ObjectKey, ObjectName, ObjectVersion, Op, Outcome,
    Precondition, Refusal, SettingRefusal, Source, Tag, Tags, Written, query,
};

use super::{
    access, acl, block_reuse, content, disclosure, documents, info, late_edits, missing, named,
    proposed, request_id, user_metadata,
};
use crate::common::auth::{Caller, GUARDED};
use crate::common::conditions::Validators;
use crate::common::entity::Entity;
use crate::common::params::{self, Params};
use crate::common::problem::Failure;
use crate::common::{Api, body, file_details, headers};

/// Header with the version of an object.
const VERSION_HEADER: HeaderName = HeaderName::from_static(api::VERSION_HEADER);
/// Header with the user who wrote an object.
const OWNER_HEADER: HeaderName = HeaderName::from_static("x-shoal-owner");
/// Header with one tag of an object.
const TAG_HEADER: HeaderName = HeaderName::from_static("x-shoal-tag");

/// Validates the bucket and key of a request path.
pub(super) fn name_of(bucket: &str, key: &str) -> Result<ObjectName, Failure> {
    Ok(ObjectName { bucket: named(BucketName::new(bucket))?, key: named(ObjectKey::new(key))? })
}

pub(super) fn version_of(text: &str) -> Result<u64, Failure> {
    text.parse().map_err(|_| {
        Failure::invalid(format!("{text:?} is not a valid version (expected a decimal number)"))
    })
}

/// Applies the header of a mounted folder.
fn mark_mount(caller: Caller, headers: &HeaderMap) -> Caller {
    if headers.contains_key(api::MOUNT_HEADER) { caller.on_drive() } else { caller }
}

/// Collects the actor, request id and precondition of a write.
fn change_of(
    api: &Api,
    caller: &Caller,
    name: ObjectName,
    headers: &HeaderMap,
) -> Result<Change, Failure> {
    let request = match params::request_id(headers)? {
        Some(request) => request,
        None => new_request(api.node.env()),
    };
    let precondition = params::precondition(headers)?;
    Ok(Change { actor: caller.actor(), request, name, precondition })
}

/// Uploads the request body as an object.
#[utoipa::path(put, path = "/api/v1/objects/{bucket}/{*key}", request_body = Vec<u8>,
    params(("replicas" = Option<u8>, Query), ("chunker" = Option<String>, Query),
        ("cid" = Option<String>, Query, description = "The root CID that the body must have"),
        ("public" = Option<bool>, Query), ("tag" = Option<Vec<String>>, Query),
        ("edit_of" = Option<String>, Query, description = "`VERSION/KEY` of the edit's base; the write fails if it would gain readers"),
        ("metadata" = Option<Vec<String>>, Query, description = "User metadata as `NAME=VALUE`; can be repeated")),
    responses((status = 200, body = api::ObjectSchema), (status = 201, body = api::ObjectSchema),
        (status = 412, body = api::Problem)))]
pub(super) async fn put(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    // Wrap the body first, so that it is drained even if the request is rejected early.
    let pieces = body::pieces(api.node.env().clone(), body);
    let caller = mark_mount(caller, &headers);
    let mut params = Params::new(query);
    let options = content::options(&mut params)?;
    let expected = params.parse("cid", "a CID")?;
    let description = Description {
        content_type: content_type_of(&key, params::content_type(&headers)?)?,
        tags: named(Tags::new(params::pairs("tag", params.take_all("tag"))?))?,
        public: params.flag("public")?.unwrap_or(false),
    };
    let change = change_of(&api, &caller, name_of(&bucket, &key)?, &headers)?;
    let name = change.name.clone();
    let caller = late_edits::guard(&api, caller, &name, &mut params).await?;
    disclosure::check_precondition(&api, &caller, &name, &change.precondition).await?;
    let pieces = within_quota(api.node.objects(), &change.actor, Some(name.bucket.clone()), pieces);
    let metadata = user_metadata::of_upload(&headers, &mut params)?;
    let body = objects::Body { source: pieces, options, expected };
    let written =
        put_body(&caller.objects(&api), change, description.clone(), metadata.clone(), body)
            .await?;
    let status = if written.replaced.is_some() { StatusCode::OK } else { StatusCode::CREATED };
    let object = documents::written(&name, &written, &description, caller.user());
    // Reading the status would make every upload wait until this peer has applied the write.
    Ok(object_response(status, api::Object { metadata: metadata.into(), ..object }))
}

/// Overwrites part of an object or appends to it.
///
/// Creates a new version that shares all unchanged blocks.
#[utoipa::path(patch, path = "/api/v1/objects/{bucket}/{*key}", request_body = Vec<u8>,
    params(("offset" = Option<u64>, Query), ("append" = Option<bool>, Query),
        ("replicas" = Option<u8>, Query), ("chunker" = Option<String>, Query),
        ("edit_of" = Option<String>, Query, description = "`VERSION/KEY` of the edit's base; the write fails if it would gain readers"),
        ("metadata" = Option<Vec<String>>, Query, description = "User metadata as `NAME=VALUE`; can be repeated")),
    responses((status = 200, body = api::ObjectSchema), (status = 412, body = api::Problem)))]
pub(super) async fn patch(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    let pieces = body::pieces(api.node.env().clone(), body);
    let mut params = Params::new(query);
    let options = content::options(&mut params)?;
    let at = match (params.parse("offset", "a number of bytes")?, params.flag("append")?) {
        (Some(offset), None | Some(false)) => EditAt::Offset(offset),
        (None, Some(true)) => EditAt::End,
        (Some(_), Some(true)) | (None, None | Some(false)) => {
            return Err(Failure::invalid("exactly one of offset=N and append is required"));
        }
    };
    let change = change_of(&api, &caller, name_of(&bucket, &key)?, &headers)?;
    let name = change.name.clone();
    let caller = late_edits::guard(&api, caller, &name, &mut params).await?;
    let pieces = within_quota(api.node.objects(), &change.actor, Some(name.bucket.clone()), pieces);
    let metadata = user_metadata::of_edit(&mut params)?;
    let context = caller.objects(&api);
    let written = edit_with_metadata(&context, change, at, metadata, pieces, options).await;
    let written =
        missing::check_bucket(&api, &caller, &name.bucket, written.map_err(Failure)).await?;
    object_at(&api, &caller, name, written, &Description::default(), true).await
}

/// Downloads an object, or returns its metadata if `meta` is set.
#[utoipa::path(get, path = "/api/v1/objects/{bucket}/{*key}",
    params(("version" = Option<String>, Query), ("meta" = Option<bool>, Query),
        ("download" = Option<String>, Query), ("type" = Option<String>, Query),
        ("text" = Option<String>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 304),
        (status = 404, body = api::Problem), (status = 412, body = api::Problem)))]
pub(super) async fn read(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    method: Method,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let name = name_of(&bucket, &key)?;
    let mut params = Params::new(query);
    let version = params.take("version")?.map(|text| version_of(&text)).transpose()?;
    let meta = params.flag("meta")?.unwrap_or(false);
    let Some((found, info)) = find_version(&api, &caller, &name, version, GUARDED).await? else {
        return Err(missing::object(&api, &caller, &name, version).await);
    };
    let subject = format!("{bucket}/{key}");
    let cid = found.content.as_ref().map(|content| content.root);
    let validators =
        Validators { cid, version: Some(found.version), modified: Some(found.modified) };
    if meta {
        let is_not_modified = validators.is_not_modified(&headers, &subject)?;
        return Ok(object_response(
            if is_not_modified { StatusCode::NOT_MODIFIED } else { StatusCode::OK },
            info,
        ));
    }
    let Some(content) = &found.content else {
        let detail = format!("version {} of {subject} is a delete marker", found.version);
        return Err(Fault::new(Kind::NotFound, detail).into());
    };
    if info.status.customer_key {
        return Err(Fault::from(Refusal::from(SettingRefusal::CustomerKey)).into());
    }
    let mut entity = Entity::object(&name, content, found.modified);
    (entity.validators, entity.headers) = (validators, headers_of(&info));
    let entity = entity.with_download_name(&mut params)?.with_preview_type(&mut params)?;
    entity.serve(&api, &method, &headers).await
}

fn headers_of(object: &api::Object) -> Vec<(HeaderName, String)> {
    let mut headers = vec![(OWNER_HEADER, object.owner.clone())];
    headers.extend(object.version.clone().map(|version| (VERSION_HEADER, version)));
    let tags = object.tags.iter().map(|(name, value)| format!("{name}={value}"));
    headers.extend(tags.map(|tag| (TAG_HEADER, documents::percent_encoded(&tag))));
    headers
}

/// Deletes an object or one of its versions.
///
/// With `version`, preconditions apply to that version.
#[utoipa::path(delete, path = "/api/v1/objects/{bucket}/{*key}",
    params(("version" = Option<String>, Query)),
    responses((status = 200, body = api::Deleted), (status = 412, body = api::Problem)))]
pub(super) async fn delete(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<Json<api::Deleted>, Failure> {
    let caller = mark_mount(caller, &headers);
    let name = name_of(&bucket, &key)?;
    let mut params = Params::new(query);
    let version = params.take("version")?.map(|text| version_of(&text)).transpose()?;
    let precondition = params::precondition(&headers)?;
    disclosure::check_precondition(&api, &caller, &name, &precondition).await?;
    let op = match version {
        None => Op::Delete { bucket: name.bucket, key: name.key, precondition },
        // A retry through another peer must build the same command.
        Some(version) if precondition == Precondition::default() => {
            Op::DeleteVersion { bucket: name.bucket, key: name.key, version }
        }
        Some(version) => {
            Op::DeleteVersionIf { bucket: name.bucket, key: name.key, version, precondition }
        }
    };
    let Outcome::Deleted { version } = proposed(&api, &caller, &headers, op).await? else {
        return Err(documents::unexpected_outcome().into());
    };
    let existed = version.is_some();
    let version = version.map(|version| version.to_string());
    Ok(Json(api::Deleted { bucket, key, version, existed }))
}

/// Copies, moves, restores or names an object, or updates its metadata.
///
/// Setting `public` to false also removes the S3 `public-read` ACL from all versions, even those of a
/// deleted object.
///
/// With `name`, a restricted user need not have sent the blocks of one object that they may read.
/// `X-Shoal-Object` names it as percent-encoded `BUCKET/KEY`, and `X-Shoal-Version` an older version.
#[utoipa::path(post, path = "/api/v1/objects/{bucket}/{*key}", request_body = api::ObjectRequest,
    params(("edit_of" = Option<String>, Query, description = "`VERSION/KEY` of the edit's base; the write fails if it would gain readers"),
        ("X-Shoal-Object" = Option<String>, Header), ("X-Shoal-Version" = Option<String>, Header)),
    responses((status = 200, body = api::ObjectSchema), (status = 412, body = api::Problem)))]
pub(super) async fn act(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    Json(api::ObjectRequest { op, metadata }): Json<api::ObjectRequest>,
) -> Result<Response, Failure> {
    let caller = mark_mount(caller, &headers);
    let name = name_of(&bucket, &key)?;
    let precondition = params::precondition(&headers)?;
    disclosure::check_precondition(&api, &caller, &name, &precondition).await?;
    let caller = late_edits::guard(&api, caller, &name, &mut Params::new(query)).await?;
    let knows_content = !matches!(op, ObjectOp::Set { .. });
    let refers = matches!(op, ObjectOp::Name { .. });
    let op = op_of(name.clone(), op, precondition)?;
    let requested = description_of(&op);
    let metadata = match refers {
        true => Some(user_metadata::with_date(&headers, metadata.unwrap_or_default())?),
        false => metadata,
    };
    let op = user_metadata::attach(op, metadata)?;
    let source = if let Op::Copy { from, .. } | Op::Move { from, .. } = &op { from } else { &name };
    let source_bucket = source.bucket.clone();
    let unpublishes = matches!(op, Op::SetObject { public: Some(false), .. });
    let only_unpublishes =
        unpublishes && matches!(op, Op::SetObject { tags: None, content_type: None, .. });
    let outcome = match refers {
        true => {
            let base = block_reuse::base_of(&api, &caller, &headers).await?;
            let context = caller.objects(&api);
            let request = request_id(&api, &headers)?;
            refer(&context, caller.actor(), request, op, base).await.map_err(Failure)
        }
        false => proposed(&api, &caller, &headers, op).await,
    };
    if only_unpublishes
        && matches!(&outcome, Err(Failure(fault)) if fault.kind == Kind::NotFound)
        && let Some(marker) = acl::revoke_deleted(&api, &caller, &name, &headers).await?
    {
        return Ok(object_response(StatusCode::OK, marker));
    }
    let Outcome::Written(written) =
        missing::check_bucket(&api, &caller, &source_bucket, outcome).await?
    else {
        return Err(documents::unexpected_outcome().into());
    };
    if unpublishes {
        acl::revoke_versions(&api, &caller, &name).await?;
    } else if requested.public && written.replaced.is_none() && !refers {
        // A locked version is published in place, so its number does not identify the change.
        api.node.meta().read(Freshness::Latest, |_| Ok(())).await?;
    }
    object_at(&api, &caller, name, written, &requested, knows_content).await
}

fn op_of(name: ObjectName, op: ObjectOp, precondition: Precondition) -> Result<Op, Failure> {
    let tags_of = |tags: BTreeMap<String, String>| named(Tags::new(tags));
    let type_of = |text: String| named(ContentType::new(&text));
    let ObjectName { bucket, key } = name.clone();
    Ok(match op {
        ObjectOp::Copy { from, tags, content_type } => Op::Copy {
            version: from.version.as_deref().map(version_of).transpose()?,
            from: name_of(&from.bucket, &from.key)?,
            to: name,
            from_precondition: Precondition::default(),
            to_precondition: precondition,
            tags: tags.map(tags_of).transpose()?,
            content_type: content_type.map(type_of).transpose()?,
        },
        ObjectOp::Move { from } => Op::Move {
            from: name_of(&from.bucket, &from.key)?,
            to: name,
            from_precondition: match &from.version {
                Some(seen) => Precondition::is(Tag::Version(version_of(seen)?)),
                None => Precondition::default(),
            },
            to_precondition: precondition,
        },
        ObjectOp::Restore { version } => {
            Op::Restore { bucket, key, version: version_of(&version)?, precondition }
        }
        ObjectOp::Name { cid, upload, size, tags, content_type, public } => Op::Put {
            bucket,
            key,
            content: Content {
                root: named(cid.parse::<protocol_base::Cid>())?,
                size,
                content_type: content_type_of(name.key.as_str(), content_type)?,
                upload: named(upload.parse::<protocol_base::OwnerId>())?,
            },
            tags: tags_of(tags)?,
            public,
            precondition,
            create_bucket: true,
        },
        ObjectOp::Set { tags, content_type, public } => Op::SetObject {
            bucket,
            key,
            tags: tags.map(tags_of).transpose()?,
            content_type: content_type.map(type_of).transpose()?,
            public,
            precondition,
        },
    })
}

/// Returns the given or the current version of an object, and its document.
pub(super) async fn find_version(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
    version: Option<u64>,
    freshness: Freshness,
) -> Result<Option<(ObjectVersion, api::Object)>, Failure> {
    let wanted = name.clone();
    let read = move |state: &dyn Source, rights: &Rights| {
        let current = query::object(state, &wanted.bucket, &wanted.key)?;
        let is_current = |found: &ObjectVersion| {
            current.as_ref().is_some_and(|current| current.version == found.version)
        };
        let found = match version {
            None => current.clone(),
            Some(version) => query::version(state, &wanted.bucket, &wanted.key, version)?,
        };
        let key = wanted.key.as_str();
        let tags = found.as_ref().map(|found| &found.tags);
        let read = |action| Operation::on_object(action, key).with_existing_tags(tags);
        let is_allowed = match &found {
            Some(found) => is_current(found) && rights.allows(&read(Action::GetObject)),
            // A user who may list the key could see that it is missing.
            None => {
                version.is_none()
                    && rights.allows(&Operation::listing(Action::ListBucket, key, None))
            }
        };
        // The refusal depends only on the request, so it does not reveal the current version.
        if !is_allowed {
            access::check(rights, &read(Action::GetObject.versioned(version.is_some())))?;
        }
        let Some(found) = found else { return Ok(None) };
        let info = info::object(state, rights, &wanted, &found, is_current(&found))?;
        Ok(Some((found, info)))
    };
    access::in_bucket(api, caller, &name.bucket, freshness, read).await
}

/// Responds with a version that was just written. Its number is a log index, so the read waits for
/// that entry. If later writes have already trimmed the version, it is described from `requested`,
/// the metadata in the request. `knows_content` says whether the request supplied or read the content.
async fn object_at(
    api: &Api,
    caller: &Caller,
    name: ObjectName,
    written: Written,
    requested: &Description,
    knows_content: bool,
) -> Result<Response, Failure> {
    let version = written.version;
    let object = match find_version(api, caller, &name, Some(version), Freshness::Since(version))
        .await
    {
        Ok(Some((_, info))) => info,
        Err(Failure(fault)) if ![Kind::Denied, Kind::NotFound].contains(&fault.kind) => {
            return Err(fault.into());
        }
        // The user may be allowed to write but not to read.
        unreadable => {
            let mut object = documents::written(&name, &written, requested, caller.user());
            if !knows_content
                && (unreadable.is_err()
                    || !disclosure::may_see_trimmed(api, caller, &name, version).await)
            {
                object.cid = None;
                object.size = 0;
            }
            let current = matches!(unreadable, Err(Failure(fault)) if fault.kind == Kind::Denied);
            api::Object { current, ..object }
        }
    };
    Ok(object_response(StatusCode::OK, object))
}

/// Returns the content type, tags and visibility that a command sets.
fn description_of(op: &Op) -> Description {
    let (tags, content_type, public) = if let Op::Put { tags, content, public, .. } = op {
        (Some(tags), Some(&content.content_type), Some(*public))
    } else if let Op::Copy { tags, content_type, .. } = op {
        (tags.as_ref(), content_type.as_ref(), None)
    } else if let Op::SetObject { tags, content_type, public, .. } = op {
        (tags.as_ref(), content_type.as_ref(), *public)
    } else {
        (None, None, None)
    };
    Description {
        content_type: content_type.cloned().unwrap_or_default(),
        tags: tags.cloned().unwrap_or_default(),
        public: public.unwrap_or_default(),
    }
}

fn object_response(status: StatusCode, object: api::Object) -> Response {
    let etag = object.cid.as_ref().map(|cid| format!("\"{cid}\""));
    let version = object.version.clone();
    let mut response = (status, Json(object)).into_response();
    for (name, value) in [(header::ETAG, etag), (VERSION_HEADER, version)] {
        if let Some(value) = value {
            headers::insert(&mut response, name, &value);
        }
    }
    response
}

fn content_type_of(key: &str, text: Option<String>) -> Result<ContentType, Failure> {
    text.map_or_else(|| Ok(file_details::guess_type(key)), |text| named(ContentType::new(&text)))
}
