//! Reads HTTP responses: converts problem documents to [`Fault`]s, bounds the size of bodies, and
//! verifies blocks.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it has real deadlines, and hashes beside the network"
)]

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use protocol::{Cid, Fault, Kind};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use tokio::time::timeout;

use crate::client::endpoint::{Endpoint, IDLE_TIMEOUT};
use crate::client::refusal::Refusal;

/// The largest response other than a block. It fits a list of 10,000 peers with their addresses.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// The longest error detail to show from a peer.
const DETAIL_CHARS_MAX: usize = 500;

/// Sends a request without a large body, and waits up to `within` for a successful response.
pub(crate) async fn answer(
    peer: &Endpoint,
    doing: &str,
    request: RequestBuilder,
    within: Duration,
) -> Result<Response, Refusal> {
    match timeout(within, request.send()).await {
        Ok(Ok(response)) => accepted(peer, doing, response).await,
        Ok(Err(error)) => Err(peer.request_failed(doing, &error)),
        Err(_) => {
            Err(peer.broken(doing, &format!("no response within {} s", within.as_secs_f32())))
        }
    }
}

/// Returns `response` if its status is a success.
///
/// # Errors
/// The peer's error, with `doing` as its context.
pub(crate) async fn accepted(
    peer: &Endpoint,
    doing: &str,
    response: Response,
) -> Result<Response, Refusal> {
    if response.headers().contains_key(protocol::api::STALE_HEADER) {
        static WARNED: std::sync::Once = std::sync::Once::new();
        WARNED.call_once(|| {
            crate::output::warning(&format!(
                "warning: {peer} has no quorum and served a stale read; recent changes may be missing"
            ));
        });
    }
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
    let document = body(peer, response, ANSWER_BYTES_MAX).await.unwrap_or_default();
    let mut fault = fault_of(status, &document);
    fault.retry_after = fault.retry_after.or(seconds.map(Duration::from_secs));
    fault.detail = format!("cannot {doing}: {peer}: {}", fault.detail);
    fault.detail.extend(redirect);
    if status == StatusCode::UNAUTHORIZED {
        fault.detail = format!("{}; {}", fault.detail, peer.rejection);
        // Fail over, because the token may be valid for another endpoint.
        return Err(Refusal::Answered(fault));
    }
    Err(Refusal::of_answer(fault))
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
    let said = problem.detail.or(problem.title).unwrap_or_else(|| status.to_string());
    let detail: String = said.chars().take(DETAIL_CHARS_MAX).collect();
    Fault { kind, detail, retry_after: problem.retry_after_ms.map(Duration::from_millis) }
}

/// Reads a response body of at most `bytes_max` bytes.
pub(crate) async fn body(
    peer: &Endpoint,
    mut response: Response,
    bytes_max: usize,
) -> Result<Bytes, Refusal> {
    let doing = "read the response";
    let expected = response.content_length().and_then(|bytes| usize::try_from(bytes).ok());
    let mut whole = BytesMut::with_capacity(expected.unwrap_or(0).min(bytes_max));
    loop {
        let piece = match timeout(IDLE_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(piece))) => piece,
            Ok(Ok(None)) => return Ok(whole.freeze()),
            Ok(Err(error)) => return Err(peer.broken(doing, &innermost(&error))),
            Err(_) => return Err(peer.broken(doing, &"the transfer stalled")),
        };
        if whole.len() + piece.len() > bytes_max {
            return Err(peer.broken(doing, &format!("the response exceeds {bytes_max} bytes")));
        }
        whole.extend_from_slice(&piece);
    }
}

/// Parses a response body as JSON. An empty body counts as `null`.
///
/// # Errors
/// A refusal if the body has another format, as when the endpoint is not a Shoal peer.
pub(crate) async fn json_body<T: serde::de::DeserializeOwned>(
    peer: &Endpoint,
    doing: &str,
    response: Response,
) -> Result<T, Refusal> {
    let bytes = body(peer, response, ANSWER_BYTES_MAX).await?;
    let text: &[u8] = if bytes.is_empty() { b"null" } else { &bytes };
    serde_json::from_slice(text).map_err(|error| {
        let detail = format!("cannot {doing}: unexpected response from {peer}: {error}; check that the endpoint is a Shoal peer");
        Refusal::Answered(Fault::new(Kind::Internal, detail))
    })
}

/// Returns `bytes` if they hash to `cid`. Hashing runs on a blocking thread, so transfers continue.
pub(crate) async fn verified(peer: &Endpoint, cid: Cid, bytes: Bytes) -> Result<Bytes, Refusal> {
    let hashed = tokio::task::spawn_blocking(move || (Cid::of(cid.codec(), &bytes), bytes)).await;
    let (found, bytes) = hashed.map_err(|error| {
        Refusal::Final(Fault::new(Kind::Internal, format!("cannot verify block {cid}: {error}")))
    })?;
    if found == cid {
        return Ok(bytes);
    }
    let detail = format!("block {cid} from {peer} is corrupt: its bytes hash to {found}");
    Err(Refusal::Answered(Fault::new(Kind::Corrupt, detail)))
}

/// Returns the root cause of an error. The outer layers add no information.
pub(crate) fn innermost(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(below) = cause.source() {
        cause = below;
    }
    if error.is_connect() && error.is_timeout() {
        return "the connection timed out".to_owned();
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::Kind;
    use reqwest::StatusCode;

    use super::fault_of;

    #[test]
    fn a_problem_document_decides_and_else_the_status() {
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
        assert_eq!(fault_of(StatusCode::NOT_FOUND, long.as_bytes()).detail.len(), 500);
    }
}
