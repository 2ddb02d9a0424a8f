//! Reads HTTP responses: converts problem documents to [`Fault`]s, bounds the size of bodies, and
//! verifies blocks.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it uses real timeouts and hashes on blocking threads"
)]

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cli_base::chunk_hash;
use cli_base::output;
use protocol_base::{Cid, Fault, Kind};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use tokio::time::timeout;

use crate::endpoint::{Endpoint, IDLE_TIMEOUT};
use crate::error::EndpointError;

/// The largest response other than a block. It fits a list of 10,000 peers with their addresses.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// The longest error detail to show from a peer.
const DETAIL_CHARS_MAX: usize = 800;

/// The limit for a detail that ends with the reply to a friend's ticket, which must stay whole.
const DETAIL_WITH_REPLY_CHARS_MAX: usize = 5_000;

/// The remedy for a request that a peer does not understand.
const OLDER_PEER: &str = "this peer runs an older version, so upgrade it or use another endpoint";

static ONE_SITE_WRITES: AtomicU64 = AtomicU64::new(0);

/// Returns how many of this process's writes a cluster has stored at only one of its sites.
pub fn one_site_writes() -> u64 {
    ONE_SITE_WRITES.load(Ordering::Relaxed)
}

/// Sends a request without a large body, and waits up to `time_limit` for a successful response.
pub(crate) async fn send_request(
    peer: &Endpoint,
    operation: &str,
    request: RequestBuilder,
    time_limit: Duration,
) -> Result<Response, EndpointError> {
    let response = send_unchecked(peer, operation, request, time_limit).await?;
    check_status(peer, operation, response).await
}

/// Like [`send_request`], but returns the response whatever its status.
pub(crate) async fn send_unchecked(
    peer: &Endpoint,
    operation: &str,
    request: RequestBuilder,
    time_limit: Duration,
) -> Result<Response, EndpointError> {
    peer.resolve().await?;
    match timeout(time_limit, request.send()).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(error)) => Err(peer.request_failed(operation, &error)),
        Err(_) => Err(peer.connection_error(
            operation,
            &format!("no response within {} s", time_limit.as_secs_f32()),
        )),
    }
}

/// Returns `response` if its status is a success.
///
/// # Errors
/// The peer's error, with `operation` as its context.
pub async fn check_status(
    peer: &Endpoint,
    operation: &str,
    response: Response,
) -> Result<Response, EndpointError> {
    if response.headers().contains_key(protocol_api::STALE_HEADER) {
        static WARNED: std::sync::Once = std::sync::Once::new();
        peer.stale_reads.fetch_add(1, Ordering::Relaxed);
        WARNED.call_once(|| {
            output::warning(&format!(
                "warning: {peer} has no quorum and served a stale read; recent changes may be missing"
            ));
        });
    }
    if response.headers().contains_key(protocol_api::COPIES_HEADER) {
        static WARNED: std::sync::Once = std::sync::Once::new();
        WARNED.call_once(|| {
            output::warning(
                "warning: a storage peer is offline, so new files have one copy; keep the originals until `shoal cluster status` says that they are safe",
            );
        });
    }
    if response.headers().contains_key(protocol_api::ZONES_HEADER)
        && ONE_SITE_WRITES.fetch_add(1, Ordering::Relaxed) == 0
        && !response.headers().contains_key(protocol_api::COPIES_HEADER)
    {
        output::warning(
            "warning: some new files are at one site only; keep the originals until `shoal cluster status` says that they are safe",
        );
    }
    crate::new_bucket::notice_in(response.headers());
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let seconds = response.headers().get(reqwest::header::RETRY_AFTER);
    let seconds = seconds.and_then(|value| value.to_str().ok()?.parse().ok());
    let location = response.headers().get(reqwest::header::LOCATION);
    let redirect = location.and_then(|value| value.to_str().ok()).map(|location| {
        format!(" (redirect to {location:.200}); redirects are not followed, so correct --endpoint")
    });
    // If the body is lost, the status alone is enough.
    let document = body(peer, response, RESPONSE_BYTES_MAX).await.unwrap_or_default();
    let mut fault = fault_of(status, &document);
    fault.retry_after = fault.retry_after.or(seconds.map(Duration::from_secs));
    fault.detail = if is_about_endpoint(status, &document, &fault) {
        format!("cannot {operation}: {peer}: {}", fault.detail)
    } else {
        in_context(operation, fault.detail)
    };
    fault.detail.extend(redirect);
    if status == StatusCode::UNAUTHORIZED {
        fault.detail = format!("{}; {}", fault.detail, peer.rejection);
        // Fail over, because the token may be valid for another endpoint.
        return Err(EndpointError::Response(fault));
    }
    Err(EndpointError::from_response(fault))
}

