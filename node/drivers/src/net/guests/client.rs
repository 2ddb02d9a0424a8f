//! The client side of a guest protocol: tracks outbound requests until they succeed or fail.
//!
//! Servers limit concurrent requests per guest, so further requests to the same peer are queued.
//! Each request uses one address; `RealNet` tries the others.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use libp2p::request_response::OutboundRequestId;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::oneshot;

use super::{GuestBehaviour, Limits, Request, Response};

/// Outbound requests that callers may be waiting for at once, per protocol.
const REQUESTS_MAX: usize = 64;

/// Delivers the response, or `None` if the request failed.
pub(in crate::net) type Reply = oneshot::Sender<Option<Bytes>>;

/// A request that has not been sent yet.
#[derive(Debug)]
struct QueuedRequest {
    peer: PeerId,
    address: Multiaddr,
    bytes: Bytes,
    reply: Reply,
}

/// The outbound requests of one guest protocol.
#[derive(Debug)]
pub(in crate::net) struct GuestClient {
    outbound_per_peer: usize,
    /// Requests that have been sent. Includes abandoned ones, because they still count against the server's limit.
    in_flight: BTreeMap<OutboundRequestId, (PeerId, Reply)>,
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
        // Drop abandoned requests to make room.
        self.waiting.retain(|waiting| !waiting.reply.is_closed());
        let awaited = self.in_flight.values().filter(|(_, reply)| !reply.is_closed()).count();
        if awaited + self.waiting.len() >= REQUESTS_MAX {
            send_reply(reply, None);
            return;
        }
        self.waiting.push_back(QueuedRequest { peer, address, bytes, reply });
        self.send_queued(guests);
    }

    /// Sends the queued requests that the per-peer limit allows.
    fn send_queued(&mut self, guests: &mut GuestBehaviour) {
        let Self { outbound_per_peer, in_flight, waiting } = self;
        let mut later = VecDeque::with_capacity(waiting.len());
        for next in waiting.drain(..) {
            let sent = in_flight.values().filter(|(peer, _)| *peer == next.peer).count();
            if sent >= *outbound_per_peer {
                later.push_back(next);
            } else if !next.reply.is_closed() {
                let QueuedRequest { peer, address, bytes, reply } = next;
                let request = Request { bytes, permit: None };
                let id = guests.send_request_with_addresses(&peer, request, vec![address]);
                in_flight.insert(id, (peer, reply));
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
        if let Some((_, reply)) = self.in_flight.remove(&id) {
            send_reply(reply, Some(response.bytes));
        }
        self.send_queued(guests);
    }

    pub(in crate::net) fn on_failure(
        &mut self,
        guests: &mut GuestBehaviour,
        id: OutboundRequestId,
    ) {
        if let Some((_, reply)) = self.in_flight.remove(&id) {
            send_reply(reply, None);
        }
        self.send_queued(guests);
    }
}

/// Replies to the caller, which may have stopped waiting.
fn send_reply(reply: Reply, response: Option<Bytes>) {
    let _has_gone = reply.send(response).is_err();
}
