//! What a gateway learns about its links from the blocks that all its uploads send.
//!
//! The uplink is *limited* if remote writes take much longer than local ones. A busy processor
//! delays both, but a full link delays only the former.
//!
//! A peer's *cost* is the time for which it had a write open, per chunk that it stored. Unlike
//! latency, the cost does not grow with the queue, so a full link singles out no peer. A peer *lags*
//! if its cost is several times that of another. It is *slow* if it lags and has a backlog.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::limits::{CHUNK_BYTES, PACE_HOLDERS_MAX};
use protocol_base::{Instant, PeerId};

const CHUNK: u64 = CHUNK_BYTES as u64;

/// A remote write that takes less, besides its round trip, would gain nothing from forwarding.
const DELAY_MIN: Duration = Duration::from_millis(40);

/// The factor by which one time must exceed another to count as much longer.
const SLOWDOWN: u32 = 4;

/// The rate of gigabit Ethernet. Replicas that are stored faster are more likely limited by the
/// processor, so [`SLOWDOWN`] applies twice.
const FAST_BYTES_PER_MILLI: u128 = 125_000;

/// Consecutive delayed writes that show a limited uplink.
const DELAYED_WRITES_MIN: u32 = 3;

/// Writes after a pause that suffice to tell whether the uplink is limited.
const MEASURED_WRITES_MIN: u32 = 8;

/// How long a conclusion outlives its evidence. Acting on one removes the evidence: forwarding
/// shortens the gateway's queue, and skipping a slow peer clears its backlog.
const HOLD: Duration = Duration::from_secs(10);

/// How long after a direct write other peers are compared with its target.
const BASELINE_AGE_MAX: Duration = Duration::from_secs(60);

/// The sums behind a cost are halved at this size, so that the cost follows recent writes.
const COST_BYTES_MAX: u64 = 12 * CHUNK;

/// The time that a peer must have been busy before it can lag. One slow sync explains less.
const LAG_EVIDENCE_MIN: Duration = Duration::from_millis(300);

/// Open writes to one peer that count as a backlog.
const BACKLOG_BYTES_MIN: u64 = 2 * CHUNK;

/// The pause between the writes that test whether a slow peer has recovered.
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
    /// Whether the last direct write took less than [`DELAY_MIN`].
    is_near: bool,
    round_trip: Option<Duration>,
    stored_at: Instant,
    /// When the peer last forwarded a block to another.
    forwarded_at: Instant,
    backlog_until: Instant,
    avoided_until: Instant,
}

impl PeerLink {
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
    stored_bytes_before: u64,
}

/// The observations that all uploads of a gateway share.
#[derive(Debug, Default)]
pub struct Uplink {
    peers: BTreeMap<PeerId, PeerLink>,
    /// Moving average of the time to write a block to the local store.
    local_write: Option<Duration>,
    stored_bytes: u64,
    delayed_writes: u32,
    limited_until: Instant,
    /// The burst is the run of blocks since the last pause of [`HOLD`].
    burst_until: Instant,
    burst_bytes: u64,
    burst_writes: u32,
}

impl Uplink {
    /// Smaller writes measure latency instead of bandwidth, and are ignored.
    pub const MEASURED_BYTES_MIN: usize = 64 << 10;

    /// Records the time that the local store took to write a block.
    pub fn wrote_locally(&mut self, bytes_len: usize, elapsed: Duration) {
        if bytes_len >= Self::MEASURED_BYTES_MIN {
            let average = self.local_write.map_or(elapsed, |known| known - known / 8 + elapsed / 8);
            self.local_write = Some(average);
        }
    }

    /// Records the response time of a small request.
    pub fn round_trip(&mut self, peer: PeerId, elapsed: Duration) {
        let link = self.link_mut(peer);
        link.round_trip = Some(link.round_trip.map_or(elapsed, |known| known.min(elapsed)));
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
        let stored_bytes_before = self.stored_bytes;
        Some(OpenWrite { target, forwarder, bytes, started: now, stored_bytes_before })
    }

    /// Records that a write was stored, or else that it failed or was cancelled.
    pub fn end(&mut self, now: Instant, write: OpenWrite, is_stored: bool) {
        let elapsed = now.since(write.started);
        let lagged = self.lags(now, write.target);
        let has_recovered = lagged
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
        if let Some(forwarder) = write.forwarder {
            self.link_mut(forwarder).forwarded_at = now;
            self.stored_bytes += write.bytes;
            return;
        }
        link.direct.add(busy, write.bytes);
        link.direct_at = now;
        link.is_near = elapsed < DELAY_MIN;
        if has_recovered {
            link.all = WriteCost { busy: elapsed, bytes: write.bytes };
        }
        let delay = elapsed.saturating_sub(link.round_trip.unwrap_or_default());
        self.stored_bytes += write.bytes;
        // The delay of a lagging peer says nothing about the gateway's own link.
        if !lagged {
            let stored = u128::from(self.stored_bytes - write.stored_bytes_before);
            self.record_delay(now, delay, stored > elapsed.as_millis() * FAST_BYTES_PER_MILLI);
        }
    }

    fn record_delay(&mut self, now: Instant, delay: Duration, is_fast: bool) {
        self.burst_writes = self.burst_writes.saturating_add(1);
        let factor = if is_fast { SLOWDOWN * SLOWDOWN } else { SLOWDOWN };
        let limit = self.local_write.unwrap_or_default().saturating_mul(factor).max(DELAY_MIN);
        self.delayed_writes = if delay < limit { 0 } else { self.delayed_writes.saturating_add(1) };
        if self.delayed_writes >= DELAYED_WRITES_MIN {
            self.limited_until = now.after(HOLD);
        }
    }

    /// Returns whether the gateway's link limits its uploads.
    #[must_use]
    pub fn is_limited(&self, now: Instant) -> bool {
        now < self.limited_until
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

    /// Stops using `peer` as a forwarder for a while, because it stalled.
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
            link.all.per_chunk().saturating_mul(SLOWDOWN).clamp(timeout, longest)
        };
        let forwarded_at = forwarder.map_or(link.stored_at, |peer| self.link(peer).forwarded_at);
        link.stored_at.min(forwarded_at).max(started).after(wait)
    }

    /// Adds a block to the burst. Returns whether the burst is large, and no write has shown yet
    /// whether the link can carry it.
    pub(super) fn extend_burst(&mut self, now: Instant, bytes_len: u32) -> bool {
        if now >= self.burst_until {
            self.burst_bytes = 0;
            self.burst_writes = 0;
        }
        self.burst_until = now.after(HOLD);
        self.burst_bytes += u64::from(bytes_len);
        self.burst_bytes > CHUNK && self.burst_writes < MEASURED_WRITES_MIN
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
        now < self.link(peer).avoided_until
    }

    pub(super) fn is_near(&self, peer: PeerId) -> bool {
        self.link(peer).is_near
    }

    /// Returns the cost above which `peer` lags. Only direct writes can lower it, because a peer
    /// that is fast to reach from its neighbour may still be far from the gateway.
    fn cost_limit(&self, now: Instant, peer: PeerId) -> Option<Duration> {
        let others = self.peers.iter().filter(|(other, link)| {
            **other != peer
                && link.direct.bytes >= CHUNK
                && now.since(link.direct_at) < BASELINE_AGE_MAX
        });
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
