//! What a gateway learns about its links from the blocks that all its uploads send.
//!
//! A peer's *cost* is the time for which it had a write open, per chunk that it stored. Unlike
//! latency, the cost does not grow with the queue, so a full link singles out no peer. A peer *lags*
//! if its cost is several times that of another. It is *slow* if it lags and has a backlog.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::limits::{CHUNK_BYTES, PACE_HOLDERS_MAX};
use protocol_base::{Instant, PeerId};

const CHUNK: u64 = CHUNK_BYTES as u64;

/// A peer that stores a block from the gateway within this time is not behind a slow link.
const NEAR_WRITE_MAX: Duration = Duration::from_millis(40);

/// The factor by which one time must exceed another to count as much longer.
const SLOWDOWN: u32 = 4;

/// How long a conclusion outlives its evidence. Acting on one removes the evidence: skipping a slow
/// peer clears its backlog, and an avoided forwarder gets no jobs.
const HOLD: Duration = Duration::from_secs(10);

/// How long after a direct write other peers are compared with its target.
const BASELINE_AGE_MAX: Duration = Duration::from_secs(60);

/// The sums behind a cost are halved at this size, so that the cost follows recent writes.
const COST_BYTES_MAX: u64 = 12 * CHUNK;

/// The time that a peer must have been busy before it can lag. One slow sync explains less.
const LAG_EVIDENCE_MIN: Duration = Duration::from_millis(300);

/// Open writes to one peer that count as a backlog.
const BACKLOG_BYTES_MIN: u64 = 2 * CHUNK;

/// The pause between the writes that test a peer which is slow or has no baseline.
const PROBE_PAUSE: Duration = Duration::from_secs(3);

/// The largest factor on the forwarding timeouts. They must end before the block request does.
const GROWTH_MAX: u32 = 6;

#[derive(Clone, Copy, Debug, Default)]
struct WriteCost {
    busy: Duration,
    bytes: u64,
}

impl WriteCost {
    fn add(&mut self, busy: Duration, bytes: u64) {
        if self.bytes >= COST_BYTES_MAX {
            self.busy /= 2;
            self.bytes /= 2;
        }
        self.busy = self.busy.saturating_add(busy);
        self.bytes += bytes;
    }

    /// Returns the time per chunk. Less than a chunk counts as a whole one, which gives a lower bound.
    fn per_chunk(self) -> Duration {
        let micros = self.busy.as_micros() * u128::from(CHUNK) / u128::from(self.bytes.max(CHUNK));
        Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX))
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct PeerLink {
    open_bytes: u64,
    /// The time up to which `all` accounts for the peer's writes.
    accounted_at: Instant,
    /// The cost of direct and forwarded writes.
    all: WriteCost,
    /// The cost of the writes that the gateway sent itself.
    direct: WriteCost,
    direct_at: Instant,
    /// Whether the last direct write took less than [`NEAR_WRITE_MAX`].
    is_near: bool,
    stored_at: Instant,
    /// How long the last stored write took, including its time in queues.
    latency: Duration,
    /// When the peer last forwarded a block to another.
    forwarded_at: Instant,
    backlog_until: Instant,
    avoided_until: Instant,
    /// Whether a write has stalled, and the peer has stored nothing since.
    is_stalled: bool,
    next_trial: Instant,
}

impl PeerLink {
    /// Returns whether direct writes have recently shown the peer's cost.
    fn has_baseline(&self, now: Instant) -> bool {
        self.direct.bytes >= CHUNK && now.since(self.direct_at) < BASELINE_AGE_MAX
    }

    /// Returns the cost including the oldest open write, if that has already taken longer than usual.
    fn cost(&self, now: Instant) -> WriteCost {
        let mut cost = self.all;
        if self.open_bytes > 0 {
            cost.add(now.since(self.accounted_at), self.open_bytes.min(CHUNK));
        }
        if cost.per_chunk() > self.all.per_chunk() { cost } else { self.all }
    }
}

