//! Sends and serves the request by which a member fetches another member's statistics.
//!
//! It travels as an inventory request of a reserved kind. A peer that predates it replies `invalid`
//! at once, whereas it would let an unknown request type time out. The response is JSON, so fields
//! can be added.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_runtime::rpc::{Handler, Rpc};
use protocol_api::{PeerDetails, PeerReport};
use protocol_base::wire::{Class, Reply, Request};
use protocol_base::{Fault, Kind, PeerId};
use tokio::sync::{mpsc, oneshot};

/// Inventory format 1, kind 128.
const REQUEST_BODY: &[u8] = &[1, 128];

/// Requests that may be queued. Further ones wait, bounded by RPC admission.
const QUEUED_MAX: usize = 64;

/// A pending request for this peer's statistics.
pub(crate) type StatsRequest = oneshot::Sender<PeerReport>;

/// Connects the RPC handler to the task that measures this peer. Simulated peers have no such task.
#[derive(Clone, Debug, Default)]
pub struct StatsSource {
    requests: Arc<OnceLock<mpsc::Sender<StatsRequest>>>,
    details: Arc<Mutex<PeerDetails>>,
}

impl StatsSource {
    /// Changes what this peer reports about itself. Each field has one task that sets it.
    pub fn update_details(&self, change: impl FnOnce(&mut PeerDetails)) {
        change(&mut self.details.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Returns what this peer reports about itself.
    #[must_use]
    pub fn details(&self) -> PeerDetails {
        self.details.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the stream of requests, to the first caller only.
    pub fn take_requests(&self) -> Option<mpsc::Receiver<StatsRequest>> {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        self.requests.set(sender).ok().map(|()| receiver)
    }

    /// Returns this peer's statistics, unless it is starting or stopping.
    pub async fn local(&self) -> Option<PeerReport> {
        let (request, response) = oneshot::channel();
        self.requests.get()?.send(request).await.ok()?;
        response.await.ok()
    }

    /// Returns a handler that serves statistics and passes other requests to `inner`.
    pub fn wrap<H: Handler>(&self, inner: H) -> impl Handler + use<H> {
        StatsHandler { source: self.clone(), inner }
    }
}

#[derive(Clone)]
struct StatsHandler<H> {
    source: StatsSource,
    inner: H,
}

impl<H: Handler> Handler for StatsHandler<H> {
    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        if !matches!(&request, Request::Inventory { body } if body == REQUEST_BODY) {
            return self.inner.handle(from, request).await;
        }
        let json = self.source.local().await.and_then(|stats| serde_json::to_vec(&stats).ok());
        json.map(|json| Reply::Inventory { body: json.into() })
            .ok_or_else(|| Fault::new(Kind::Unavailable, "this peer is starting or stopping"))
    }

    fn work(&self, from: PeerId, body: Bytes) {
        self.inner.work(from, body);
    }
}

/// Fetches another member's statistics. Returns `None` if its version has none.
///
/// # Errors
/// The member does not respond.
pub async fn fetch_stats<E: Env>(
    rpc: &Rpc<E>,
    peer: PeerId,
    timeout: Duration,
) -> Result<Option<PeerReport>, Fault> {
    let request = Request::Inventory { body: Bytes::from_static(REQUEST_BODY) };
    match rpc.call(peer, Class::Control, request, timeout).await {
        Ok(Reply::Inventory { body }) => Ok(serde_json::from_slice(&body).ok()),
        Err(fault) if fault.kind != Kind::Invalid => Err(fault),
        Ok(_) | Err(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_request_does_not_collide_with_an_inventory_request() {
        assert!(protocol_blocks::repair::InventoryRequest::decode(super::REQUEST_BODY).is_err());
    }
}
