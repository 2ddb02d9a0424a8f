//! `/api/v1/content`: stores, pins and serves content by its root CID.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use node_peer::objects::{
    self, Root, UploadOptions, Uploaded, pin_body, refer, upload_part_for, within_quota,
};
use protocol_api as api;
use protocol_base::dag::Chunker;
use protocol_base::limits::REPLICAS_MAX;
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{BucketName, Op, Outcome, Source, UserName, query};

use super::block_reuse::base_of;
use super::{documents, info, limit_of, named, proposed, request_id};
use crate::common::auth::{Caller, GUARDED};
use crate::common::entity::{Entity, Payload};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, body};

/// The CID segment of a path, or the error if it is not valid UTF-8.
pub(super) type CidPath = Result<Path<String>, PathRejection>;

pub(super) fn parse_cid(path: CidPath) -> Result<Cid, Failure> {
    let Path(text) = path.map_err(|rejection| Failure::invalid(rejection.body_text()))?;
    text.parse().map_err(|error: protocol_base::cid::CidError| Failure::invalid(error.to_string()))
}

/// Parses the value of a `replicas` parameter.
pub(super) fn replicas(text: &str) -> Result<ReplicaCount, Failure> {
    let count = text.parse().ok().and_then(ReplicaCount::new);
    count.ok_or_else(|| {
        Failure::invalid(format!("replicas={text:?} must be a number from 1 to {REPLICAS_MAX}"))
    })
}

/// Takes the `chunker` and `replicas` parameters.
pub(super) fn options(params: &mut Params) -> Result<UploadOptions, Failure> {
    let chunker = match params.take("chunker")?.as_deref() {
        None | Some("fixed") => Chunker::Fixed,
        Some("fastcdc") => Chunker::FastCdc,
        Some(text) => {
            return Err(Failure::invalid(format!("chunker={text:?} must be fixed or fastcdc")));
        }
    };
    let replicas = params.take("replicas")?.map(|text| replicas(&text)).transpose()?;
    Ok(UploadOptions { replicas, chunker })
}

/// Takes the `upload` parameter, which names a multi-request upload.
pub(super) fn upload_of(params: &mut Params) -> Result<Option<OwnerId>, Failure> {
    let upload: Option<OwnerId> =
        params.parse("upload", "the id of an upload (32 hexadecimal digits)")?;
    match upload {
        Some(OwnerId::REPAIR) => Err(Failure::invalid("upload must not be all zeros")),
        upload => Ok(upload),
    }
}

/// Returns the bucket for which a part of an upload is meant.
pub(super) fn intended_bucket(headers: &HeaderMap) -> Result<Option<BucketName>, Failure> {
    let Some(value) = headers.get(api::BUCKET_HEADER) else { return Ok(None) };
    Ok(Some(named(String::from_utf8_lossy(value.as_bytes()).parse::<BucketName>())?))
}

pub(super) fn stored_document(Uploaded { root, blocks }: Uploaded) -> api::Stored {
    api::Stored { cid: root.cid.to_string(), size: root.size, dag_bytes: root.dag_bytes, blocks }
}

/// Stores unnamed content and returns its root CID.
///
/// Responds once the content is durable. Without `upload`, the content stays pinned until it is
/// deleted.
#[utoipa::path(post, path = "/api/v1/content", request_body = Vec<u8>,
    params(("replicas" = Option<u8>, Query), ("chunker" = Option<String>, Query), ("upload" = Option<String>, Query),
        ("cid" = Option<String>, Query, description = "The root CID that the body must have. It cannot be combined with `upload`"),
        ("X-Shoal-Bucket" = Option<String>, Header, description = "The bucket that the upload is for. If it is coded, fragments are written directly")),
    responses((status = 201, body = api::Stored)))]
