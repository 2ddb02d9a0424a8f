//! Relays replicas between peers. The gateway sends the first replica of a block, and a peer that
//! has it forwards the others as queue jobs.
//!
//! If a relay times out, the gateway sends the replica itself, so a slow or offline peer cannot
//! stall the upload. The upload state machine still chooses the targets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::transfer::{Bring, Patience, SpreadRule};
use protocol::wire::BlockOutcome;
use protocol::{Cid, Fault, Instant, PeerId};
use tokio::sync::oneshot;
use tracing::debug;

use super::copy::{Copy, Placed};
use crate::env::Env;

/// Tracks which other peers hold each block of an upload.
#[derive(Debug)]
pub(super) struct Spread {
    rule: SpreadRule,
    offered_bytes: u64,
    blocks: BTreeMap<Cid, Spreading>,
    seen: Seen,
}

/// Latency observations shared by the replica writes of one upload.
#[derive(Clone, Debug)]
pub(super) struct Seen(Arc<Mutex<Patience>>);

impl Seen {
    fn lock(&self) -> MutexGuard<'_, Patience> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A block that is being relayed.
#[derive(Debug, Default)]
struct Spreading {
    bytes_len: u32,
    /// The peer that receives it from the gateway.
    first: Option<PeerId>,
    /// A peer that has it and can forward it.
    holder: Option<PeerId>,
    /// Writes waiting for the first replica.
    waiting: Vec<oneshot::Sender<PeerId>>,
}

/// How a replica reaches its target.
#[derive(Debug)]
pub(super) enum Way {
    /// The gateway sends it.
    Sent,
    /// The first peer to store the block forwards it. Normally that is `first`.
    Brought { bytes_len: u32, first: PeerId, holder: oneshot::Receiver<PeerId> },
}

impl Spread {
    pub(super) fn new(rule: SpreadRule) -> Self {
        let seen = Seen(Arc::new(Mutex::new(Patience::new(rule))));
        Self { rule, offered_bytes: 0, blocks: BTreeMap::new(), seen }
    }

    /// Registers a block of the upload.
    pub(super) fn offered(&mut self, cid: Cid, bytes_len: u32) {
        if self.rule.applies(self.offered_bytes, bytes_len) {
            self.blocks.entry(cid).or_insert(Spreading { bytes_len, ..Spreading::default() });
        }
        self.offered_bytes = self.offered_bytes.saturating_add(bytes_len.into());
    }

    /// Chooses the route to a remote peer.
    pub(super) fn way(&mut self, now: Instant, cid: &Cid, peer: PeerId) -> Way {
        let Some(block) = self.blocks.get_mut(cid) else { return Way::Sent };
        if block.holder.is_none() && self.seen.lock().is_slow(now, peer) {
            return Way::Sent;
        }
        let first = *block.first.get_or_insert(peer);
        if first == peer {
            return Way::Sent;
        }
        let (told, holder) = oneshot::channel();
        match block.holder {
            // The receiver is still in scope, so this cannot fail.
            Some(known) => _ = told.send(known),
            None => block.waiting.push(told),
        }
        Way::Brought { bytes_len: block.bytes_len, first, holder }
    }

