//! Latency and load estimates for replicas, used to select one and to decide when to hedge.
//!
//! All downloads on a peer share the estimates, so even a one-block download benefits from them.
//! They decay, so a replica that was slow is soon tried again.
//!
//! Sources: Mitzenmacher, "The power of two choices in randomized load balancing", 2001; Dean and
//! Barroso, "The tail at scale", 2013 (hedging within a budget).

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use protocol_base::limits::{
    CHUNK_BYTES, DOWNLOAD_WINDOW_BYTES, HEDGE_AFTER_MAX, HEDGE_AFTER_MIN, HEDGE_PRICE,
    HEDGES_SAVED_MAX, PACE_HALF_LIFE, PACE_HOLDERS_MAX,
};
use protocol_base::{Instant, PeerId, Prng};

/// Recent latencies from which the hedge delay is computed.
const SAMPLES_MAX: usize = 64;
/// Samples needed to conclude that all replicas are slow.
const SAMPLES_MIN: usize = 8;
/// Assumed latency of a replica that has never responded. It is low, so that every replica is
/// tried.
const LATENCY_MICROS_UNKNOWN: u64 = 1_000;

/// A local read may be this many times slower than a remote one and still be preferred, because it
/// saves network traffic.
const LOCAL_SLOWDOWN_MAX: u64 = 4;

/// Assumed latency of a replica in another zone that has never responded. Hedges measure it.
const OTHER_ZONE_MICROS_UNKNOWN: u64 = 250_000;

/// Each read-ahead window in flight, up to this many, raises the latency that counts as slow.
const QUEUED_WINDOWS_MAX: u64 = 4;

/// A block waits for a replica without room if those with room are this many times slower.
const WAIT_SLOWDOWN_MIN: u32 = 4;

/// A local disk that sustains this rate is busy rather than slow. A remote read would cost more CPU
/// for encryption and hashing than a local one, and would share the link with the clients.
const STREAMING_BYTES_PER_SECOND: u64 = 64 << 20;
/// How far a disk must be ahead of that rate, so that a few blocks from a slow disk do not count.
const STREAMING_LEAD_MIN: Duration = Duration::from_millis(100);
/// The largest lead that is remembered, which bounds the time to notice that a disk has stalled.
const STREAMING_LEAD_MAX: Duration = Duration::from_millis(400);
/// The longest wait for a streaming disk. One of several volumes can be slow while the others stream.
const STREAMING_WAIT_MAX: Duration = Duration::from_secs(1);

/// The estimates for one remote or local replica holder.
#[derive(Clone, Copy, Debug, Default)]
struct HolderEstimate {
    /// Moving average of the holder's response time; 0 before the first response.
    latency_micros: u64,
    /// The latest response time, which does not decay; 0 before the first response.
    latest_micros: u64,
    /// When the average was last updated.
    learned: Instant,
    /// Bytes requested and not yet received.
    bytes_in_flight: u64,
    /// End of the holder's backoff after a `busy` response.
    backoff_until: Instant,
    /// When the bytes read so far would be complete at [`STREAMING_BYTES_PER_SECOND`].
    paced_until: Instant,
    /// Until when the holder counts as streaming without another read. Only the local one does.
    streaming_until: Instant,
}

impl HolderEstimate {
    /// Returns the decayed latency estimate, in microseconds.
    fn latency_at(&self, now: Instant) -> u64 {
        if self.latency_micros == 0 {
            return LATENCY_MICROS_UNKNOWN;
        }
        let lives = now.since(self.learned).as_nanos() / PACE_HALF_LIFE.as_nanos().max(1);
        let faded = self.latency_micros >> u32::try_from(lives).unwrap_or(63).min(63);
        // Decay must not raise the estimate of a fast replica.
        faded.max(self.latency_micros.min(LATENCY_MICROS_UNKNOWN))
    }
}

