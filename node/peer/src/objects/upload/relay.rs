//! Relays replicas between peers. The gateway, which here means the peer that receives the upload, sends the
//! first replica of a block, and a peer that has it forwards the others as queue jobs.
//!
//! If a relay times out, the gateway sends the replica itself, so a slow or offline peer cannot stall the
//! upload. The upload state machine still chooses the targets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node_runtime::env::Env;
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, Fault, Instant, PeerId};
use protocol_blocks::transfer::{ForwardJob, ForwardPolicy, ForwardTimeouts};
use tokio::sync::oneshot;
use tracing::debug;

use super::copy::{ReplicaWrite, StoredReplica};

/// Tracks which other peers hold each block of an upload.
#[derive(Debug)]
pub(super) struct RelayPlan {
    rule: ForwardPolicy,
    offered_bytes: u64,
    blocks: BTreeMap<Cid, RelayedBlock>,
    timeouts: RelayTimeouts,
}

/// Latency observations shared by the replica writes of one upload.
#[derive(Clone, Debug)]
pub(super) struct RelayTimeouts(Arc<Mutex<ForwardTimeouts>>);

impl RelayTimeouts {
    fn lock(&self) -> MutexGuard<'_, ForwardTimeouts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A block that is being relayed.
#[derive(Debug, Default)]
struct RelayedBlock {
    bytes_len: u32,
    /// The peer that receives the block from the gateway.
    first: Option<PeerId>,
    /// A peer that has the block and can forward it.
    holder: Option<PeerId>,
    /// Writes waiting for the first replica.
    waiting: Vec<oneshot::Sender<PeerId>>,
}

/// How a replica reaches its target.
#[derive(Debug)]
pub(super) enum Route {
    /// The gateway sends the replica.
    Direct,
    /// The first peer to store the block forwards it. Normally that is `first`.
    Relayed { bytes_len: u32, first: PeerId, holder: oneshot::Receiver<PeerId> },
}

impl RelayPlan {
    pub(super) fn new(rule: ForwardPolicy) -> Self {
        let timeouts = RelayTimeouts(Arc::new(Mutex::new(ForwardTimeouts::new(rule))));
        Self { rule, offered_bytes: 0, blocks: BTreeMap::new(), timeouts }
    }

    /// Registers a block of the upload.
    pub(super) fn offered(&mut self, cid: Cid, bytes_len: u32) {
        if self.rule.applies(self.offered_bytes, bytes_len) {
            self.blocks.entry(cid).or_insert(RelayedBlock { bytes_len, ..RelayedBlock::default() });
        }
        self.offered_bytes = self.offered_bytes.saturating_add(bytes_len.into());
    }

    /// Chooses the route to a remote peer.
    pub(super) fn route(&mut self, now: Instant, cid: &Cid, peer: PeerId) -> Route {
        let Some(block) = self.blocks.get_mut(cid) else { return Route::Direct };
        if block.holder.is_none() && self.timeouts.lock().is_slow(now, peer) {
            return Route::Direct;
        }
        let first = *block.first.get_or_insert(peer);
        if first == peer {
            return Route::Direct;
        }
        let (notify, holder) = oneshot::channel();
        match block.holder {
            // The receiver is still in scope, so this cannot fail.
            Some(known) => _ = notify.send(known),
            None => block.waiting.push(notify),
        }
        Route::Relayed { bytes_len: block.bytes_len, first, holder }
    }

    /// Records that a remote peer stored a block.
    pub(super) fn stored(&mut self, now: Instant, cid: &Cid, peer: PeerId) {
        let Some(block) = self.blocks.get_mut(cid) else { return };
        if self.timeouts.lock().is_slow(now, peer) {
            return;
        }
        block.holder.get_or_insert(peer);
        // A waiting write may have been cancelled.
        block.waiting.drain(..).for_each(|notify| _ = notify.send(peer));
    }

    /// Records a failed write. Writes that depended on it fall back to direct sends.
    pub(super) fn failed(&mut self, cid: &Cid, peer: PeerId) {
        if let Some(block) = self.blocks.get_mut(cid).filter(|block| block.first == Some(peer)) {
            block.first = None;
            block.waiting.clear();
        }
    }

    /// Forgets a finished block.
    pub(super) fn done(&mut self, cid: &Cid) {
        self.blocks.remove(cid);
    }

