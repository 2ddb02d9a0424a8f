//! The RPC client: sends a request under flow control and waits for its response or timeout.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use protocol_base::limits::{
    BLOCK_REQUEST_TIMEOUT, CREDIT_BYTES, FRAME_BODY_BYTES_MAX, REQUESTS_IN_FLIGHT_MAX,
};
use protocol_base::timeouts::{QUEUED_REQUEST_TIMEOUT, TimeoutPreset, transfer_time};
use protocol_base::wire::{Call, Class, Message, Reply, Request};
use protocol_base::{Fault, Instant, Kind, PeerId};
use tokio::sync::{Semaphore, oneshot};

use super::RpcMetrics;
use super::window::Window;
use crate::env::{Env, Net, Opaque};

/// Minimum credit that a request uses, so that credit also limits the number of requests.
const CREDIT_BYTES_MIN: u32 = CREDIT_BYTES / 256;
const _: () = assert!(REQUESTS_IN_FLIGHT_MAX == 256);

/// Under the WAN preset, requests of at least this cost wait for a slot in their [`Window`].
const WINDOWED_BYTES_MIN: u32 = 256 << 10;

/// Allowance for bytes that can be queued ahead of a request that already has its window slot:
/// blocks of the other traffic class, and transfers that the remote peer initiates.
const QUEUE_AHEAD_BYTES: u64 = 3 << 20;

/// A block transfer that takes this long under the LAN preset shows a [`Backlog`].
const BACKLOG_MIN: Duration = Duration::from_secs(3);

/// On a full link, chance makes some blocks take this many times the typical time.
const BLOCK_TIME_SPREAD: u32 = 4;

/// The most that a full link adds to a timeout. Clients give up after two minutes without progress.
const CONGESTION_MAX: Duration = Duration::from_secs(60);

fn congestion_of(block_time: Duration) -> Duration {
    block_time.saturating_mul(BLOCK_TIME_SPREAD).min(CONGESTION_MAX)
}

/// The response time of a recent block transfer. A window of blocks can take minutes on a slow link,
/// so timeouts grow by this time while the queue keeps moving.
#[derive(Clone, Copy, Debug)]
struct Backlog {
    delay: Duration,
    until: Instant,
}

impl Backlog {
    fn at(&self, now: Instant) -> Duration {
        if now < self.until { self.delay } else { Duration::ZERO }
    }
}

/// Identifies a pending request by peer, class and request id.
type RequestKey = (PeerId, Class, u64);

/// Raft has its own credit pool, so that other requests cannot starve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CreditPool {
    Raft,
    General,
}

/// The RPC client. Clones share the table of pending requests.
#[derive(Clone, Debug)]
pub struct Rpc<E: Env> {
    env: E,
    shared: Opaque<RpcShared>,
}

#[derive(Debug, Default)]
struct RpcShared {
    next_id: AtomicU64,
    // Locked only briefly. Bounded by the credit of each peer and class.
    pending: Mutex<BTreeMap<RequestKey, oneshot::Sender<Result<Reply, Fault>>>>,
    // One entry per peer, class and pool, so it is bounded by the size of the cluster.
    credits: Mutex<BTreeMap<(PeerId, Class, CreditPool), Arc<Semaphore>>>,
    timeouts: Mutex<TimeoutPreset>,
    /// When each peer last responded in each class. Bounded by the size of the cluster.
    responded: Mutex<BTreeMap<(PeerId, Class), Instant>>,
    /// The transfer window of each peer and class. Bounded by the size of the cluster.
    windows: Mutex<BTreeMap<(PeerId, Class), Arc<Window>>>,
    /// Bounded by the size of the cluster.
    backlogs: Mutex<BTreeMap<PeerId, Backlog>>,
    metrics: RpcMetrics,
}

/// Removes a request from the table when its call returns or is cancelled.
struct PendingRequestGuard<'a> {
    shared: &'a RpcShared,
    key: RequestKey,
}

impl Drop for PendingRequestGuard<'_> {
    fn drop(&mut self) {
        self.shared.pending().remove(&self.key);
    }
}

impl RpcShared {
    fn pending(
        &self,
    ) -> parking_lot::MutexGuard<'_, BTreeMap<RequestKey, oneshot::Sender<Result<Reply, Fault>>>>
    {
        self.pending.lock()
    }

