//! Has a peer verify a request body before it commits.

use std::sync::atomic::Ordering;

use base64::prelude::{BASE64_STANDARD, Engine};
use cli_client::endpoint::{Endpoint, Endpoints};
use cli_client::request::ApiRequest;
use protocol_base::sha256::Digest;
use protocol_base::{Cid, Fault, Kind};

use super::source::Source;

/// Returns `source` in a form that can be hashed before it is sent. Returns `None` for a long stream on
/// connections that cannot alter it, where a temporary copy would gain nothing.
pub async fn hashable(endpoints: &Endpoints, source: &Source) -> Result<Option<Source>, Fault> {
    if !source.is_long_stream() {
        return Ok(Some(source.clone()));
    }
    if endpoints.uses_socket() || endpoints.all().iter().all(Endpoint::is_https) {
        return Ok(None);
    }
    source.spooled().await.map(Some)
}

/// Calls `send` with `request` and the CID that its body must have, which the peer computes anyway.
/// An older peer rejects that parameter, and gets the body's `sha256` instead.
pub async fn send_checked<T>(
    endpoints: &Endpoints,
    request: ApiRequest,
    cid: Cid,
    sha256: impl AsyncFnOnce() -> Result<Digest, Fault>,
    send: impl AsyncFn(ApiRequest) -> Result<T, Fault>,
) -> Result<T, Fault> {
    if !endpoints.needs_digest.load(Ordering::Relaxed) {
        match send(request.clone().parameter("cid", cid)).await {
            Err(fault) if is_unknown_parameter(&fault) => {
                endpoints.needs_digest.store(true, Ordering::Relaxed);
            }
            sent => return sent,
        }
    }
    send(with_digest(request, sha256().await?)).await
}

/// Adds the SHA-256 that the body must have.
pub fn with_digest(request: ApiRequest, sha256: Digest) -> ApiRequest {
    request.header("content-digest", format!("sha-256=:{}:", BASE64_STANDARD.encode(sha256)))
}

/// The message of every release has these words.
fn is_unknown_parameter(fault: &Fault) -> bool {
    fault.kind == Kind::Invalid && fault.detail.contains("query parameter \"cid\"")
}