    /// Returns the shared latency observations.
    pub(super) fn timeouts(&self) -> RelayTimeouts {
        self.timeouts.clone()
    }
}

/// Sends a replica directly to `peer`.
pub(super) async fn send<E: Env>(
    copy: ReplicaWrite<E>,
    peer: PeerId,
    timeouts: &RelayTimeouts,
) -> Result<StoredReplica, Fault> {
    let env = copy.context.env.clone();
    let started = env.now();
    let placed = copy.place(peer).await?;
    if placed.outcome == BlockOutcome::Stored {
        timeouts.lock().took(env.now().since(started));
    }
    Ok(placed)
}

/// Relays a replica to `peer`, falling back to a direct send.
pub(super) async fn forward<E: Env>(
    copy: ReplicaWrite<E>,
    peer: PeerId,
    bytes_len: u32,
    first: PeerId,
    holder: oneshot::Receiver<PeerId>,
    timeouts: &RelayTimeouts,
) -> Result<StoredReplica, Fault> {
    let env = copy.context.env.clone();
    let end = env.now().after(timeouts.lock().for_first());
    let holder = tokio::select! {
        biased; // prefer a stored replica to a deadline that has just passed
        holder = holder => holder.ok(),
        () = env.sleep_until(end) => {
            timeouts.lock().ran_out(env.now(), first);
            None
        }
    };
    let Some(holder) = holder else { return send(copy, peer, timeouts).await };
    let job = ForwardJob { owner: copy.owner, target: peer }.job(copy.cid, bytes_len, holder);
    let started = env.now();
    let end = started.after(timeouts.lock().for_brought());
    let relayed = tokio::select! {
        biased; // prefer events to the deadline
        relayed = copy.context.work.submit_and_wait(job) => relayed,
        () = env.sleep_until(end) => {
            timeouts.lock().ran_out(env.now(), holder);
            debug!(%holder, %peer, cid = %copy.cid, "replica relay timed out");
            return send(copy, peer, timeouts).await;
        }
    };
    match relayed {
        Ok(()) => {
            timeouts.lock().took(env.now().since(started));
            copy.context.metrics.copies_relayed.inc();
            Ok(StoredReplica { outcome: BlockOutcome::Stored, bytes_len: Some(bytes_len) })
        }
        Err(fault) => {
            debug!(%holder, %peer, cid = %copy.cid, err = %fault, "replica relay failed");
            send(copy, peer, timeouts).await
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, Instant, PeerId};
    use protocol_blocks::transfer::ForwardPolicy;
    use tokio::sync::oneshot;

    use super::{RelayPlan, Route};

    const NOW: Instant = Instant::from_millis(1_000);

    fn peer(number: u8) -> PeerId {
        PeerId::from_public_key([number; 32])
    }

    /// An upload that relays every block.
    fn spread() -> RelayPlan {
        let rule = ForwardPolicy { after_bytes: 0, block_bytes_min: 0, ..ForwardPolicy::default() };
        RelayPlan::new(rule)
    }

    fn block(spread: &mut RelayPlan, number: u8) -> Cid {
        let cid = Cid::of(Codec::Raw, &[number]);
        spread.offered(cid, 1);
        cid
    }

    fn relayed(route: Route) -> oneshot::Receiver<PeerId> {
        let Route::Relayed { holder, .. } = route else { panic!("the gateway sends it") };
        holder
    }

    #[test]
    fn the_first_replica_relays_to_the_others() {
        let mut spread = spread();
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.route(NOW, &cid, peer(1)), Route::Direct));
        let mut second = relayed(spread.route(NOW, &cid, peer(2)));
        assert!(second.try_recv().is_err(), "nobody holds it yet");
        spread.stored(NOW, &cid, peer(1));
        assert_eq!(second.try_recv(), Ok(peer(1)));
        assert_eq!(relayed(spread.route(NOW, &cid, peer(3))).try_recv(), Ok(peer(1)));
        spread.done(&cid);
        assert!(matches!(spread.route(NOW, &cid, peer(4)), Route::Direct), "it spreads no more");
    }

    #[test]
    fn a_failed_first_replica_falls_back_to_direct_sends() {
        let mut spread = spread();
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.route(NOW, &cid, peer(1)), Route::Direct));
        let mut second = relayed(spread.route(NOW, &cid, peer(2)));
        spread.failed(&cid, peer(1));
        assert_eq!(second.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert!(
            matches!(spread.route(NOW, &cid, peer(3)), Route::Direct),
            "somebody has to be first"
        );
    }

    #[test]
    fn a_slow_peer_is_not_used_as_a_relay_again() {
        let mut spread = spread();
        spread.timeouts().lock().ran_out(NOW, peer(1));
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.route(NOW, &cid, peer(1)), Route::Direct));
        assert!(matches!(spread.route(NOW, &cid, peer(2)), Route::Direct), "it is the first then");
        let mut third = relayed(spread.route(NOW, &cid, peer(3)));
        spread.stored(NOW, &cid, peer(1));
        assert!(third.try_recv().is_err(), "it does not bring either");
        spread.stored(NOW, &cid, peer(2));
        assert_eq!(third.try_recv(), Ok(peer(2)));
    }
}
