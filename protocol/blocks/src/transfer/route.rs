//! Decides from where and when each replica of an upload is sent.
//!
//! A forwarded block travels along a chain that starts in the gateway's zone and enters every other
//! zone once. A *hop* is the write to one peer. The hop to a slow peer is *deferrable*: it waits
//! for the others, and is left to the work queue if they form a quorum.
//! [`super::Upload`] chooses the targets, and [`Uplink`] supplies the measurements.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Instant, PeerId};

use super::{Candidate, ForwardPolicy, Uplink, ZoneIndex};

/// Loads are compared in steps of this size. Peers that keep up then stay in one order, so that
/// each receives from one sender instead of two that compete for its link.
const LOAD_STEP_BYTES: u64 = 4 * CHUNK_BYTES as u64;

/// What routing needs to know about the peer that receives the upload.
#[derive(Clone, Copy, Debug)]
pub struct Gateway {
    pub peer: PeerId,
    pub zone: ZoneIndex,
    /// Whether it has other transfers.
    pub is_shared: bool,
    /// The longest that one hop waits for another, even if the other's peer makes progress.
    pub wait_max: Duration,
}

/// A write to start now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    pub cid: Cid,
    pub target: PeerId,
    /// The peer that sends the block, or `None` for the gateway.
    pub forwarder: Option<PeerId>,
}

/// A block that waits only for slow peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowReplicas {
    pub cid: Cid,
    pub peers: Vec<PeerId>,
    /// Whether no write has started, so that the work queue can take over without repeating one.
    pub is_deferrable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HopState {
    Waiting,
    Started(Instant),
    Stored,
    Failed,
}

#[derive(Clone, Copy, Debug)]
struct Hop {
    target: Candidate,
    /// The position of the earlier hop whose peer forwards the block.
    source: Option<usize>,
    may_defer: bool,
    state: HopState,
}

#[derive(Debug, Default)]
struct BlockRoute {
    /// `None` if the cluster already stores the block, so that the writes only claim it.
    bytes_len: Option<u32>,
    /// The bytes of the upload before this block.
    offset: u64,
    unplanned: Vec<Candidate>,
    hops: Vec<Hop>,
}

/// The routes of one upload's unfinished blocks.
#[derive(Debug)]
pub struct Routes {
    policy: ForwardPolicy,
    offered_bytes: u64,
    blocks: BTreeMap<Cid, BlockRoute>,
}

impl Routes {
    #[must_use]
    pub const fn new(policy: ForwardPolicy) -> Self {
        Self { policy, offered_bytes: 0, blocks: BTreeMap::new() }
    }

    /// Registers a block whose bytes the gateway has.
    pub fn offered(&mut self, cid: Cid, bytes_len: u32) {
        let offset = self.offered_bytes;
        let route = BlockRoute { bytes_len: Some(bytes_len), offset, ..BlockRoute::default() };
        self.blocks.entry(cid).or_insert(route);
        self.offered_bytes = offset.saturating_add(bytes_len.into());
    }

    /// Adds a write, which the next [`Self::plan`] routes.
    pub fn request(&mut self, cid: Cid, target: Candidate) {
        self.blocks.entry(cid).or_default().unplanned.push(target);
    }

    /// Records the result of a write.
    pub fn ended(&mut self, cid: &Cid, peer: PeerId, is_stored: bool) {
        let Some(block) = self.blocks.get_mut(cid) else { return };
        for hop in block.hops.iter_mut().filter(|hop| hop.target.peer == peer) {
            // A retry that has not started still needs its departure.
            if hop.state != HopState::Waiting {
                hop.state = if is_stored { HopState::Stored } else { HopState::Failed };
            }
        }
    }

    /// Forgets a finished block.
    pub fn done(&mut self, cid: &Cid) {
        self.blocks.remove(cid);
    }

    /// Routes the requested writes.
    pub fn plan(&mut self, now: Instant, gateway: &Gateway, uplink: &mut Uplink) {
        for block in self.blocks.values_mut().filter(|block| !block.unplanned.is_empty()) {
            block.plan(now, &self.policy, gateway, uplink);
        }
    }

    /// Returns the blocks whose remaining writes all go to slow peers.
    #[must_use]
    pub fn slow_replicas(&self, now: Instant, uplink: &Uplink) -> Vec<SlowReplicas> {
        let mut found = Vec::new();
        for (cid, block) in &self.blocks {
            let open = || block.hops.iter().filter(|hop| hop.is_open());
            if open().next().is_some() && open().all(|hop| uplink.is_slow(now, hop.target.peer)) {
                found.push(SlowReplicas {
                    cid: *cid,
                    peers: open().map(|hop| hop.target.peer).collect(),
                    is_deferrable: open()
                        .all(|hop| hop.may_defer && hop.state == HopState::Waiting),
                });
            }
        }
        found
    }

