//! `/api/v1/blocks` and `/api/v1/uploads`: block-level reads, and uploads that span several
//! requests.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use node_peer::objects::{block_at_path, join_parts, put_block_for, uploaded_block};
use node_runtime::env::{Disk, Env};
use percent_encoding::percent_decode;
use protocol_api as api;
use protocol_base::limits::{BLOCK_BYTES_MAX, BLOCK_PATH_LENGTH_MAX, DISK_RESERVE_BYTES_MAX};
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{ObjectName, Source};

use super::content::{CidPath, intended_bucket, options, parse_cid, stored_document, upload_of};
use super::named;
use super::objects::{name_of, version_of};
use crate::common::auth::{Caller, GUARDED};
use crate::common::entity::{Entity, Payload};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, body};

/// How long a lease may wait for its commit before the disk is checked.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Reports a full disk instead of timing out. Metadata writes wait for space, and a lease that
/// commits after its client has left simply expires.
async fn unless_disk_is_full<T>(
    api: &Api,
    commit: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    let env = api.node.env();
    let until_full = async {
        loop {
            env.sleep_until(env.now().after(STALL_CHECK_INTERVAL)).await;
            let space = env.disk().metadata_space().await;
            if space.is_ok_and(|space| space.free_bytes < DISK_RESERVE_BYTES_MAX) {
                return;
            }
        }
    };
    tokio::select! {
        biased; // a commit beats the diagnosis
        outcome = commit => outcome,
        () = until_full => {
            let detail = "not enough space: this peer's system disk is full; free space on it or use another peer";
            Err(Fault::new(Kind::Full, detail))
        }
    }
}

/// Downloads one block.
///
/// To read a block of another cluster, set `below` to the comma-separated CIDs on the path from a
/// published root to the block's parent.
///
/// A restricted user always needs that path, as does one whom a bucket policy denies any read.
/// Its root must be published, pinned by the user, or the
/// content of the object that `X-Shoal-Object` names as percent-encoded `BUCKET/KEY`. For an older
/// version of the object, also send `X-Shoal-Version`.
///
/// With `upload`, any user can read back a block that they sent in that unfinished upload.
#[utoipa::path(get, path = "/api/v1/blocks/{cid}", params(("below" = Option<String>, Query), ("upload" = Option<String>, Query),
        ("X-Shoal-Object" = Option<String>, Header), ("X-Shoal-Version" = Option<String>, Header)),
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
    let cid = parse_cid(cid)?;
    let mut params = Params::new(query);
    let above = match params.take("below")? {
        Some(text) => {
            text.split(',').map(|cid| named(cid.parse::<Cid>())).collect::<Result<_, _>>()?
        }
        None => Vec::new(),
    };
    if above.len() > BLOCK_PATH_LENGTH_MAX {
        return Err(Failure::invalid(format!(
            "below must list at most {BLOCK_PATH_LENGTH_MAX} CIDs"
        )));
    }
    let object = object_of(&headers)?;
    let bytes = if let Some(upload) = upload_of(&mut params)? {
        Box::pin(uploaded_block(api.node.objects(), caller.actor(), upload, cid)).await?
    } else if !caller.principal.may_read_any_cid() {
        read_restricted(&api, caller, object, &above, cid).await?
    } else {
        match api.node.block_below(above.clone(), cid).await {
            // Through its object, a missing block is recognised as data loss.
            Err(fault) if fault.kind == Kind::NotFound && object.is_some() => {
                read_restricted(&api, caller, object, &above, cid).await
            }
            found => found,
        }?
    };
    let entity = Entity::immutable(cid, Payload::Block(bytes), "application/vnd.ipld.raw");
    entity.serve(&api, &method, &headers).await
}

/// An object and optionally one of its versions.
pub(super) type ObjectRef = (ObjectName, Option<u64>);

pub(super) fn object_of(headers: &HeaderMap) -> Result<Option<ObjectRef>, Failure> {
    let Some(value) = headers.get(api::OBJECT_HEADER) else { return Ok(None) };
    let text = percent_decode(value.as_bytes()).decode_utf8().unwrap_or_default();
    let (bucket, key) = text
        .split_once('/')
        .ok_or_else(|| Failure::invalid("X-Shoal-Object must be BUCKET/KEY, percent-encoded"))?;
    let version = headers.get(api::VERSION_HEADER);
    let version = version.map(|value| version_of(&String::from_utf8_lossy(value.as_bytes())));
    Ok(Some((name_of(bucket, key)?, version.transpose()?)))
}

