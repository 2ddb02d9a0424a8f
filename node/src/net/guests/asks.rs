//! The client side of a guest protocol: tracks outbound requests until they succeed or fail.
//!
//! Servers limit concurrent requests per guest, so further requests to the same peer are queued.
//! Each request uses one address; `RealNet` tries the others.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use libp2p::request_response::OutboundRequestId;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::oneshot;

use super::{Answer, Guests, Limits, Question};

/// Outbound requests that callers may be waiting for at once, per protocol.
const ASKS_MAX: usize = 64;

/// Delivers the response, or `None` if the request failed.
pub(in crate::net) type Reply = oneshot::Sender<Option<Bytes>>;

/// A request that has not been sent yet.
#[derive(Debug)]
struct Waiting {
    peer: PeerId,
    address: Multiaddr,
    question: Bytes,
    reply: Reply,
}

/// The outbound requests of one guest protocol.
#[derive(Debug)]
pub(in crate::net) struct Asks {
    asked_of_one: usize,
    /// Includes abandoned requests, because they still count against the server's limit.
    under_way: BTreeMap<OutboundRequestId, (PeerId, Reply)>,
    waiting: VecDeque<Waiting>,
}

impl Asks {
    pub(in crate::net) const fn new(limits: &Limits) -> Self {
        let asked_of_one = limits.asked_of_one;
        Self { asked_of_one, under_way: BTreeMap::new(), waiting: VecDeque::new() }
    }

    /// Sends or queues a request. The peer is dialled at `address` unless it is connected.
    pub(in crate::net) fn ask(
        &mut self,
        guests: &mut Guests,
        peer: PeerId,
        address: Multiaddr,
        question: Bytes,
        reply: Reply,
    ) {
        // Drop abandoned requests to make room.
        self.waiting.retain(|waiting| !waiting.reply.is_closed());
        let awaited = self.under_way.values().filter(|(_, reply)| !reply.is_closed()).count();
        if awaited + self.waiting.len() >= ASKS_MAX {
            answer(reply, None);
            return;
        }
        self.waiting.push_back(Waiting { peer, address, question, reply });
        self.go_on(guests);
    }

    /// Sends the queued requests that the per-peer limit allows.
    fn go_on(&mut self, guests: &mut Guests) {
        let Self { asked_of_one, under_way, waiting } = self;
        let mut later = VecDeque::with_capacity(waiting.len());
        for next in waiting.drain(..) {
            let asked = under_way.values().filter(|(peer, _)| *peer == next.peer).count();
            if asked >= *asked_of_one {
                later.push_back(next);
            } else if !next.reply.is_closed() {
                let Waiting { peer, address, question, reply } = next;
                let question = Question { bytes: question, place: None };
                let id = guests.send_request_with_addresses(&peer, question, vec![address]);
                under_way.insert(id, (peer, reply));
            }
        }
        *waiting = later;
    }

    pub(in crate::net) fn answered(
        &mut self,
        guests: &mut Guests,
        id: OutboundRequestId,
        told: Answer,
    ) {
        if let Some((_, reply)) = self.under_way.remove(&id) {
            answer(reply, Some(told.bytes));
        }
        self.go_on(guests);
    }

    pub(in crate::net) fn failed(&mut self, guests: &mut Guests, id: OutboundRequestId) {
        if let Some((_, reply)) = self.under_way.remove(&id) {
            answer(reply, None);
        }
        self.go_on(guests);
    }
}

/// Replies to the caller, which may have stopped waiting.
fn answer(reply: Reply, told: Option<Bytes>) {
    let _has_gone = reply.send(told).is_err();
}