pub(super) async fn store(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    // Wrap the body first, so that it is drained even if the request is rejected early.
    let pieces = body::pieces(api.node.env().clone(), body);
    let mut params = Params::new(query);
    let options = options(&mut params)?;
    let upload = upload_of(&mut params)?;
    let expected = params.parse("cid", "a CID")?;
    let stored = match upload {
        Some(_) if expected.is_some() => {
            let detail = "cid cannot be combined with upload; compare the CID in the response";
            return Err(Failure::invalid(detail));
        }
        Some(upload) => {
            let bucket = intended_bucket(&headers)?;
            upload_part_for(api.node.objects(), &caller.actor(), upload, bucket, pieces, options)
                .await?
        }
        None => {
            let request = request_id(&api, &headers)?;
            let pieces = within_quota(api.node.objects(), &caller.actor(), None, pieces);
            let body = objects::Body { source: pieces, options, expected };
            pin_body(api.node.objects(), caller.actor(), request, body).await?
        }
    };
    let response = stored_document(stored);
    let location = format!("/api/v1/content/{}", response.cid);
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], Json(response)).into_response())
}

/// Pins a root whose blocks were uploaded one by one.
///
/// A restricted user must have sent every block in an upload that has not ended.
#[utoipa::path(put, path = "/api/v1/content/{cid}",
    params(("upload" = String, Query), ("size" = u64, Query)), responses((status = 201)))]
pub(super) async fn pin(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let root = parse_cid(cid)?;
    let mut params = Params::new(query);
    let upload = upload_of(&mut params)?;
    let size = params.parse("size", "a number of bytes")?;
    let (Some(upload), Some(size)) = (upload, size) else {
        return Err(Failure::invalid("upload=ID and size=N are required"));
    };
    let op = Op::Pin { root, size, upload };
    refer(&caller.objects(&api), caller.actor(), request_id(&api, &headers)?, op, None).await?;
    Ok(StatusCode::CREATED)
}

/// Copies another cluster's published file or directory into an upload.
///
/// To keep the content, name it with `POST objects/{bucket}/{key}` or pin it.
#[utoipa::path(post, path = "/api/v1/content/{cid}/import",
    params(("upload" = String, Query), ("replicas" = Option<u8>, Query),
        ("X-Shoal-Object" = Option<String>, Header, description = "A local object, as percent-encoded BUCKET/KEY, whose blocks need not be fetched")),
    responses((status = 200, body = api::Imported), (status = 404, body = api::Problem)))]
pub(super) async fn import(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
) -> Result<Json<api::Imported>, Failure> {
    let root = parse_cid(cid)?;
    let mut params = Params::new(query);
    let upload = upload_of(&mut params)?;
    let replicas = params.take("replicas")?.map(|text| replicas(&text)).transpose()?;
    let upload = upload.ok_or_else(|| {
        Failure::invalid("upload=ID is required; start an upload with POST /api/v1/uploads")
    })?;
    let options = UploadOptions { replicas, ..UploadOptions::default() };
    let basis = base_of(&api, &caller, &headers).await?.map(|base| base.root);
    let (size, listed) = api.node.import_over(basis, caller.actor(), root, upload, options).await?;
    let (content_type, tags) = listed.map(|listed| (listed.content_type, listed.tags)).unzip();
    let cid = root.to_string();
    Ok(Json(api::Imported { cid, size, content_type, tags: tags.unwrap_or_default() }))
}