/// A remote write between [`Uplink::begin`] and [`Uplink::end`].
#[derive(Debug)]
pub struct OpenWrite {
    target: PeerId,
    forwarder: Option<PeerId>,
    bytes: u64,
    started: Instant,
}

/// The observations that all uploads of a gateway share.
#[derive(Debug, Default)]
pub struct Uplink {
    peers: BTreeMap<PeerId, PeerLink>,
    congestion: Duration,
}

impl Uplink {
    /// Smaller writes measure latency instead of bandwidth, and are ignored.
    pub const MEASURED_BYTES_MIN: usize = 64 << 10;

    /// Sets the delay that the gateway's own link can explain. No write stalls within it.
    pub const fn set_congestion(&mut self, congestion: Duration) {
        self.congestion = congestion;
    }

    /// Records the start of a write to `target`. Returns `None` if it is too small to measure.
    pub fn begin(
        &mut self,
        now: Instant,
        target: PeerId,
        forwarder: Option<PeerId>,
        bytes_len: usize,
    ) -> Option<OpenWrite> {
        if bytes_len < Self::MEASURED_BYTES_MIN {
            return None;
        }
        let bytes = bytes_len as u64;
        let link = self.link_mut(target);
        if link.open_bytes == 0 {
            link.accounted_at = now;
        }
        link.open_bytes += bytes;
        if link.open_bytes >= BACKLOG_BYTES_MIN {
            link.backlog_until = now.after(HOLD);
        }
        Some(OpenWrite { target, forwarder, bytes, started: now })
    }

    /// Records that a write was stored, or else that it failed or was cancelled.
    pub fn end(&mut self, now: Instant, write: OpenWrite, is_stored: bool) {
        let elapsed = now.since(write.started);
        let has_recovered = self.lags(now, write.target)
            && write.bytes >= CHUNK / 4
            && self.cost_limit(now, write.target).is_some_and(|limit| {
                elapsed.as_micros() * u128::from(CHUNK)
                    <= limit.as_micros() * u128::from(write.bytes)
            });
        let link = self.link_mut(write.target);
        let busy = now.since(link.accounted_at);
        link.accounted_at = now;
        link.open_bytes = link.open_bytes.saturating_sub(write.bytes);
        if !is_stored {
            // A forwarded write may have failed because of the forwarder.
            if write.forwarder.is_none() {
                link.all.add(busy, 0);
            }
            return;
        }
        link.all.add(busy, write.bytes);
        link.stored_at = now;
        link.latency = elapsed;
        link.is_stalled = false;
        if let Some(forwarder) = write.forwarder {
            self.link_mut(forwarder).forwarded_at = now;
            return;
        }
        link.direct.add(busy, write.bytes);
        link.direct_at = now;
        link.is_near = elapsed < NEAR_WRITE_MAX;
        if has_recovered {
            link.all = WriteCost { busy: elapsed, bytes: write.bytes };
        }
    }