    /// Returns the writes that need not wait any longer, and records them as started.
    pub fn depart(
        &mut self,
        now: Instant,
        gateway: &Gateway,
        uplink: &mut Uplink,
    ) -> Vec<Departure> {
        let timeout = self.policy.first_timeout;
        let is_stalled = |hop: &Hop, uplink: &Uplink| {
            let HopState::Started(since) = hop.state else { return false };
            let stalls_at = uplink.stalls_at(since, hop.target.peer, None, timeout);
            now >= stalls_at.min(since.after(gateway.wait_max))
        };
        let mut departures = Vec::new();
        for (cid, block) in &mut self.blocks {
            for position in 0..block.hops.len() {
                let hop = block.hops[position];
                if hop.state != HopState::Waiting {
                    continue;
                }
                let target = hop.target.peer;
                let is_awaited = |other: &Hop| other.is_open() && !is_stalled(other, uplink);
                if hop.may_defer
                    && uplink.is_slow(now, target)
                    && block.hops[..position].iter().any(is_awaited)
                {
                    continue;
                }
                let source = hop.source.map(|source| block.hops[source]).filter(|source| {
                    // A lagging source is worth waiting for only behind the same slow link.
                    (source.shares_remote_zone(hop.target, gateway) && !uplink.is_near(target))
                        || !uplink.lags(now, source.target.peer)
                });
                let forwarder = match source {
                    Some(source) if source.state == HopState::Stored => Some(source.target.peer),
                    Some(source) if is_stalled(&source, uplink) => {
                        uplink.stalled(source.target.peer);
                        None
                    }
                    Some(source) if source.is_open() => continue,
                    Some(_) | None => None,
                };
                block.hops[position].state = HopState::Started(now);
                departures.push(Departure { cid: *cid, target, forwarder });
            }
        }
        departures
    }

    /// Returns whether time alone can change a decision, by showing a peer to be stalled or slow.
    #[must_use]
    pub fn needs_polling(&self) -> bool {
        self.blocks.values().any(|block| {
            block.is_large() || block.hops.iter().any(|hop| hop.state == HopState::Waiting)
        })
    }
}

impl Hop {
    const fn is_open(&self) -> bool {
        matches!(self.state, HopState::Waiting | HopState::Started(_))
    }

    fn shares_remote_zone(&self, other: Candidate, gateway: &Gateway) -> bool {
        self.target.zone == other.zone && other.zone != gateway.zone
    }
}

impl BlockRoute {
    /// Returns whether the block may be large enough to occupy a link.
    fn is_large(&self) -> bool {
        self.bytes_len.is_none_or(|bytes_len| bytes_len as usize >= Uplink::MEASURED_BYTES_MIN)
    }

    fn plan(
        &mut self,
        now: Instant,
        policy: &ForwardPolicy,
        gateway: &Gateway,
        uplink: &mut Uplink,
    ) {
        let may_forward = self.bytes_len.is_some_and(|bytes_len| {
            policy.applies(self.offset + u64::from(bytes_len), bytes_len)
                || (gateway.is_shared && bytes_len >= policy.block_bytes_min)
        });
        let mut targets = core::mem::take(&mut self.unplanned);
        targets.sort_by_cached_key(|target| {
            (
                target.peer != gateway.peer,
                uplink.lags(now, target.peer),
                uplink.is_avoided(now, target.peer),
                target.zone != gateway.zone,
                uplink.open_bytes(target.peer) / LOAD_STEP_BYTES,
                // Each gateway starts at a different peer.
                target.peer < gateway.peer,
                target.peer,
            )
        });
        let takes_trial = |target: &Candidate| {
            target.peer != gateway.peer && target.usable && uplink.take_trial(now, target.peer)
        };
        if may_forward && let Some(position) = targets.iter().position(takes_trial) {
            targets[..=position].rotate_right(1);
        }
        for target in targets {
            let mut hop = Hop { target, source: None, may_defer: false, state: HopState::Waiting };
            let is_retry = self.hops.iter().any(|other| other.target.peer == target.peer);
            let is_probe = self.bytes_len.is_some()
                && self.is_large()
                && !self.hops.iter().any(|other| other.shares_remote_zone(target, gateway))
                && uplink.is_slow(now, target.peer)
                && uplink.take_probe(now, target.peer);
            if target.peer != gateway.peer && target.usable && !is_retry && !is_probe {
                hop.may_defer = self.is_large();
                if may_forward {
                    hop.source = self.source_for(now, target, gateway, uplink);
                }
            }
            self.hops.push(hop);
        }
    }

    /// Returns the position of the hop whose peer should forward the block to `target`.
    fn source_for(
        &self,
        now: Instant,
        target: Candidate,
        gateway: &Gateway,
        uplink: &Uplink,
    ) -> Option<usize> {
        let last = |fits: &dyn Fn(&Hop) -> bool| {
            self.hops.iter().rposition(|hop| {
                hop.target.peer != gateway.peer
                    && hop.target.usable
                    && hop.state != HopState::Failed
                    && !uplink.is_avoided(now, hop.target.peer)
                    && fits(hop)
            })
        };
        let keeps_up = |hop: &Hop| !uplink.lags(now, hop.target.peer);
        last(&|hop| hop.shares_remote_zone(target, gateway))
            .or_else(|| last(&|hop| hop.target.zone == gateway.zone && keeps_up(hop)))
            .or_else(|| last(&|hop| target.zone != gateway.zone && keeps_up(hop)))
    }
}