/// The replica latency estimates and hedge budget that a peer's downloads share.
#[derive(Clone, Debug)]
pub struct LatencyTracker {
    holders: BTreeMap<PeerId, HolderEstimate>,
    samples: VecDeque<u64>,
    hedge_after: Duration,
    /// Whether the median latency exceeds the longest hedge delay. Hedging would then only add
    /// load.
    is_slow: bool,
    /// Each ordinary request earns 1 unless it finds no block, and a hedge costs [`HEDGE_PRICE`].
    hedge_credit: u32,
    /// The latency that this peer's own link can explain, which says nothing about a replica.
    congestion: Duration,
    /// When the link was last measured, and for how long no block had then been arriving.
    link_idle: (Instant, Duration),
}

impl Default for LatencyTracker {
    fn default() -> Self {
        Self {
            holders: BTreeMap::new(),
            samples: VecDeque::new(),
            hedge_after: HEDGE_AFTER_MAX,
            is_slow: false,
            // Start with one hedge, because the first reads can be slow too.
            hedge_credit: HEDGE_PRICE,
            congestion: Duration::ZERO,
            link_idle: (Instant::ZERO, Duration::MAX),
        }
    }
}

impl LatencyTracker {
    /// Sets the latency that this peer's own link can explain, and the time since part of a block last
    /// arrived. A request is hedged within that latency only if the link becomes idle.
    pub fn set_link(&mut self, now: Instant, congestion: Duration, idle: Duration) {
        // Up to its maximum, the hedge delay already follows the link's latency.
        self.congestion = if congestion > HEDGE_AFTER_MAX { congestion } else { Duration::ZERO };
        self.link_idle = (now, idle);
    }

    /// Records a request to `peer` for about `bytes`.
    pub(super) fn asked(&mut self, peer: PeerId, bytes: u64, is_hedge: bool) {
        if self.holders.len() >= PACE_HOLDERS_MAX && !self.holders.contains_key(&peer) {
            self.holders.retain(|_, holder| holder.bytes_in_flight > 0);
        }
        let holder = self.holders.entry(peer).or_default();
        holder.bytes_in_flight = holder.bytes_in_flight.saturating_add(bytes);
        self.hedge_credit = if is_hedge {
            self.hedge_credit.saturating_sub(HEDGE_PRICE)
        } else {
            self.hedge_credit.saturating_add(1).min(HEDGES_SAVED_MAX * HEDGE_PRICE)
        };
    }

    /// Records that a request for about `bytes` has ended.
    pub(super) fn closed(&mut self, peer: PeerId, bytes: u64) {
        let holder = self.holders.entry(peer).or_default();
        holder.bytes_in_flight = holder.bytes_in_flight.saturating_sub(bytes);
    }

    /// Returns what a request paid or earned, because its target did not have the block.
    pub(super) fn record_miss(&mut self, is_hedge: bool) {
        self.hedge_credit = if is_hedge {
            self.hedge_credit.saturating_add(HEDGE_PRICE).min(HEDGES_SAVED_MAX * HEDGE_PRICE)
        } else {
            self.hedge_credit.saturating_sub(1)
        };
    }

