//! The server side of a guest protocol: admits requests, passes them to the service and collects
//! its responses without blocking the swarm task.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use libp2p::PeerId;
use libp2p::request_response::ResponseChannel;
use node_runtime::env::GuestRequest;
use protocol_base::limits::NON_MEMBER_REQUEST_TIMEOUT;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{debug, error};

use super::limits::THROTTLE_DELAY_MAX;
use super::slots::Slots;
use super::{GuestBehaviour, Limits, RateLimiter, Request, Response};
use crate::net::identity::peer_from_libp2p;

/// A response and its channel, or `None` if the request was dropped.
type Completed = Option<(ResponseChannel<Response>, Response)>;

/// The result of a request, with the peer that sent it.
type Waiting = (PeerId, Completed);

/// Requests awaiting a response, across all guests. They hold at most 16 MiB.
const WAITING_MAX: usize = 256;

/// The inbound requests of one guest protocol.
pub(in crate::net) struct GuestServer {
    rate_limiter: RateLimiter,
    response_bytes_max: usize,
    inbound_per_peer: usize,
    response_permits: Slots,
    /// A reference count per guest. Each request holds a clone until its response is written.
    open: BTreeMap<PeerId, Arc<()>>,
    service: mpsc::Sender<GuestRequest>,
    waiting: FuturesUnordered<BoxFuture<'static, Waiting>>,
}

impl GuestServer {
    pub(in crate::net) fn new(limits: Limits, service: mpsc::Sender<GuestRequest>) -> Self {
        let Limits { response_bytes_max, inbound_per_peer, response_permits, .. } = limits;
        Self {
            rate_limiter: RateLimiter::new(limits, Instant::now()),
            response_bytes_max,
            inbound_per_peer,
            response_permits: Slots::new(response_permits),
            open: BTreeMap::new(),
            service,
            waiting: FuturesUnordered::new(),
        }
    }

    /// Returns whether the request was admitted. Otherwise its stream closes without a response.
    pub(in crate::net) fn take(
        &mut self,
        from: PeerId,
        payload: Request,
        channel: ResponseChannel<Response>,
    ) -> bool {
        let Some(name) = peer_from_libp2p(&from) else { return false };
        if self.open.len() >= WAITING_MAX {
            self.open.retain(|_, open| Arc::strong_count(open) > 1);
        }
        let open = Arc::clone(self.open.entry(from).or_default());
        // The count includes the map's reference and the one just cloned.
        if Arc::strong_count(&open) >= self.inbound_per_peer + 2
            || self.waiting.len() >= WAITING_MAX
        {
            return false;
        }
        let Some(wait) = self.rate_limiter.admits(from, Instant::now()) else { return false };
        // The request has been read, so release its read permit.
        let Request { bytes: payload, permit, .. } = payload;
        drop(permit);
        let service = self.service.clone();
        let response_permits = self.response_permits.clone();
        let response = async move {
            if !wait.is_zero() {
                sleep(wait).await;
            }
            let permit = timeout(THROTTLE_DELAY_MAX, response_permits.acquire()).await.ok()??;
            let (reply, responded) = oneshot::channel();
            service.try_send(GuestRequest { from: name, payload, reply }).ok()?;
            let bytes = timeout(NON_MEMBER_REQUEST_TIMEOUT, responded).await.ok()?.ok()?;
            Some((channel, Response { bytes, permit: Some(permit), open }))
        };
        self.waiting.push(Box::pin(async move { (from, response.await) }));
        true
    }

    pub(in crate::net) fn has_pending(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Waits for the next request to finish. Cancel-safe.
    pub(in crate::net) async fn next(&mut self) -> Completed {
        let (from, responded) = self.waiting.next().await?;
        let (channel, response) = responded?;
        if response.bytes.len() > self.response_bytes_max {
            error!(
                bytes = response.bytes.len(),
                "response to a non-member peer is too large to send"
            );
            return None;
        }
        self.rate_limiter.charge(from, response.bytes.len(), Instant::now());
        Some((channel, response))
    }
}

/// Sends the response, if the request produced one.
pub(in crate::net) fn send(guests: &mut GuestBehaviour, responded: Completed) {
    let Some((channel, response)) = responded else { return };
    if guests.send_response(channel, response).is_err() {
        debug!("non-member peer disconnected before the response was sent");
    }
}
