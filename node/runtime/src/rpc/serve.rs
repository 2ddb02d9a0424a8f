//! The RPC server: decodes inbound frames, admits requests and routes each message to its receiver.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::limits::{REQUESTS_IN_FLIGHT_MAX, REQUESTS_SERVED_MAX};
use protocol_base::wire::{Class, Message, Notice, Reply, Request};
use protocol_base::{Fault, Kind, PeerId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tracing::debug;

use super::latency::RequestLatency;
use super::{Rpc, RpcMetrics};
use crate::env::{Env, Inbound, Net};

/// Error responses in flight per peer and class. A peer that exceeds [`REQUESTS_IN_FLIGHT_MAX`] by
/// more than this is ignoring the limits, and gets no response.
const REFUSALS_IN_FLIGHT_MAX: usize = 64;

/// The retry delay in a `busy` response: an estimate of the time to serve a full queue.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// How long a background read waits for the one before it, whose disk may hang.
const TURN_TIMEOUT: Duration = Duration::from_millis(250);

/// Serves requests from other peers.
pub trait Handler: Clone + Send + Sync + 'static {
    /// Serves one request.
    ///
    /// # Errors
    /// The fault to send to the calling peer.
    fn handle(
        &self,
        from: PeerId,
        request: Request,
    ) -> impl Future<Output = Result<Reply, Fault>> + Send;

    /// Handles a one-way job queue message. Must not block.
    fn work(&self, from: PeerId, body: Bytes);
}

/// One peer's permits for requests being served and for error responses being sent.
#[derive(Clone)]
struct Slots {
    serving: Arc<Semaphore>,
    refusing: Arc<Semaphore>,
}

impl Slots {
    fn new() -> Self {
        Self {
            serving: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
            refusing: Arc::new(Semaphore::new(REFUSALS_IN_FLIGHT_MAX)),
        }
    }
}

/// A request's per-peer permit, and its global permit if the class has a global limit.
type Permits = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

/// Admission control for one traffic class.
struct Admission {
    /// One entry per member that has sent a request.
    peers: BTreeMap<PeerId, Slots>,
    /// The limit across all peers. Control traffic has none, because Raft requests are small and
    /// must not wait for other peers' requests.
    all: Option<Arc<Semaphore>>,
}

/// The admission decision for a request.
enum Admitted {
    Serve(Permits),
    /// Respond with this error.
    Refuse(Fault, OwnedSemaphorePermit),
    /// Send no response.
    Drop,
}

impl Admission {
    fn new(class: Class) -> Self {
        let bounded = Arc::new(Semaphore::new(REQUESTS_SERVED_MAX));
        Self { peers: BTreeMap::new(), all: (class != Class::Control).then_some(bounded) }
    }

    fn admit(&mut self, from: PeerId) -> Admitted {
        let Slots { serving, .. } = self.peers.entry(from).or_insert_with(Slots::new);
        let detail = match Arc::clone(serving).try_acquire_owned() {
            Err(_) => "too many concurrent requests from one peer",
            Ok(own) => match self.all.as_ref().map(|all| Arc::clone(all).try_acquire_owned()) {
                None => return Admitted::Serve((own, None)),
                Some(Ok(permit)) => return Admitted::Serve((own, Some(permit))),
                Some(Err(_)) => "the peer has too many concurrent requests",
            },
        };
        match self.refusal_slot(from) {
            Some(slot) => Admitted::Refuse(Fault::busy(detail, RETRY_AFTER), slot),
            None => Admitted::Drop,
        }
    }

    /// Reserves one of the error responses that may be in flight to a peer.
    fn refusal_slot(&mut self, from: PeerId) -> Option<OwnedSemaphorePermit> {
        let slots = self.peers.entry(from).or_insert_with(Slots::new);
        Arc::clone(&slots.refusing).try_acquire_owned().ok()
    }
}

/// Serves each peer's background reads one at a time, in the order of their arrival. Repair requests blocks in disk
/// order, and concurrent tasks would shuffle them.
#[derive(Default)]
struct ReadOrder {
    /// For each peer, the channel that closes when its last read ends.
    last: BTreeMap<PeerId, oneshot::Receiver<()>>,
}

/// A request's place in the [`ReadOrder`]. Dropping it lets the next read begin.
#[derive(Default)]
struct Turn {
    before: Option<oneshot::Receiver<()>>,
    _own: Option<oneshot::Sender<()>>,
}

impl ReadOrder {
    fn enter(&mut self, from: PeerId, class: Class, request: &Request) -> Turn {
        if class != Class::Background || !matches!(request, Request::GetBlock { .. }) {
            return Turn::default();
        }
        let (own, end) = oneshot::channel();
        Turn { before: self.last.insert(from, end), _own: Some(own) }
    }
}

