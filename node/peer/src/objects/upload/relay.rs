//! Starts replica writes along their [`Routes`]. The gateway, which here means the peer that
//! receives the upload, either sends a replica itself or has a holder forward it as a queue job.
//!
//! If forwarding stalls or fails, the gateway sends the replica itself.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use node_runtime::env::Env;
use node_runtime::rpc::Rpc;
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, Fault, Instant, Kind, PeerId};
use protocol_blocks::transfer::{
    Candidate, Departure, ForwardJob, ForwardPolicy, Gateway, Routes, UploadInput,
};
use tokio::sync::oneshot;
use tracing::debug;

use super::copy::{ReplicaWrite, StoredReplica};
use super::uplink::MeasuredWrite;
use super::{PutResult, UploadTask};

/// How often a waiting write checks what other uploads and the failure detector have observed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The routes of an upload, and the writes that wait for their turn.
#[derive(Debug)]
pub(super) struct RelayPlan {
    routes: Routes,
    /// Each sender starts a write and names its forwarder.
    waiting: BTreeMap<(Cid, PeerId), oneshot::Sender<Option<PeerId>>>,
    next_poll: Instant,
    pub(super) has_forwarded: bool,
}

impl RelayPlan {
    pub(super) fn new(rule: ForwardPolicy) -> Self {
        Self {
            routes: Routes::new(rule),
            waiting: BTreeMap::new(),
            next_poll: Instant::ZERO,
            has_forwarded: false,
        }
    }

    /// Registers a block of the upload.
    pub(super) fn offered(&mut self, cid: Cid, bytes_len: u32) {
        self.routes.offered(cid, bytes_len);
    }

    /// Registers a write. The receiver yields its forwarder, if any, when the write may start.
    pub(super) fn request(
        &mut self,
        cid: Cid,
        target: Candidate,
    ) -> oneshot::Receiver<Option<PeerId>> {
        let (start, started) = oneshot::channel();
        self.waiting.insert((cid, target.peer), start);
        self.routes.request(cid, target);
        started
    }

    /// Records that a local or remote write has ended.
    pub(super) fn ended(&mut self, cid: &Cid, peer: PeerId, is_stored: bool) {
        self.routes.ended(cid, peer, is_stored);
    }

    /// Forgets a finished block.
    pub(super) fn done(&mut self, cid: &Cid) {
        self.routes.done(cid);
        self.waiting.retain(|(other, _), _| other != cid);
    }
}

impl<E: Env> UploadTask<E> {
    /// Starts the writes whose turn has come, and stops waiting for slow peers where the others form
    /// a quorum that spans the required zones. It must run after every output of the state machine.
    pub(super) fn dispatch(&mut self) {
        if self.machine.is_over() {
            return;
        }
        let now = self.context.env.now();
        let view = self.context.peers.view();
        let gateway = Gateway {
            peer: view.own(),
            zone: view.candidate(view.own(), true).zone,
            is_shared: self.context.active_transfers() > 1,
            wait_max: wait_max(&self.context.rpc),
        };
        let mut uplink = self.context.uplink();
        self.spread.routes.plan(now, &gateway, &mut uplink);
        let mut outputs = Vec::new();
        for slow in self.spread.routes.slow_replicas(now, &uplink) {
            if self.context.waits_for_zones() && !self.machine.is_block_durable(&slow.cid) {
                continue;
            }
            if self.machine.proceed_without(now, &slow, &mut outputs) && slow.is_deferrable {
                slow.peers.iter().for_each(|peer| uplink.deferred(now, *peer));
            }
        }
        if !outputs.is_empty() {
            drop(uplink);
            // This cancels the deferred writes, and then dispatches the others.
            self.perform(outputs);
            return;
        }
        let departures = self.spread.routes.depart(now, &gateway, &mut uplink);
        drop(uplink);
        for Departure { cid, target, forwarder } in departures {
            self.spread.has_forwarded |= forwarder.is_some();
            if let Some(start) = self.spread.waiting.remove(&(cid, target)) {
                // The write may have been cancelled.
                start.send(forwarder).ok();
            }
        }
        if now >= self.spread.next_poll && self.spread.routes.needs_polling() {
            let next_poll = now.after(POLL_INTERVAL);
            self.spread.next_poll = next_poll;
            let env = self.context.env.clone();
            self.puts.push(Box::pin(async move {
                env.sleep_until(next_poll).await;
                Some(PutResult { input: UploadInput::Tick, bytes_len: None, setback: None })
            }));
        }
    }
}

/// Returns the longest wait for a peer that completes other writes, after which a message is assumed
/// lost. It leaves time for a direct send before the upload gives up on the target.
fn wait_max<E: Env>(rpc: &Rpc<E>) -> Duration {
    (rpc.timeouts().block_timeout() + rpc.congestion()) * 4 / 5
}

/// Writes a replica to `peer` through `forwarder`, or directly if there is none or it fails.
pub(super) async fn write<E: Env>(
    copy: ReplicaWrite<E>,
    peer: PeerId,
    forwarder: Option<PeerId>,
) -> Result<StoredReplica, Fault> {
    let bytes_len = copy.bytes.as_ref().and_then(|bytes| u32::try_from(bytes.len()).ok());
    if let Some((holder, length)) = forwarder.zip(bytes_len) {
        let Err(fault) = forward(&copy, peer, holder, length).await else {
            copy.context.metrics.copies_relayed.inc();
            return Ok(StoredReplica { outcome: BlockOutcome::Stored, bytes_len });
        };
        debug!(%holder, %peer, cid = %copy.cid, err = %fault, "replica relay failed");
    }
    copy.place(peer).await
}

async fn forward<E: Env>(
    copy: &ReplicaWrite<E>,
    target: PeerId,
    holder: PeerId,
    bytes_len: u32,
) -> Result<(), Fault> {
    let context = &copy.context;
    let timeout = context.spread.scaled(context.rpc.timeouts()).forward_timeout;
    let started = context.env.now();
    let measured = MeasuredWrite::begin(context, target, Some(holder), bytes_len as usize);
    let job = ForwardJob { owner: copy.owner, target }.job(copy.cid, bytes_len, holder);
    let mut relayed = pin!(context.work.attempt(job));
    loop {
        let now = context.env.now();
        if ![holder, target].iter().all(|peer| context.peers.view().is_online(*peer)) {
            return Err(Fault::new(Kind::Unavailable, "the forwarder or its target is offline"));
        }
        let stalls_at = context.uplink().stalls_at(started, target, Some(holder), timeout);
        // A second copy would only queue behind the first on the link to a slow peer.
        let is_lost = now.since(started) >= wait_max(&context.rpc) && !context.is_slow_peer(target);
        if now >= stalls_at || is_lost {
            context.uplink().avoid(now, holder);
            return Err(Fault::new(Kind::Unavailable, "the forwarder made no progress"));
        }
        tokio::select! {
            biased; // prefer the result to the timer
            result = &mut relayed => break result?,
            () = context.env.sleep_until(stalls_at.min(now.after(POLL_INTERVAL))) => {}
        }
    }
    measured.stored();
    Ok(())
}
