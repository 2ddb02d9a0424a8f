//! Sends requests to remote clusters. Responses are untrusted, and the caller must verify them.

use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, Stream, StreamExt as _};
use node_runtime::env::{Env, GuestProtocol, Net};
use protocol_base::limits::SUMMARY_BYTES_MAX;
use protocol_base::{Instant, PeerId};
use protocol_federation::catalog::{CatalogError, OverlayRequest, OverlayResponse};

use super::FederationContext;

/// Timeout for a liveness probe. It exceeds the time for which a busy peer holds a request.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);

/// The time that a pull may take beyond what its bytes need at [`PULL_RATE_MIN`].
const PULL_GRACE: Duration = Duration::from_secs(60);

/// The lowest average rate, in bytes per second, at which a pull keeps its slot.
const PULL_RATE_MIN: u64 = 2 << 10;

/// Bytes after which a pull stops, so that they are charged. The next pull resumes it.
const PULL_BYTES_MAX: u64 = 2 * SUMMARY_BYTES_MAX as u64;

/// The progress of one download of a catalog or summary.
pub(super) struct PullMeter {
    started: Instant,
    pub(super) bytes: u64,
}

impl PullMeter {
    pub(super) const fn new(started: Instant) -> Self {
        Self { started, bytes: 0 }
    }

    /// Returns whether another request may start.
    pub(super) fn may_continue(&self, now: Instant) -> bool {
        let allowed = PULL_GRACE + Duration::from_secs(self.bytes / PULL_RATE_MIN);
        self.bytes < PULL_BYTES_MAX && now.since(self.started) <= allowed
    }
}

/// Why a request produced no usable response.
pub(super) enum RequestError {
    /// No peer responded.
    NoResponse,
    /// The response could not be decoded.
    Malformed(CatalogError),
}

/// Tries each address in turn and returns the responding peer and its response. Returns `None` if
/// there is no valid response.
pub(crate) async fn send_request<E: Env>(
    env: &E,
    addresses: Vec<String>,
    request: &OverlayRequest,
) -> Option<(PeerId, OverlayResponse)> {
    let (peer, response) = send_bytes(env, addresses, request.encode().ok()?).await?;
    Some((peer, OverlayResponse::decode(&response).ok()?))
}

/// Yields the addresses that respond, fastest first. Each probe requests only the peer's own
/// catalog head. Probes run concurrently so that timeouts do not add up.
pub(super) fn probe_all<E: Env>(
    env: &E,
    addresses: Vec<String>,
) -> impl Stream<Item = String> + Send + Unpin + use<E> {
    let probe = |address: String| {
        let env = env.clone();
        async move {
            let request = OverlayRequest::HeadsOf { clusters: Vec::new() };
            send_request(&env, vec![address.clone()], &request).await.map(|_| address)
        }
    };
    let probes: FuturesUnordered<_> = addresses.into_iter().map(probe).collect();
    probes.filter_map(std::future::ready)
}

/// Returns the first address that responds.
pub(super) async fn first_responsive<E: Env>(env: &E, addresses: Vec<String>) -> Option<String> {
    let mut responsive = probe_all(env, addresses);
    env.within(PROBE_TIMEOUT, responsive.next()).await.flatten()
}

/// Sends one request of a catalog pull and counts its bytes.
///
/// # Errors
/// Distinguishes no response from a malformed one, which counts as misbehaviour.
pub(super) async fn send_pull_request<E: Env>(
    context: &FederationContext<E>,
    meter: &mut PullMeter,
    address: String,
    request: &OverlayRequest,
) -> Result<OverlayResponse, RequestError> {
    let request = request.encode().map_err(|_| RequestError::NoResponse)?;
    context.metrics.pull_request_bytes.inc_by(request.len() as u64);
    let reply = send_bytes(&context.env, vec![address], request).await;
    let (_, response) = reply.ok_or(RequestError::NoResponse)?;
    meter.bytes += response.len() as u64;
    context.metrics.pulled_bytes.inc_by(response.len() as u64);
    OverlayResponse::decode(&response).map_err(RequestError::Malformed)
}

async fn send_bytes<E: Env>(
    env: &E,
    addresses: Vec<String>,
    request: Bytes,
) -> Option<(PeerId, Bytes)> {
    env.net().ask_guest(GuestProtocol::Overlay, addresses, request).await.ok()
}