/// Reads a block only if it lies below a root that the caller may read.
async fn read_restricted(
    api: &Api,
    caller: Caller,
    object: Option<ObjectRef>,
    above: &[Cid],
    cid: Cid,
) -> Result<Bytes, Fault> {
    let (root, path) = match above.split_first() {
        Some((root, between)) => (*root, [between, &[cid]].concat()),
        None => (cid, Vec::new()),
    };
    let named = object.clone();
    let read = move |state: &dyn Source| match &named {
        Some((name, version)) => caller.principal.may_read_root_of(state, &root, name, *version),
        None => caller.principal.may_read_root(state, &root),
    };
    let detail = match (api.node.meta().read(GUARDED, read).await?, object) {
        (true, _) => match block_at_path(api.node.objects(), root, &path).await? {
            Some(bytes) => return Ok(bytes),
            None => format!("block {cid} is not at the given path below {root}"),
        },
        (false, Some((ObjectName { bucket, key }, _))) => {
            format!("object {bucket}/{key} does not exist or no longer has the content {root}")
        }
        (false, None) => return api.node.remote_block(root, &path).await,
    };
    Err(Fault::new(Kind::NotFound, detail))
}

/// Stores one block of an upload.
///
/// Responds once a write quorum has stored the block durably.
#[utoipa::path(put, path = "/api/v1/blocks/{cid}", request_body = Vec<u8>,
    params(("upload" = String, Query), ("replicas" = Option<u8>, Query),
        ("X-Shoal-Bucket" = Option<String>, Header, description = "The bucket that the upload is for. If it is coded, fragments are written directly")),
    responses((status = 201)))]
pub(super) async fn store(
    State(api): State<Arc<Api>>,
    caller: Caller,
    cid: CidPath,
    Query(query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Failure> {
    // Wrap the body first, so that it is drained even if the request is rejected early.
    let pieces = body::pieces(api.node.env().clone(), body);
    let cid = parse_cid(cid)?;
    let mut params = Params::new(query);
    let upload = upload_of(&mut params)?;
    let options = options(&mut params)?;
    let upload = upload.ok_or_else(|| {
        Failure::invalid("upload=ID is required; start an upload with POST /api/v1/uploads")
    })?;
    let bucket = intended_bucket(&headers)?;
    let bytes = body::whole(pieces, BLOCK_BYTES_MAX as usize).await?;
    put_block_for(api.node.objects(), &caller.actor(), upload, bucket, (cid, bytes), options)
        .await?;
    Ok(StatusCode::CREATED)
}

/// Begins an upload over several requests.
#[utoipa::path(post, path = "/api/v1/uploads",
    params(("ttl_ms" = Option<u64>, Query, description = "Idle time until the upload expires; from 5 minutes (the default) to 7 days")),
    responses((status = 201, body = api::UploadBegun)))]
pub(super) async fn begin(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<(StatusCode, Json<api::UploadBegun>), Failure> {
    let ttl = Params::new(query).parse("ttl_ms", "a number of milliseconds")?;
    let begin = async {
        match ttl.map(Duration::from_millis) {
            Some(ttl) => api.node.begin_upload_with_ttl(caller.actor(), ttl).await,
            None => api.node.begin_upload(caller.actor()).await,
        }
    };
    let (upload, ttl) = unless_disk_is_full(&api, begin).await?;
    let expires_in_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    Ok((StatusCode::CREATED, Json(api::UploadBegun { upload: upload.to_string(), expires_in_ms })))
}

/// Joins the parts of a file, which were each stored with `POST content?upload=ID`.
///
/// All parts but the last must be a multiple of 1 MiB. The result has the CID of an upload in one
/// request. To keep it, name it with `POST objects/{bucket}/{key}` or pin it.
#[utoipa::path(post, path = "/api/v1/uploads/{id}/join", request_body = api::JoinParts,
    params(("replicas" = Option<u8>, Query)),
    responses((status = 201, body = api::Stored), (status = 409, body = api::Problem)))]
pub(super) async fn join(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    Json(request): Json<api::JoinParts>,
) -> Result<(StatusCode, Json<api::Stored>), Failure> {
    let upload = named(id.parse::<OwnerId>())?;
    let options = options(&mut Params::new(query))?;
    let mut parts = Vec::new();
    for part in request.parts {
        parts.push((named(part.cid.parse::<Cid>())?, part.size));
    }
    let context = caller.objects(&api);
    let actor = caller.actor();
    let joined = join_parts(&context, &actor, upload, &parts, options).await?;
    Ok((StatusCode::CREATED, Json(stored_document(joined))))
}

/// Ends an upload and frees the blocks that no object or pin references.
#[utoipa::path(delete, path = "/api/v1/uploads/{id}", responses((status = 204)))]
pub(super) async fn end(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<StatusCode, Failure> {
    let upload = named(id.parse::<OwnerId>())?;
    unless_disk_is_full(&api, api.node.end_upload(caller.actor(), upload)).await?;
    Ok(StatusCode::NO_CONTENT)
}