/// Routes the frames of one class until the network stops. Responses go to their callers and gossip
/// goes to `notices`. Each request runs `handler` in its own task, within per-peer and global
/// limits.
///
/// The loop never waits for a receiver, because a handler may need a response that is later in the
/// inbox.
pub async fn dispatch<E: Env>(
    env: E,
    class: Class,
    mut inbox: mpsc::Receiver<Inbound>,
    rpc: Rpc<E>,
    handler: impl Handler,
    notices: mpsc::Sender<(PeerId, Notice)>,
) {
    let mut admission = Admission::new(class);
    let mut reads = ReadOrder::default();
    let refuse = |to, id, fault, slot: OwnedSemaphorePermit| {
        let sender = env.clone();
        env.spawn("rpc.refuse", async move {
            respond(&sender, to, class, id, Err(fault)).await;
            drop(slot);
        });
    };
    while let Some(Inbound { from, frame }) = inbox.recv().await {
        match Message::decode(&frame) {
            Ok(Message::Reply { id, outcome }) => rpc.on_response(from, class, id, outcome),
            Ok(Message::Work { body }) => handler.work(from, body),
            // Gossip is periodic, so a dropped message is harmless.
            Ok(Message::Notice(notice)) => drop(notices.try_send((from, notice))),
            Ok(Message::Request { id, patience, request }) => {
                let metrics = rpc.metrics();
                match admission.admit(from) {
                    Admitted::Serve(permits) => {
                        metrics.requests_served.inc();
                        let env = env.clone();
                        let handler = handler.clone();
                        let served = foreground_counters(rpc.metrics(), class, &request);
                        let mut turn = reads.enter(from, class, &request);
                        env.clone().spawn("rpc.serve", async move {
                            let started = env.now();
                            if let Some(before) = turn.before.take() {
                                env.within(TURN_TIMEOUT, before).await;
                            }
                            let outcome = handler.handle(from, request).await;
                            drop(turn);
                            let took = env.now().since(started);
                            if let Some(served) = served {
                                served.note(took);
                            }
                            // After the caller's timeout, this response would only delay others.
                            let left = patience.saturating_sub(took);
                            env.within(left, respond(&env, from, class, id, outcome)).await;
                            drop(permits);
                        });
                    }
                    Admitted::Refuse(fault, permit) => {
                        metrics.requests_refused.inc();
                        refuse(from, id, fault, permit);
                    }
                    Admitted::Drop => {
                        metrics.requests_dropped.inc();
                    }
                }
            }
            Err(error) => {
                rpc.metrics().malformed.inc();
                debug!(peer = %from, err = %error, "cannot decode a message");
                let Some(id) = Message::request_id(&frame) else { continue };
                if let Some(slot) = admission.refusal_slot(from) {
                    let detail = format!("unsupported or malformed request: {error}");
                    refuse(from, id, Fault::new(Kind::Invalid, detail), slot);
                } else {
                    rpc.metrics().requests_dropped.inc();
                }
            }
        }
    }
}

/// Returns the latency counters for a request that a client is waiting for.
fn foreground_counters(
    metrics: &RpcMetrics,
    class: Class,
    request: &Request,
) -> Option<RequestLatency> {
    if class != Class::Bulk {
        return None;
    }
    if matches!(request, Request::GetBlock { .. }) {
        return Some(metrics.reads_served.clone());
    }
    matches!(request, Request::PutBlock { .. }).then(|| metrics.writes_served.clone())
}

async fn respond<E: Env>(
    env: &E,
    to: PeerId,
    class: Class,
    id: u64,
    outcome: Result<Reply, Fault>,
) {
    let message = Message::Reply { id, outcome };
    match message.encode() {
        Ok(frame) => {
            if let Err(error) = env.net().send(to, class, frame).await {
                debug!(peer = %to, err = %error, "cannot send a response");
            }
        }
        Err(error) => debug!(peer = %to, err = %error, "cannot encode a response"),
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::limits::{REQUESTS_IN_FLIGHT_MAX, REQUESTS_SERVED_MAX};
    use protocol_base::wire::{Class, Request};
    use protocol_base::{Cid, Codec, PeerId};
    use tokio::sync::oneshot::error::TryRecvError;

    use super::{Admission, Admitted, REFUSALS_IN_FLIGHT_MAX, ReadOrder};

    fn peer(number: usize) -> PeerId {
        PeerId::from_public_key([u8::try_from(number).unwrap(); 32])
    }

    #[test]
    fn only_the_background_reads_of_one_peer_wait_for_each_other() {
        let read = Request::GetBlock { cid: Cid::of(Codec::Raw, b"block") };
        let mut reads = ReadOrder::default();
        let first = reads.enter(peer(1), Class::Background, &read);
        assert!(reads.enter(peer(1), Class::Bulk, &read).before.is_none());
        assert!(reads.enter(peer(2), Class::Background, &read).before.is_none());
        let mut before = reads.enter(peer(1), Class::Background, &read).before.unwrap();
        assert_eq!(before.try_recv(), Err(TryRecvError::Empty));
        drop(first);
        assert_eq!(before.try_recv(), Err(TryRecvError::Closed));
    }

    #[test]
    fn excess_requests_are_refused_then_dropped() {
        for class in Class::ALL {
            let mut admission = Admission::new(class);
            let mut served = Vec::new();
            let mut refused = Vec::new();
            let peers = 2 * REQUESTS_SERVED_MAX / REQUESTS_IN_FLIGHT_MAX;
            for number in 0..peers {
                for request in 0..2 * REQUESTS_IN_FLIGHT_MAX {
                    match admission.admit(peer(number)) {
                        Admitted::Serve(permits) => served.push(permits),
                        Admitted::Refuse(fault, permit) => {
                            assert!(fault.retry_after.is_some(), "{fault:?}");
                            refused.push(permit);
                        }
                        Admitted::Drop => assert!(request >= REFUSALS_IN_FLIGHT_MAX),
                    }
                }
            }
            let is_bounded = class != Class::Control;
            let most =
                if is_bounded { REQUESTS_SERVED_MAX } else { peers * REQUESTS_IN_FLIGHT_MAX };
            assert_eq!((served.len(), refused.len()), (most, peers * REFUSALS_IN_FLIGHT_MAX));
            // Finished requests free permits for any peer.
            served.clear();
            assert!(matches!(admission.admit(peer(peers - 1)), Admitted::Serve(_)));
        }
    }
}