    /// Records that a remote peer stored a block.
    pub(super) fn stored(&mut self, now: Instant, cid: &Cid, peer: PeerId) {
        let Some(block) = self.blocks.get_mut(cid) else { return };
        if self.seen.lock().is_slow(now, peer) {
            return;
        }
        block.holder.get_or_insert(peer);
        // A waiting write may have been cancelled.
        block.waiting.drain(..).for_each(|told| _ = told.send(peer));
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
    pub(super) fn seen(&self) -> Seen {
        self.seen.clone()
    }
}

/// Sends a replica directly to `peer`.
pub(super) async fn send<E: Env>(
    copy: Copy<E>,
    peer: PeerId,
    seen: &Seen,
) -> Result<Placed, Fault> {
    let env = copy.context.env.clone();
    let begun = env.now();
    let placed = copy.place(peer).await?;
    if placed.outcome == BlockOutcome::Stored {
        seen.lock().took(env.now().since(begun));
    }
    Ok(placed)
}

/// Relays a replica to `peer`, falling back to a direct send.
pub(super) async fn bring<E: Env>(
    copy: Copy<E>,
    peer: PeerId,
    bytes_len: u32,
    (first, holder): (PeerId, oneshot::Receiver<PeerId>),
    seen: &Seen,
) -> Result<Placed, Fault> {
    let env = copy.context.env.clone();
    let end = env.now().after(seen.lock().for_first());
    let holder = tokio::select! {
        biased; // prefer a stored replica to a deadline that has just passed
        holder = holder => holder.ok(),
        () = env.sleep_until(end) => {
            seen.lock().ran_out(env.now(), first);
            None
        }
    };
    let Some(holder) = holder else { return send(copy, peer, seen).await };
    let job = Bring { owner: copy.owner, target: peer }.job(copy.cid, bytes_len, holder);
    let begun = env.now();
    let end = begun.after(seen.lock().for_brought());
    let brought = tokio::select! {
        biased; // prefer events to the deadline
        brought = copy.context.work.do_now(job) => brought,
        () = env.sleep_until(end) => {
            seen.lock().ran_out(env.now(), holder);
            debug!(%holder, %peer, cid = %copy.cid, "copy was not brought in time");
            return send(copy, peer, seen).await;
        }
    };
    match brought {
        Ok(()) => {
            seen.lock().took(env.now().since(begun));
            copy.context.metrics.copies_relayed.inc();
            Ok(Placed { outcome: BlockOutcome::Stored, bytes_len: Some(bytes_len) })
        }
        Err(fault) => {
            debug!(%holder, %peer, cid = %copy.cid, err = %fault, "copy was not brought");
            send(copy, peer, seen).await
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::transfer::SpreadRule;
    use protocol::{Cid, Codec, Instant, PeerId};
    use tokio::sync::oneshot;

    use super::{Spread, Way};

    const NOW: Instant = Instant::from_millis(1_000);

    fn peer(number: u8) -> PeerId {
        PeerId::from_public_key([number; 32])
    }

    /// An upload that relays every block.
    fn spread() -> Spread {
        let rule = SpreadRule { after_bytes: 0, block_bytes_min: 0, ..SpreadRule::default() };
        Spread::new(rule)
    }

    fn block(spread: &mut Spread, number: u8) -> Cid {
        let cid = Cid::of(Codec::Raw, &[number]);
        spread.offered(cid, 1);
        cid
    }

    fn brought(way: Way) -> oneshot::Receiver<PeerId> {
        let Way::Brought { holder, .. } = way else { panic!("the gateway sends it") };
        holder
    }

    #[test]
    fn the_first_holder_brings_the_others() {
        let mut spread = spread();
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.way(NOW, &cid, peer(1)), Way::Sent));
        let mut second = brought(spread.way(NOW, &cid, peer(2)));
        assert!(second.try_recv().is_err(), "nobody holds it yet");
        spread.stored(NOW, &cid, peer(1));
        assert_eq!(second.try_recv(), Ok(peer(1)));
        assert_eq!(brought(spread.way(NOW, &cid, peer(3))).try_recv(), Ok(peer(1)));
        spread.done(&cid);
        assert!(matches!(spread.way(NOW, &cid, peer(4)), Way::Sent), "it spreads no more");
    }

    #[test]
    fn who_waits_for_one_that_fails_is_sent_the_block() {
        let mut spread = spread();
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.way(NOW, &cid, peer(1)), Way::Sent));
        let mut second = brought(spread.way(NOW, &cid, peer(2)));
        spread.failed(&cid, peer(1));
        assert_eq!(second.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert!(matches!(spread.way(NOW, &cid, peer(3)), Way::Sent), "somebody has to be first");
    }

    #[test]
    fn nobody_waits_twice_for_one_that_is_slow() {
        let mut spread = spread();
        spread.seen().lock().ran_out(NOW, peer(1));
        let cid = block(&mut spread, 1);
        assert!(matches!(spread.way(NOW, &cid, peer(1)), Way::Sent));
        assert!(matches!(spread.way(NOW, &cid, peer(2)), Way::Sent), "it is the first then");
        let mut third = brought(spread.way(NOW, &cid, peer(3)));
        spread.stored(NOW, &cid, peer(1));
        assert!(third.try_recv().is_err(), "it does not bring either");
        spread.stored(NOW, &cid, peer(2));
        assert_eq!(third.try_recv(), Ok(peer(2)));
    }
}
