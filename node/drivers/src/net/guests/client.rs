//! The client side of a guest protocol: tracks outbound requests until they succeed or fail.
//!
//! Servers limit concurrent requests per guest, so further requests to the same peer are queued.
//! Each request uses one address; `RealNet` tries the others.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use libp2p::request_response::OutboundRequestId;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::RecvError;
use tokio::time::timeout;

use super::progress::Progress;
use super::{EXCHANGE_TIME_MAX, GuestBehaviour, Limits, Request, Response};

/// Outbound requests that callers may be waiting for at once, per protocol.
const REQUESTS_MAX: usize = 64;

/// Delivers the response, or `None` if the request failed.
type ResponseSender = oneshot::Sender<Option<Bytes>>;

/// The way back to the caller of a request.
#[derive(Debug)]
pub(in crate::net) struct Reply {
    progress: oneshot::Sender<Progress>,
    response: ResponseSender,
}

impl Reply {
    /// Also returns the caller's future. It yields `None` if the request fails or its peer stalls,
    /// and an error if the network has stopped.
    pub(in crate::net) fn channel(
        request_bytes: usize,
    ) -> (Self, impl Future<Output = Result<Option<Bytes>, RecvError>>) {
        let (progress, accepted) = oneshot::channel::<Progress>();
        let (response, responded) = oneshot::channel();
        let outcome = async move {
            let progress = accepted.await?;
            let exchange = progress.unless_stalled(request_bytes, responded);
            timeout(EXCHANGE_TIME_MAX, exchange).await.ok().flatten().unwrap_or(Ok(None))
        };
        (Self { progress, response }, outcome)
    }
}

/// A request that has not been sent yet.
#[derive(Debug)]
struct QueuedRequest {
    peer: PeerId,
    address: Multiaddr,
    bytes: Bytes,
    reply: ResponseSender,
    progress: Progress,
}

/// The outbound requests of one guest protocol.
#[derive(Debug)]
pub(in crate::net) struct GuestClient {
    outbound_per_peer: usize,
    /// Requests that have been sent. Includes abandoned ones, because they still count against the server's limit.
    in_flight: BTreeMap<OutboundRequestId, (PeerId, ResponseSender, Progress)>,
    waiting: VecDeque<QueuedRequest>,
}

impl GuestClient {
    pub(in crate::net) const fn new(limits: &Limits) -> Self {
        let outbound_per_peer = limits.outbound_per_peer;
        Self { outbound_per_peer, in_flight: BTreeMap::new(), waiting: VecDeque::new() }
    }

    /// Sends or queues a request. The peer is dialled at `address` unless it is connected.
    pub(in crate::net) fn request(
        &mut self,
        guests: &mut GuestBehaviour,
        peer: PeerId,
        address: Multiaddr,
        bytes: Bytes,
        reply: Reply,
    ) {
        let earlier = self.in_flight.values().find(|(other, ..)| *other == peer);
        let progress = earlier.map(|(.., progress)| progress.clone()).unwrap_or_default();
        drop(reply.progress.send(progress.clone()));
        let reply = reply.response;
        // Drop abandoned requests to make room.
        self.waiting.retain(|waiting| !waiting.reply.is_closed());
        let awaited = self.in_flight.values().filter(|(_, reply, _)| !reply.is_closed()).count();
        if awaited + self.waiting.len() >= REQUESTS_MAX {
            send_reply(reply, None);
            return;
        }
        self.waiting.push_back(QueuedRequest { peer, address, bytes, reply, progress });
        self.send_queued(guests);
    }

    /// Sends the queued requests that the per-peer limit allows.
    fn send_queued(&mut self, guests: &mut GuestBehaviour) {
        let Self { outbound_per_peer, in_flight, waiting } = self;
        let mut later = VecDeque::with_capacity(waiting.len());
        for next in waiting.drain(..) {
            let sent = in_flight.values().filter(|(peer, ..)| *peer == next.peer).count();
            if sent >= *outbound_per_peer {
                later.push_back(next);
            } else if !next.reply.is_closed() {
                let QueuedRequest { peer, address, bytes, reply, progress } = next;
                let request = Request { bytes, permit: None, progress: progress.clone() };
                let id = guests.send_request_with_addresses(&peer, request, vec![address]);
                in_flight.insert(id, (peer, reply, progress));
            }
        }
        *waiting = later;
    }

    pub(in crate::net) fn on_response(
        &mut self,
        guests: &mut GuestBehaviour,
        id: OutboundRequestId,
        response: Response,
    ) {
        if let Some((_, reply, _)) = self.in_flight.remove(&id) {
            send_reply(reply, Some(response.bytes));
        }
        self.send_queued(guests);
    }

    pub(in crate::net) fn on_failure(
        &mut self,
        guests: &mut GuestBehaviour,
        id: OutboundRequestId,
    ) {
        if let Some((_, reply, _)) = self.in_flight.remove(&id) {
            send_reply(reply, None);
        }
        self.send_queued(guests);
    }
}

/// Replies to the caller, which may have stopped waiting.
fn send_reply(reply: ResponseSender, response: Option<Bytes>) {
    let _has_gone = reply.send(response).is_err();
}
