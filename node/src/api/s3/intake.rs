//! Prepares a request body for `s3s`, and bounds what `s3s` holds in memory.
//!
//! Object data is streamed. XML documents and browser uploads are read and checked first.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::{Body, HttpBody as _};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, header as names};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use protocol::Fault;
use protocol::limits::{S3_BUFFER_BYTES_MAX, S3_XML_BYTES_MAX};
use protocol::metadata::s3::{Form, check_schema, hex};
use sha2::{Digest as _, Sha256};

use super::digest::{Declared, Hasher};
use super::error::{Error, Result, error};
use super::fields::{Params, header};
use crate::api::http::body;
use crate::env::real::RealEnv;

/// What all requests together may hold in memory, before the larger ones are refused.
const TOTAL_BYTES_MAX: usize = 256 << 20;

/// What a request may hold regardless of the others.
const GUARANTEED_BYTES: usize = 256 << 10;

/// The subresources of an object that take an XML body.
const OBJECT_DOCUMENTS: [&str; 4] = ["acl", "tagging", "retention", "legal-hold"];

/// The bytes of one request that were received but not yet passed on.
#[derive(Debug)]
pub(super) struct Backlog {
    own: AtomicUsize,
    total: Arc<AtomicUsize>,
}

impl Backlog {
    pub(super) fn new(total: &Arc<AtomicUsize>) -> Arc<Self> {
        Arc::new(Self { own: AtomicUsize::new(0), total: Arc::clone(total) })
    }

    fn add(&self, bytes: usize) -> Result<()> {
        self.total.fetch_add(bytes, Ordering::Relaxed);
        self.own.fetch_add(bytes, Ordering::Relaxed);
        self.check()
    }

    pub(super) fn check(&self) -> Result<()> {
        let own = self.own.load(Ordering::Relaxed);
        if own > S3_BUFFER_BYTES_MAX {
            return Err(error!(EntityTooLarge, "a form or a single chunk can have at most 64 MiB"));
        }
        if own > GUARANTEED_BYTES && self.total.load(Ordering::Relaxed) > TOTAL_BYTES_MAX {
            return Err(error!(SlowDown, "this peer is buffering too many requests; retry later"));
        }
        Ok(())
    }

    pub(super) fn clear(&self) {
        self.total.fetch_sub(self.own.swap(0, Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Returns the body to pass to `s3s`. `has_key` tells whether the request addresses an object.
pub(super) async fn prepare(
    env: &RealEnv,
    request: &mut Parts,
    (params, has_key): (&Params, bool),
    body: Body,
    backlog: &Arc<Backlog>,
) -> Result<s3s::Body> {
    if body.is_end_stream() {
        return Ok(s3s::Body::empty());
    }
    // Fails if the client stalls, and is drained if the request is rejected.
    let pieces = body::pieces(env.clone(), body);
    let headers = &request.headers;
    let is_document = OBJECT_DOCUMENTS.iter().any(|name| params.get(name).is_some());
    let is_data = request.method == Method::PUT && has_key && !is_document;
    let payload_hash = header(headers, "x-amz-content-sha256")?.unwrap_or_default();
    if is_data && payload_hash.starts_with("STREAMING-") {
        // `s3s` collects each chunk before it passes any of it on.
        let backlog = Arc::clone(backlog);
        request.extensions.insert(Arc::clone(&backlog));
        let counted = pieces.map(move |piece| -> std::result::Result<Bytes, s3s::StdError> {
            let bytes = piece?;
            backlog.add(bytes.len()).map_err(|error| error.0)?;
            Ok(bytes)
        });
        return Ok(s3s::Body::http_body_unsync(Body::from_stream(counted)));
    }
    let is_presigned = !headers.contains_key(names::AUTHORIZATION);
    if is_data && (is_presigned || headers.contains_key(names::CONTENT_LENGTH)) {
        return Ok(s3s::Body::http_body_unsync(Body::from_stream(pieces)));
    }

    let boundary = form_boundary(headers).filter(|_| request.method == Method::POST);
    let limit = if boundary.is_some() { S3_BUFFER_BYTES_MAX } else { S3_XML_BYTES_MAX };
    let Some(bytes) = collect(pieces, limit, backlog).await? else {
        return Err(match (is_data, boundary) {
            (true, _) => error!(MissingContentLength, "a body over 4 MiB needs Content-Length"),
            (_, Some(_)) => error!(EntityTooLarge, "a form can have at most 64 MiB"),
            (_, None) => error!(MaxMessageLengthExceeded, "an XML body can have at most 4 MiB"),
        });
    };
    if let Some(boundary) = boundary {
        let form = Form::parse(&bytes, boundary).ok_or_else(|| {
            error!(MalformedPOSTRequest, "the form is malformed, repeats a field or has no file")
        })?;
        request.extensions.insert(form);
    } else if !is_data {
        check_document(headers, params, payload_hash, &bytes)?;
    }
    request.headers.entry(names::CONTENT_LENGTH).or_insert(bytes.len().into());
    Ok(bytes.into())
}

/// Returns `None` if the body has more than `limit` bytes.
async fn collect(
    mut pieces: impl Stream<Item = std::result::Result<Bytes, Fault>> + Unpin,
    limit: usize,
    backlog: &Backlog,
) -> Result<Option<Bytes>> {
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|fault| error!(IncompleteBody, "{fault}"))?;
        if bytes.len() + piece.len() > limit {
            return Ok(None);
        }
        backlog.add(piece.len())?;
        bytes.extend_from_slice(&piece);
    }
    Ok(Some(bytes.into()))
}

/// Returns the boundary of a `multipart/form-data` body. It is empty, and so matches nothing, unless
/// it is the only parameter.
fn form_boundary(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(names::CONTENT_TYPE)?.to_str().ok()?;
    let (media_type, parameter) = value.split_once(';')?;
    let boundary = parameter.trim().strip_prefix("boundary=").filter(|text| !text.contains(';'));
    let is_form = media_type.trim().eq_ignore_ascii_case("multipart/form-data");
    is_form.then(|| boundary.unwrap_or_default().trim_matches('"'))
}

fn check_document(
    headers: &HeaderMap,
    params: &Params,
    payload_hash: &str,
    bytes: &[u8],
) -> Result<()> {
    if payload_hash.len() == 64 && !hex(&Sha256::digest(bytes)).eq_ignore_ascii_case(payload_hash) {
        return Err(Error::payload_mismatch());
    }
    // On completion of a multipart upload, the checksum headers describe the object.
    let declared = match params.get("uploadId") {
        Some(_) => Declared::md5_of(headers)?,
        None => Declared::of(headers)?,
    };
    declared.verify(&Hasher::digest(declared.algorithm, bytes), &HeaderMap::new())?;
    Ok(check_schema(bytes)?)
}