/// Returns whether another endpoint might have responded differently, so that the error must say
/// which one was asked. A response without a problem document may come from a proxy.
fn is_about_endpoint(status: StatusCode, document: &[u8], fault: &Fault) -> bool {
    status == StatusCode::UNAUTHORIZED
        || matches!(fault.kind, Kind::Busy | Kind::Unavailable | Kind::Internal)
        || fault.detail.contains("this peer")
        || !serde_json::from_slice(document).is_ok_and(|problem: Problem| problem.kind.is_some())
}

/// Says which operation failed, unless the peer's `detail` starts with the operation's subject.
fn in_context(operation: &str, detail: String) -> String {
    let subject = operation.split_once(' ').map_or(operation, |(_verb, subject)| subject);
    let nouns = ["", "object ", "bucket ", "peer "];
    if nouns.iter().any(|noun| detail.starts_with(&format!("{noun}{subject} "))) {
        return detail;
    }
    format!("cannot {operation}: {detail}")
}

/// The fields of a problem document that the client uses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Problem {
    title: Option<String>,
    detail: Option<String>,
    kind: Option<String>,
    retry_after_ms: Option<u64>,
}

/// Builds the error from the problem document, and falls back on the status for missing fields.
fn fault_of(status: StatusCode, document: &[u8]) -> Fault {
    let problem: Problem = serde_json::from_slice(document).unwrap_or_default();
    let kind = problem.kind.as_deref().and_then(Kind::from_name).unwrap_or(match status.as_u16() {
        401 | 403 => Kind::Denied,
        404 => Kind::NotFound,
        409 => Kind::Conflict,
        412 => Kind::Precondition,
        429 => Kind::Busy,
        502 => Kind::Corrupt,
        503 | 504 => Kind::Unavailable,
        507 => Kind::Full,
        400..500 => Kind::Invalid,
        _ => Kind::Internal,
    });
    let message = problem.detail.or(problem.title).unwrap_or_else(|| status.to_string());
    let has_reply = message.contains(protocol_base::invite::REPLY_PREFIX);
    let chars_max = if has_reply { DETAIL_WITH_REPLY_CHARS_MAX } else { DETAIL_CHARS_MAX };
    let mut detail: String = message.chars().take(chars_max).collect();
    if detail.starts_with("no route matches") || detail.starts_with("unknown query parameter") {
        detail += &format!("; {OLDER_PEER}");
    } else if detail.contains("unknown field `") {
        // Some commands send a document that the user wrote.
        detail += &format!("; unless that field is misspelt, {OLDER_PEER}");
    }
    Fault { kind, detail, retry_after: problem.retry_after_ms.map(Duration::from_millis) }
}