    fn responded(&self) -> parking_lot::MutexGuard<'_, BTreeMap<(PeerId, Class), Instant>> {
        self.responded.lock()
    }

    fn backlogs(&self) -> parking_lot::MutexGuard<'_, BTreeMap<PeerId, Backlog>> {
        self.backlogs.lock()
    }

    fn window(&self, peer: PeerId, class: Class) -> Arc<Window> {
        let mut windows = self.windows.lock();
        Arc::clone(windows.entry((peer, class)).or_default())
    }

    fn credit(&self, peer: PeerId, class: Class, pool: CreditPool) -> Arc<Semaphore> {
        let mut credits = self.credits.lock();
        let full = || Arc::new(Semaphore::new(CREDIT_BYTES as usize));
        Arc::clone(credits.entry((peer, class, pool)).or_insert_with(full))
    }
}

impl<E: Env> Rpc<E> {
    #[must_use]
    pub fn new(env: E, metrics: RpcMetrics) -> Self {
        // Start at a random id, so that a late response to the previous process matches no request.
        let next_id = AtomicU64::new(env.prng().next_u64());
        Self { env, shared: Opaque::new(RpcShared { next_id, metrics, ..RpcShared::default() }) }
    }

    #[must_use]
    pub fn metrics(&self) -> &RpcMetrics {
        &self.shared.metrics
    }

    /// Returns the preset that scales every request's timeout.
    #[must_use]
    pub fn timeouts(&self) -> TimeoutPreset {
        *self.shared.timeouts.lock()
    }

    pub fn set_timeouts(&self, preset: TimeoutPreset) {
        *self.shared.timeouts.lock() = preset;
    }

    /// Returns how long a transfer now waits for one block before it turns to another replica.
    #[must_use]
    pub fn block_timeout(&self) -> Duration {
        let longest = self.shared.backlogs().values().map(|it| it.at(self.env.now())).max();
        self.timeouts().block_timeout() + longest.unwrap_or_default() + self.congestion()
    }

    /// Returns the delay that this peer's own link can explain. Transfers add it to their timeouts,
    /// because repeating a block that is only queued would fill the link further.
    #[must_use]
    pub fn congestion(&self) -> Duration {
        congestion_of(self.env.net().block_send_time()).max(self.inbound_congestion())
    }

    /// Like [`Rpc::congestion`], for the blocks that this peer receives.
    #[must_use]
    pub fn inbound_congestion(&self) -> Duration {
        congestion_of(self.env.net().block_receive_time())
    }

    /// Both classes that carry blocks share a connection, and so a backlog.
    fn backlog(&self, peer: PeerId, class: Class) -> Duration {
        let backlog = self.shared.backlogs().get(&peer).copied();
        backlog
            .filter(|_| class != Class::Control)
            .map_or(Duration::ZERO, |it| it.at(self.env.now()))
    }

    fn note_transfer(&self, peer: PeerId, elapsed: Duration) {
        if elapsed < BACKLOG_MIN || self.timeouts() != TimeoutPreset::Lan {
            return;
        }
        let delay = elapsed.min(QUEUED_REQUEST_TIMEOUT).max(self.backlog(peer, Class::Bulk));
        let until = self.env.now().after(2 * BLOCK_REQUEST_TIMEOUT);
        self.shared.backlogs().insert(peer, Backlog { delay, until });
    }

    /// Sends a request and waits for its response.
    ///
    /// `timeout` is the timeout on a LAN, and is scaled by [`Self::timeouts`]. It includes the
    /// wait for credit. Cancel-safe: a cancelled call returns its credit, and a late response is
    /// ignored.
    ///
    /// # Errors
    /// The peer's error, [`Kind::Unavailable`] if it is unreachable or times out, or [`Kind::Internal`]
    /// if its response is invalid.
    pub async fn call<C: Call>(
        &self,
        to: PeerId,
        class: Class,
        call: C,
        timeout: Duration,
    ) -> Result<C::Response, Fault> {
        self.call_with(to, class, call, timeout, false).await
    }

    /// Like [`Self::call`]. On a slow link, an urgent request overtakes the block transfers that have
    /// not been sent yet.
    pub async fn call_with<C: Call>(
        &self,
        to: PeerId,
        class: Class,
        call: C,
        timeout: Duration,
        is_urgent: bool,
    ) -> Result<C::Response, Fault> {
        let request = encode(call)?;
        decode::<C>(to, self.exchange(to, class, request, timeout, is_urgent).await?)
    }