    /// Returns whether blocks are on their way to any peer.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.peers.values().any(|link| link.open_bytes > 0)
    }

    /// Returns whether `peer` stores blocks much more slowly than another, and cannot keep up.
    #[must_use]
    pub fn is_slow(&self, now: Instant, peer: PeerId) -> bool {
        now < self.link(peer).backlog_until && self.lags(now, peer)
    }

    /// Returns whether any peer is slow.
    #[must_use]
    pub fn has_slow_peer(&self, now: Instant) -> bool {
        self.peers.keys().any(|peer| self.is_slow(now, *peer))
    }

    /// Records that a block for a slow peer was left to the work queue, which adds to its backlog.
    pub fn deferred(&mut self, now: Instant, peer: PeerId) {
        self.link_mut(peer).backlog_until = now.after(HOLD);
    }

    /// Stops using `peer` as a forwarder for a while, because it did not forward a block.
    pub fn avoid(&mut self, now: Instant, peer: PeerId) {
        self.link_mut(peer).avoided_until = now.after(HOLD);
    }

    /// Returns the bytes that are on their way to `peer`.
    #[must_use]
    pub fn open_bytes(&self, peer: PeerId) -> u64 {
        self.link(peer).open_bytes
    }

    /// Returns the time since `peer` last stored a measured block.
    #[must_use]
    pub fn silence(&self, now: Instant, peer: PeerId) -> Duration {
        now.since(self.link(peer).stored_at)
    }

    /// Returns when a write counts as stalled. The `timeout` restarts whenever the target and the
    /// forwarder complete other writes, and grows with the time that a block takes on their link.
    /// It also grows with the forwarder's latency, because on a busy processor the first of many
    /// forwarded writes takes much longer than the gaps between the others.
    #[must_use]
    pub fn stalls_at(
        &self,
        started: Instant,
        target: PeerId,
        forwarder: Option<PeerId>,
        timeout: Duration,
    ) -> Instant {
        let link = self.link(target);
        let longest = timeout.saturating_mul(GROWTH_MAX);
        // Until a link has carried a chunk, it may be arbitrarily slow.
        let wait = if link.open_bytes > 0 && link.all.bytes < CHUNK {
            longest
        } else {
            let latency = forwarder.map_or(Duration::ZERO, |peer| self.link(peer).latency);
            link.all.per_chunk().max(latency).saturating_mul(SLOWDOWN).clamp(timeout, longest)
        };
        let forwarded_at = forwarder.map_or(link.stored_at, |peer| self.link(peer).forwarded_at);
        link.stored_at.min(forwarded_at).max(started).after(wait + self.congestion)
    }

    /// Stops using `peer` as a forwarder until it stores a block again.
    pub(super) fn stalled(&mut self, peer: PeerId) {
        self.link_mut(peer).is_stalled = true;
    }

    /// Returns whether `peer` should start the next chain, to get a baseline. If one peer started
    /// them all, it could be slow without another to compare it with.
    pub(super) fn take_trial(&mut self, now: Instant, peer: PeerId) -> bool {
        let link = self.link(peer);
        let is_due = !link.has_baseline(now)
            && now >= link.next_trial
            && !self.is_avoided(now, peer)
            && !self.lags(now, peer);
        if is_due {
            self.link_mut(peer).next_trial = now.after(PROBE_PAUSE);
        }
        is_due
    }

    /// Returns whether the next block should probe a slow peer. It does so once per pause.
    pub(super) fn take_probe(&mut self, now: Instant, peer: PeerId) -> bool {
        let link = self.link_mut(peer);
        let is_due = link.open_bytes == 0 && now.since(link.accounted_at) >= PROBE_PAUSE;
        if is_due {
            link.accounted_at = now;
        }
        is_due
    }

    pub(super) fn lags(&self, now: Instant, peer: PeerId) -> bool {
        let cost = self.link(peer).cost(now);
        cost.busy >= LAG_EVIDENCE_MIN
            && self.cost_limit(now, peer).is_some_and(|limit| cost.per_chunk() > limit)
    }

    pub(super) fn is_avoided(&self, now: Instant, peer: PeerId) -> bool {
        let link = self.link(peer);
        link.is_stalled || now < link.avoided_until
    }

    pub(super) fn is_near(&self, peer: PeerId) -> bool {
        self.link(peer).is_near
    }

    /// Returns the cost above which `peer` lags. Only direct writes can lower it, because a peer
    /// that is fast to reach from its neighbour may still be far from the gateway.
    fn cost_limit(&self, now: Instant, peer: PeerId) -> Option<Duration> {
        let others =
            self.peers.iter().filter(|(other, link)| **other != peer && link.has_baseline(now));
        let costs = others.map(|(_, link)| link.direct.per_chunk().max(link.cost(now).per_chunk()));
        costs.min().map(|cost| cost.saturating_mul(SLOWDOWN))
    }

    fn link(&self, peer: PeerId) -> PeerLink {
        self.peers.get(&peer).copied().unwrap_or_default()
    }

    fn link_mut(&mut self, peer: PeerId) -> &mut PeerLink {
        if self.peers.len() >= PACE_HOLDERS_MAX && !self.peers.contains_key(&peer) {
            self.peers.retain(|_, link| link.open_bytes > 0);
        }
        self.peers.entry(peer).or_default()
    }
}