/// Reads a response body of at most `bytes_max` bytes.
pub async fn body(
    peer: &Endpoint,
    mut response: Response,
    bytes_max: usize,
) -> Result<Bytes, EndpointError> {
    let operation = "read the response";
    let expected = response.content_length().and_then(|bytes| usize::try_from(bytes).ok());
    let mut buffer = BytesMut::with_capacity(expected.unwrap_or(0).min(bytes_max));
    loop {
        let piece = match timeout(IDLE_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(piece))) => piece,
            Ok(Ok(None)) => return Ok(buffer.freeze()),
            Ok(Err(error)) => return Err(peer.connection_error(operation, &root_cause(&error))),
            Err(_) => return Err(peer.connection_error(operation, &"the transfer stalled")),
        };
        if buffer.len() + piece.len() > bytes_max {
            return Err(peer
                .connection_error(operation, &format!("the response exceeds {bytes_max} bytes")));
        }
        buffer.extend_from_slice(&piece);
    }
}

/// Parses a response body as JSON. An empty body counts as `null`.
///
/// # Errors
/// Fails if the body has another format, as when the endpoint is not a Shoal peer.
pub async fn json_body<T: serde::de::DeserializeOwned>(
    peer: &Endpoint,
    operation: &str,
    response: Response,
) -> Result<T, EndpointError> {
    let bytes = body(peer, response, RESPONSE_BYTES_MAX).await?;
    let text: &[u8] = if bytes.is_empty() { b"null" } else { &bytes };
    serde_json::from_slice(text).map_err(|error| {
        let detail = format!("cannot {operation}: unexpected response from {peer}: {error}; check that the endpoint is a Shoal peer");
        EndpointError::Response(Fault::new(Kind::Internal, detail))
    })
}

/// Returns `bytes` if they hash to `cid`. A large block is hashed on a blocking thread, so transfers continue.
pub(crate) async fn verify_block(
    peer: &Endpoint,
    cid: Cid,
    bytes: Bytes,
    transfer: Option<Cid>,
) -> Result<Bytes, EndpointError> {
    let is_small = bytes.len() < chunk_hash::REMEMBERED_BYTES_MIN;
    let hash = move || (chunk_hash::concurrent_cid(cid.codec(), &bytes, transfer), bytes);
    let hashed = if is_small { Ok(hash()) } else { tokio::task::spawn_blocking(hash).await };
    let (found, bytes) = hashed.map_err(|error| {
        EndpointError::Final(Fault::new(
            Kind::Internal,
            format!("cannot verify block {cid}: {error}"),
        ))
    })?;
    if found == cid {
        return Ok(bytes);
    }
    let detail = format!("block {cid} from {peer} is corrupt: its bytes hash to {found}");
    Err(EndpointError::Response(Fault::new(Kind::Corrupt, detail)))
}

/// Returns the root cause of an error. The outer layers add no information.
pub fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    if error.is_connect() && error.is_timeout() {
        return "the connection timed out".to_owned();
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::Kind;
    use reqwest::StatusCode;

    use super::fault_of;

    #[test]
    fn problem_document_overrides_the_status_code() {
        let document = br#"{"type":"x","title":"t","status":507,"detail":"no room","kind":"full"}"#;
        let fault = fault_of(StatusCode::INSUFFICIENT_STORAGE, document);
        assert_eq!((fault.kind, fault.detail.as_str()), (Kind::Full, "no room"));
        let busy =
            fault_of(StatusCode::INTERNAL_SERVER_ERROR, br#"{"kind":"busy","retry_after_ms":7}"#);
        assert_eq!((busy.kind, busy.retry_after), (Kind::Busy, Some(Duration::from_millis(7))));
        for kind in Kind::ALL {
            let status = StatusCode::from_u16(kind.http_status()).unwrap();
            assert_eq!(fault_of(status, b"<html>").kind, kind);
        }
        assert_eq!(fault_of(StatusCode::RANGE_NOT_SATISFIABLE, b"").kind, Kind::Invalid);
        let long = format!(r#"{{"detail":"{}"}}"#, "x".repeat(10_000));
        assert_eq!(fault_of(StatusCode::NOT_FOUND, long.as_bytes()).detail.len(), 800);
    }
}