    async fn exchange(
        &self,
        to: PeerId,
        class: Class,
        request: Request,
        timeout: Duration,
        is_urgent: bool,
    ) -> Result<Reply, Fault> {
        let preset = self.timeouts();
        let timeout = preset.scale(timeout);
        if preset == TimeoutPreset::Wan && class != Class::Control {
            return Box::pin(self.call_while_progressing(to, class, request, timeout, is_urgent))
                .await;
        }
        let started = self.env.now();
        let expired = async {
            let mut waited = timeout;
            loop {
                self.env.sleep_until(started.after(waited)).await;
                let mut allowed = timeout.saturating_add(self.backlog(to, class));
                if class != Class::Control {
                    allowed = allowed.saturating_add(self.congestion());
                }
                if allowed <= waited {
                    return waited;
                }
                waited = allowed.min(waited.saturating_add(BLOCK_REQUEST_TIMEOUT));
            }
        };
        tokio::select! {
            biased; // a response beats a deadline that has just passed
            outcome = self.call_without_deadline(to, class, request, timeout) => outcome,
            waited = expired => Err(self.timed_out(to, waited)),
        }
    }

    /// Like [`Self::call`], for a link that may be slow under any preset. The timeout restarts
    /// whenever the peer responds to another request of the class.
    pub async fn call_queued<C: Call>(
        &self,
        to: PeerId,
        class: Class,
        call: C,
        timeout: Duration,
    ) -> Result<C::Response, Fault> {
        if self.timeouts() == TimeoutPreset::Wan {
            return self.call(to, class, call, timeout).await;
        }
        let exchange = self.call_without_deadline(to, class, encode(call)?, timeout);
        let reply = self.unless_stalled(to, class, timeout, QUEUED_REQUEST_TIMEOUT, exchange);
        decode::<C>(to, reply.await??)
    }

    /// On a slow link a request can wait minutes behind earlier blocks. Its timeout therefore grows
    /// with its size, and restarts whenever the peer responds to another request of the class.
    async fn call_while_progressing(
        &self,
        to: PeerId,
        class: Class,
        request: Request,
        timeout: Duration,
        is_urgent: bool,
    ) -> Result<Reply, Fault> {
        let bytes = cost_bytes(&request);
        let timeout = timeout.saturating_add(transfer_time(bytes.into()));
        let total = timeout.max(QUEUED_REQUEST_TIMEOUT);
        if is_urgent || bytes < WINDOWED_BYTES_MIN {
            let exchange = self.call_without_deadline(to, class, request, total);
            return self.unless_stalled(to, class, timeout, total, exchange).await?;
        }
        let window = self.shared.window(to, class);
        let slot = self.unless_stalled(to, class, timeout, total, window.enter()).await?;
        // A block still crosses the link after its caller cancels, so a task holds the slot.
        let (rpc, (done, outcome)) = (self.clone(), oneshot::channel());
        self.env.spawn("rpc.transfer", async move {
            let sent = rpc.env.now();
            let exchange = rpc.call_without_deadline(to, class, request, total);
            // A request that was lost with a stream must not keep the slot while others succeed.
            let limit = timeout.saturating_add(transfer_time(QUEUE_AHEAD_BYTES));
            let reply = rpc.unless_stalled(to, class, timeout, limit, exchange).await.flatten();
            let elapsed = rpc.env.now().since(sent);
            if reply.is_ok() || elapsed >= timeout {
                window.leave(slot, elapsed);
            }
            drop(done.send(reply));
        });
        outcome.await.map_err(|_| Fault::new(Kind::Unavailable, "this peer is shutting down"))?
    }