    /// Records the latency of a local read, which does not affect the hedge delay. Returns it in
    /// microseconds.
    pub(super) fn read(&mut self, now: Instant, peer: PeerId, latency: Duration) -> u64 {
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).max(1);
        self.learn(now, peer, micros);
        self.holders.entry(peer).or_default().latest_micros = micros;
        micros
    }

    /// Records that the disk of the `local` peer delivered `bytes`.
    pub(super) fn record_local_bytes(&mut self, now: Instant, local: PeerId, bytes: u64) {
        let holder = self.holders.entry(local).or_default();
        let micros = bytes.saturating_mul(1_000_000) / STREAMING_BYTES_PER_SECOND;
        let paced = holder.paced_until.max(now).after(Duration::from_micros(micros));
        holder.paced_until = paced.min(now.after(STREAMING_LEAD_MAX));
        if let Some(margin) = holder.paced_until.since(now).checked_sub(STREAMING_LEAD_MIN) {
            holder.streaming_until = now.after(margin);
        }
    }

    /// Records that a remote peer delivered a block after `latency`.
    pub(super) fn answered(&mut self, now: Instant, peer: PeerId, latency: Duration) {
        let micros = self.read(now, peer, latency);
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(micros);
        let mut sorted: Vec<u64> = self.samples.iter().copied().collect();
        sorted.sort_unstable();
        let p95 = sorted.get(sorted.len() * 95 / 100).copied().unwrap_or(u64::MAX);
        self.hedge_after = Duration::from_micros(p95).clamp(HEDGE_AFTER_MIN, HEDGE_AFTER_MAX);
        let median = sorted.get(sorted.len() / 2).copied().map(Duration::from_micros);
        self.is_slow = sorted.len() >= SAMPLES_MIN && median > Some(HEDGE_AFTER_MAX);
    }

    /// Records that `peer` has not responded within `elapsed`, a lower bound on its latency.
    pub(super) fn record_lag(&mut self, now: Instant, peer: PeerId, elapsed: Duration) {
        let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        if self.holders.entry(peer).or_default().latency_at(now) < micros {
            self.learn(now, peer, micros);
        }
    }

    fn learn(&mut self, now: Instant, peer: PeerId, micros: u64) {
        let holder = self.holders.entry(peer).or_default();
        holder.latency_micros = match holder.latency_micros {
            0 => micros,
            // A weight of 1/4 follows a change within a few blocks and dampens a single outlier.
            _ => {
                let known = holder.latency_at(now);
                (known / 4).saturating_mul(3).saturating_add(micros / 4).max(1)
            }
        };
        holder.learned = now;
    }

    /// Avoids a busy peer until `until`.
    pub(super) fn mark_busy(&mut self, peer: PeerId, until: Instant) {
        let holder = self.holders.entry(peer).or_default();
        holder.backoff_until = holder.backoff_until.max(until);
    }

    /// Returns the end of a peer's busy backoff, which is in the past if it is not busy.
    pub(super) fn backoff_until(&self, peer: PeerId) -> Instant {
        self.holders.get(&peer).map_or(Instant::ZERO, |holder| holder.backoff_until)
    }

    /// Returns whether `peer` is much slower than the fastest of `others`.
    pub(super) fn is_much_slower(
        &self,
        now: Instant,
        peer: PeerId,
        others: impl Iterator<Item = PeerId>,
    ) -> bool {
        let latency = |peer| self.holders.get(&peer).copied().unwrap_or_default().latency_at(now);
        let own = latency(peer);
        if now < self.streaming_until(peer) && Duration::from_micros(own) < STREAMING_WAIT_MAX {
            return false;
        }
        // Lower latencies may just be scheduling jitter, or the wait behind other downloads'
        // read-ahead on a disk that keeps up.
        let queued = self.holders.get(&peer).map_or(0, |holder| holder.bytes_in_flight);
        let windows = queued.div_ceil(DOWNLOAD_WINDOW_BYTES.into()).clamp(1, QUEUED_WINDOWS_MAX);
        let is_slow = u128::from(own / windows) > HEDGE_AFTER_MIN.as_micros();
        // On a full link, a remote read is slow even from a replica that has not been measured.
        is_slow
            && Duration::from_micros(own) > self.congestion
            && others.map(latency).min().is_some_and(|least| own / LOCAL_SLOWDOWN_MAX > least)
    }

    /// If any of `peers` is in the reader's zone, removes those elsewhere that are not much faster.
    /// Their latencies do not decay here, or reads would keep probing a slow link.
    pub(super) fn keep_near(
        &self,
        now: Instant,
        peers: &mut Vec<PeerId>,
        is_near: impl Fn(PeerId) -> bool,
    ) {
        let estimate = |peer: &PeerId| self.holders.get(peer).copied().unwrap_or_default();
        let near = peers.iter().filter(|peer| is_near(**peer));
        let Some(best) = near.map(|peer| estimate(peer).latency_at(now)).min() else { return };
        let is_much_faster = |peer: &PeerId| {
            let latest = estimate(peer).latest_micros;
            let latency = if latest == 0 { OTHER_ZONE_MICROS_UNKNOWN } else { latest };
            u128::from(best) > HEDGE_AFTER_MIN.as_micros() && best / LOCAL_SLOWDOWN_MAX > latency
        };
        peers.retain(|peer| is_near(*peer) || is_much_faster(peer));
    }

    /// Removes the `peers` that are full, and those so slow that waiting for a full one is faster.
    pub(super) fn keep_with_room(
        &self,
        now: Instant,
        peers: &mut Vec<PeerId>,
        is_full: impl Fn(PeerId) -> bool,
    ) {
        let latency = |peer: &PeerId| self.expected_latency(now, *peer);
        let wait = peers.iter().filter(|peer| is_full(**peer)).filter_map(latency).min();
        let is_slow = |peer: &PeerId| {
            latency(peer).zip(wait).is_some_and(|(own, wait)| own / WAIT_SLOWDOWN_MIN > wait)
        };
        peers.retain(|peer| !is_full(*peer) && !is_slow(peer));
    }

    /// Returns the response time to expect from `peer`, or `None` while its first request is open.
    /// The estimate decays only for a peer without open requests, so that a slow peer is probed with
    /// one request instead of a whole window.
    pub(super) fn expected_latency(&self, now: Instant, peer: PeerId) -> Option<Duration> {
        let holder = self.holders.get(&peer).copied().unwrap_or_default();
        let is_idle = holder.bytes_in_flight == 0;
        let micros = if is_idle { holder.latency_at(now) } else { holder.latency_micros };
        (micros > 0).then(|| Duration::from_micros(micros))
    }

    /// Returns the better of two random `peers`, or `None` if the list is empty.
    pub(super) fn better_of_two(
        &self,
        now: Instant,
        peers: &[PeerId],
        prng: &mut Prng,
    ) -> Option<PeerId> {
        let first = prng.index(peers.len())?;
        let Some(step) = prng.index(peers.len() - 1) else { return peers.get(first).copied() };
        let second = (first + 1 + step) % peers.len();
        let first = *peers.get(first)?;
        let second = *peers.get(second)?;
        Some(if self.expected_cost(now, second) < self.expected_cost(now, first) {
            second
        } else {
            first
        })
    }

    /// Returns a relative cost of one more request to `peer`: its latency times its bytes in
    /// flight.
    fn expected_cost(&self, now: Instant, peer: PeerId) -> u64 {
        let holder = self.holders.get(&peer).copied().unwrap_or_default();
        let queue = holder.bytes_in_flight.saturating_add(u64::from(CHUNK_BYTES));
        holder.latency_at(now).saturating_mul(queue)
    }

    /// Returns when to hedge a request that was sent to `peer` at `since`.
    pub(super) fn hedge_at(&self, peer: PeerId, since: Instant) -> Instant {
        let queued_until = self.streaming_until(peer).min(since.after(STREAMING_WAIT_MAX));
        // A hedge would only queue behind the blocks that fill this peer's link.
        let (measured_at, idle) = self.link_idle;
        let link_idle_at = measured_at.after(self.hedge_after.saturating_sub(idle));
        let link_busy_until = link_idle_at.min(since.after(self.congestion));
        since.after(self.hedge_after).max(queued_until).max(link_busy_until)
    }

    fn streaming_until(&self, peer: PeerId) -> Instant {
        self.holders.get(&peer).map_or(Instant::ZERO, |holder| holder.streaming_until)
    }

    /// Returns whether a hedge is within the budget and likely to help.
    pub(super) const fn may_hedge(&self) -> bool {
        !self.is_slow && self.hedge_credit >= HEDGE_PRICE
    }
}