/// Lists pinned content. A restricted user sees only their own pins.
#[utoipa::path(get, path = "/api/v1/content",
    params(("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::Listing)))]
pub(super) async fn pins(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Listing>, Failure> {
    let mut params = Params::new(query);
    let after = match params.take("after")? {
        Some(text) => Some(pin_after(&text)?),
        None => None,
    };
    let limit = limit_of(&mut params)?;
    let read = move |state: &dyn Source| {
        let after = after.as_ref().map(|(root, user)| (root, user));
        let found = caller.principal.pins(state, after, limit)?;
        let next = found.last().filter(|_| found.len() == limit).map(|(last, _)| last);
        let next = next.map(|last| format!("{}/{}", last.root, last.user));
        let objects = found.iter().map(|pin| info::pin(state, pin)).collect::<Result<_, _>>()?;
        Ok(api::Listing { objects, prefixes: Vec::new(), next })
    };
    Ok(Json(api.node.meta().read(GUARDED, read).await?))
}

/// Parses the `ROOT/USER` cursor of a pin listing.
fn pin_after(text: &str) -> Result<(Cid, UserName), Failure> {
    let (root, user) = text.split_once('/').ok_or_else(|| {
        Failure::invalid(format!(
            "after={text:?} is invalid; pass the \"next\" value of the previous page"
        ))
    })?;
    Ok((named(root.parse())?, named(UserName::new(user))?))
}

/// Downloads content by its CID, or returns whether it is public if `meta` is set.
///
/// A restricted user can read only their own pins and published content.
#[utoipa::path(get, path = "/api/v1/content/{cid}",
    params(("meta" = Option<bool>, Query), ("download" = Option<String>, Query), ("type" = Option<String>, Query),
        ("text" = Option<String>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 304),
        (status = 404, body = api::Problem), (status = 412, body = api::Problem)))]
pub(super) async fn read(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    Query(query): Query<Vec<(String, String)>>,
    method: Method,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let root = parse_cid(cid)?;
    let mut params = Params::new(query);
    if params.flag("meta")?.unwrap_or(false) {
        let read = move |state: &dyn Source| query::is_public(state, &root);
        let public_cid = api.node.meta().read(GUARDED, read).await?;
        return Ok(Json(api::ContentInfo { cid: root.to_string(), public_cid }).into_response());
    }
    let read = move |state: &dyn Source| caller.principal.may_read_root(state, &root);
    let is_readable = api.node.meta().read(GUARDED, read).await?;
    let payload = if is_readable { Payload::File(Root::Bare(root)) } else { Payload::Remote(root) };
    let entity = Entity::immutable(root, payload, "application/octet-stream");
    let entity = entity.with_download_name(&mut params)?.with_preview_type(&mut params)?;
    entity.serve(&api, &method, &headers).await
}

/// Publishes or unpublishes content that the caller pinned.
///
/// Other clusters can read a published file or directory tree by its CID. It is not listed in the
/// catalog.
#[utoipa::path(patch, path = "/api/v1/content/{cid}", request_body = api::SetContent,
    responses((status = 200, body = api::ObjectSchema), (status = 404, body = api::Problem)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    headers: HeaderMap,
    Json(set): Json<api::SetContent>,
) -> Result<Json<api::Object>, Failure> {
    let root = parse_cid(cid)?;
    proposed(&api, &caller, &headers, Op::SetPin { root, public: set.public }).await?;
    let user = caller.user().name.clone();
    let read = move |state: &dyn Source| {
        query::pin(state, &root, &user)?.map(|pin| info::pin(state, &pin)).transpose()
    };
    let pin = api.node.meta().read(GUARDED, read).await?;
    let pin = pin.ok_or_else(|| {
        Fault::new(Kind::NotFound, format!("content {root} was unpinned by another request"))
    })?;
    Ok(Json(pin))
}

/// Unpins content. Its blocks are freed after the grace period.
#[utoipa::path(delete, path = "/api/v1/content/{cid}", responses((status = 204), (status = 404, body = api::Problem)))]
pub(super) async fn delete(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    let root = parse_cid(cid)?;
    let mut any = false;
    // Only the first command uses the client's request id. Under the same id, later ones would get
    // the first one's stored response.
    let mut headers = headers;
    loop {
        let outcome = proposed(&api, &caller, &headers, Op::Unpin { root }).await?;
        let Outcome::Unpinned { pins, more } = outcome else {
            return Err(documents::unexpected_outcome().into());
        };
        any |= pins > 0;
        if !more {
            break;
        }
        headers = HeaderMap::new();
    }
    if any {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(Fault::new(Kind::NotFound, format!("content {root} is not pinned")).into())
}