    /// Runs `work` for at most `total`, and fails sooner once the peer has sent no response in this
    /// class for `timeout`.
    async fn unless_stalled<T>(
        &self,
        to: PeerId,
        class: Class,
        timeout: Duration,
        total: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, Fault> {
        let started = self.env.now();
        let stalled = async {
            loop {
                let responded = self.shared.responded().get(&(to, class)).copied();
                let progress = responded.unwrap_or(started).max(started);
                let deadline = progress.after(timeout).min(started.after(total));
                if self.env.now() >= deadline {
                    return deadline.since(started);
                }
                self.env.sleep_until(deadline).await;
            }
        };
        tokio::select! {
            biased; // a response beats a deadline that has just passed
            outcome = work => Ok(outcome),
            waited = stalled => Err(self.timed_out(to, waited)),
        }
    }

    fn timed_out(&self, peer: PeerId, waited: Duration) -> Fault {
        self.shared.metrics.requests_timed_out.inc();
        let detail = format!("peer {peer} did not respond within {} ms", waited.as_millis());
        Fault::new(Kind::Unavailable, detail)
    }

    async fn call_without_deadline(
        &self,
        to: PeerId,
        class: Class,
        request: Request,
        timeout: Duration,
    ) -> Result<Reply, Fault> {
        let pool = match &request {
            Request::Meta { .. } => CreditPool::Raft,
            Request::PutBlock { .. }
            | Request::Claim { .. }
            | Request::GetBlock { .. }
            | Request::GetBlocks { .. }
            | Request::PutBlocks { .. }
            | Request::HasBlocks { .. }
            | Request::Release { .. }
            | Request::Owners { .. }
            | Request::Inventory { .. }
            | Request::Referenced { .. }
            | Request::RepairStatus => CreditPool::General,
        };
        let started = self.env.now();
        let is_transfer = class != Class::Control && cost_bytes(&request) >= WINDOWED_BYTES_MIN;
        let credit = self.shared.credit(to, class, pool);
        let stopped = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
        let _permit = credit.acquire_many(cost_bytes(&request)).await.map_err(stopped)?;

        let key = (to, class, self.shared.next_id.fetch_add(1, Ordering::Relaxed));
        let (reply_to, reply) = oneshot::channel();
        self.shared.pending().insert(key, reply_to);
        let _pending = PendingRequestGuard { shared: &self.shared, key };

        let message = Message::Request { id: key.2, patience: timeout, request };
        let frame = message.encode().map_err(encoding_fault)?;
        self.env
            .net()
            .send(to, class, frame)
            .await
            .map_err(|error| Fault::new(Kind::Unavailable, error.to_string()))?;
        self.shared.metrics.requests_sent.inc();
        match reply.await {
            Ok(outcome) => {
                if is_transfer && outcome.is_ok() {
                    self.note_transfer(to, self.env.now().since(started));
                }
                outcome
            }
            Err(_) => {
                Err(Fault::new(Kind::Unavailable, format!("the connection to peer {to} was lost")))
            }
        }
    }

    /// Delivers a response to its caller, if that is still waiting.
    pub(super) fn on_response(
        &self,
        from: PeerId,
        class: Class,
        id: u64,
        outcome: Result<Reply, Fault>,
    ) {
        // A response to a cancelled request also shows that the queue is moving.
        if class != Class::Control {
            self.shared.responded().insert((from, class), self.env.now());
        }
        if let Some(reply_to) = self.shared.pending().remove(&(from, class, id)) {
            // The caller may have just been cancelled.
            drop(reply_to.send(outcome));
        }
    }

    /// Fails all pending requests to a peer whose connection has closed.
    pub fn disconnected(&self, peer: PeerId) {
        self.fail((peer, Class::Control, 0)..=(peer, Class::Background, u64::MAX));
    }

    /// Fails the pending requests of one class whose connection has closed, so that callers can
    /// retry without waiting for their timeout.
    pub fn interrupted(&self, peer: PeerId, class: Class) {
        self.fail((peer, class, 0)..=(peer, class, u64::MAX));
    }

    fn fail(&self, requests: RangeInclusive<RequestKey>) {
        let mut pending = self.shared.pending();
        let keys: Vec<RequestKey> = pending.range(requests).map(|(key, _)| *key).collect();
        for key in keys {
            pending.remove(&key);
        }
    }
}

fn encode(call: impl Call) -> Result<Request, Fault> {
    call.into_request().map_err(encoding_fault)
}

fn encoding_fault(error: impl std::error::Error) -> Fault {
    Fault::new(Kind::Internal, format!("cannot encode a request: {error}"))
}

fn decode<C: Call>(from: PeerId, reply: Reply) -> Result<C::Response, Fault> {
    C::response(reply).map_err(|error| {
        Fault::new(Kind::Internal, format!("peer {from} sent an invalid response: {error}"))
    })
}

/// Returns the credit that a request uses: an estimate of its size plus that of its response.
fn cost_bytes(request: &Request) -> u32 {
    let bytes = match request {
        Request::PutBlock { bytes, .. } => {
            u32::try_from(bytes.len()).unwrap_or(FRAME_BODY_BYTES_MAX)
        }
        Request::Meta { body } | Request::Inventory { body } => {
            u32::try_from(body.len()).unwrap_or(FRAME_BODY_BYTES_MAX)
        }
        Request::PutBlocks { blocks } => {
            let bytes: usize = blocks.iter().map(|block| block.bytes.len()).sum();
            u32::try_from(bytes).unwrap_or(FRAME_BODY_BYTES_MAX)
        }
        Request::GetBlock { cid } if let Some(coding) = cid.class().coding() => {
            protocol_base::limits::CHUNK_BYTES / u32::try_from(coding.needed()).unwrap_or(1)
        }
        // The response size is unknown, but most blocks are full leaves.
        Request::GetBlock { .. } | Request::GetBlocks { .. } => protocol_base::limits::CHUNK_BYTES,
        Request::Claim { .. }
        | Request::HasBlocks { .. }
        | Request::Release { .. }
        | Request::Owners { .. }
        | Request::Referenced { .. }
        | Request::RepairStatus => 0,
    };
    bytes.clamp(CREDIT_BYTES_MIN, CREDIT_BYTES)
}
