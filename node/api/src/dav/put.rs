//! PUT. The file changes in one commit, after the whole body is durable.

use std::future::ready;

use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _, stream};
use node_peer::objects::{WriteTerms, put_object_late, within_quota};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::dav::{DavPath, Properties};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::{ContentType, Precondition, Written, query};

use super::call::{Call, DavRequest, DavView};
use super::error::{DavError, Result};
use super::get::media_type;
use crate::common::file_details::marker_type;
use crate::common::headers::insert;

/// The modification time in Unix seconds, which rclone and ownCloud clients send.
const MTIME_HEADER: &str = "x-oc-mtime";

/// The length of a chunked body, which Finder sends.
const EXPECTED_LENGTH: &str = "x-expected-entity-length";

pub(super) async fn file(
    call: &Call,
    pieces: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
) -> Result<Response> {
    let Call { api, request, .. } = call;
    let now = api.node.env().wall();
    let plan = move |view: &DavView<'_>| terms(view, now);
    // Local state may be stale, so reject only after a linearizable read.
    if call.read(Freshness::Local, plan).await.is_err() {
        call.read(Freshness::Latest, plan).await?;
    }
    let name = request.path.object()?;
    let actor = request.caller.actor();
    let pieces = with_length(pieces, length(request, EXPECTED_LENGTH)?);
    let pieces = within_quota(api.node.objects(), &actor, Some(name.bucket.clone()), pieces);
    // The file may be locked or its folder deleted while the body arrives.
    let latest = call.read(Freshness::Latest, plan);
    let context = request.caller.objects(api);
    let written = Box::pin(put_object_late(&context, actor, name, pieces, latest)).await?;
    let status =
        if written.replaced.is_some() { StatusCode::NO_CONTENT } else { StatusCode::CREATED };
    let mut response = (status, [(header::ETAG, format!("\"{}\"", written.root))]).into_response();
    if request.headers.contains_key(MTIME_HEADER) {
        insert(&mut response, HeaderName::from_static(MTIME_HEADER), "accepted");
    }
    Ok(response)
}

fn terms(view: &DavView<'_>, now: WallTime) -> Result<WriteTerms> {
    let request = view.request;
    let path = &view.request.path;
    let tree = view.tree_for_write(path)?;
    let old = tree.occupant(path)?;
    if path.is_folder() || old.as_ref().is_some_and(|old| old.path.is_folder()) {
        let detail = format!("{path} names a folder; PUT stores only files");
        return Err(DavError::Status(StatusCode::METHOD_NOT_ALLOWED, detail));
    }
    let precondition = view.check_conditions(old.as_ref())?;
    view.check_unlocked(path)?;
    if let Some(size) = length(request, EXPECTED_LENGTH)?.or(length(request, "content-length")?) {
        query::check_size(view.state, &request.caller.user().name, path.bucket(), size)??;
    }
    let stated = request.header("content-type")?.filter(|text| !text.is_empty());
    let stated = stated.map(ContentType::new).transpose();
    let stated = stated.map_err(|error| DavError::new(Kind::Invalid, error.to_string()))?;
    let tags = old.as_ref().map(|old| tree.kept_tags(old)).unwrap_or_default();
    let mut properties = old.map(|old| old.properties.for_new_content()).unwrap_or_default();
    // A version's own time would change with each rename and each change of a property.
    match request.header(MTIME_HEADER)? {
        Some(text) => properties.parse_modified(text)?,
        None => properties.set_modified(now),
    }
    let content_type = media_type(path, &stated.unwrap_or_default());
    Ok(WriteTerms { precondition, content_type, tags, metadata: properties.into_metadata()? })
}

fn length(request: &DavRequest, name: &'static str) -> Result<Option<u64>> {
    let length = request.header(name)?.map(str::parse::<u64>).transpose();
    length.map_err(|_| DavError::new(Kind::Invalid, format!("header {name} is not a number")))
}

/// Fails a body whose length is not the expected one. Some proxies forward a chunked body as an
/// empty one, which would otherwise replace the file.
fn with_length(
    pieces: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    expected: Option<u64>,
) -> impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static {
    Box::pin(stream::try_unfold((pieces, 0_u64), move |(mut pieces, size)| async move {
        let piece = pieces.try_next().await?;
        let size = size + piece.as_ref().map_or(0, Bytes::len) as u64;
        match expected {
            Some(expected) if size > expected || (piece.is_none() && size < expected) => {
                let detail = format!(
                    "the body does not have the {expected} bytes of X-Expected-Entity-Length"
                );
                Err(Fault::new(Kind::Invalid, detail))
            }
            Some(_) | None => Ok(piece.map(|piece| (piece, (pieces, size)))),
        }
    }))
}

/// Stores an empty file or a folder's marker.
pub(super) async fn empty(
    call: &Call,
    path: &DavPath,
    mut properties: Properties,
    precondition: Precondition,
) -> Result<Written> {
    let Call { api, request, .. } = call;
    if properties.modified().is_none() {
        properties.set_modified(api.node.env().wall());
    }
    let content_type = match path.is_folder() {
        true => marker_type(),
        false => media_type(path, &ContentType::default()),
    };
    let metadata = properties.into_metadata()?;
    let terms = WriteTerms { precondition, content_type, metadata, ..WriteTerms::default() };
    let context = request.caller.objects(api);
    let actor = request.caller.actor();
    let terms = ready(Ok::<_, DavError>(terms));
    let nothing = stream::empty::<Result<Bytes, Fault>>();
    Box::pin(put_object_late(&context, actor, path.object()?, nothing, terms)).await
}
