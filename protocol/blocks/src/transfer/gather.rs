//! Selects the holders from which a read collects the fragments of one block.
//!
//! It keeps as many requests open as fragments are missing, replaces those that fail, and hedges a
//! slow one with another holder. The caller sends the requests, with a timeout, and decodes.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::erasure::Coding;
use protocol_base::limits::{
    BUSY_PAUSE, BUSY_RETRIES_MAX, CANDIDATES_MAX, CHUNK_BYTES, HEDGE_AFTER_MAX, HEDGE_AFTER_MIN,
};
use protocol_base::{Instant, Kind, PeerId, Prng};

use super::candidate::{Candidate, ZoneIndex};
use super::latency::LatencyTracker;

/// A holder is passed over if another is expected to respond this many times sooner.
const SLOWDOWN_MAX: u32 = 4;

/// The latency assumed for a holder until its first request ends. It loses to a holder on a LAN.
const FIRST_REQUEST_LATENCY: Duration = Duration::from_millis(250);

/// The collection of one block's fragments. [`Gather::close`] it before dropping it.
#[derive(Debug)]
pub struct Gather {
    local: PeerId,
    /// `None` if the local peer is not a candidate.
    local_zone: Option<ZoneIndex>,
    /// Fragments that are still wanted.
    wanted: usize,
    has_received: bool,
    /// Whether the candidates filled their list, so that the caller may still extend it.
    may_extend: bool,
    /// The load that one request adds to its peer.
    request_bytes: u64,
    untried: Vec<Candidate>,
    open: BTreeMap<PeerId, FragmentRequest>,
    busy_responses: u8,
}

#[derive(Clone, Copy, Debug)]
struct FragmentRequest {
    candidate: Candidate,
    since: Instant,
    /// Whether another request was sent in its place.
    is_hedged: bool,
}

/// What the caller does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatherStep {
    /// Request this peer's fragment.
    Request(PeerId),
    /// Wait for a response, or until the given time.
    Wait(Option<Instant>),
    /// Too few candidates are left.
    Exhausted,
}

impl Gather {
    /// Starts collecting a block's fragments from its possible holders, best first.
    #[must_use]
    pub fn new(coding: Coding, local: PeerId, candidates: Vec<Candidate>) -> Self {
        Self {
            local,
            local_zone: candidates.iter().find(|one| one.peer == local).map(|one| one.zone),
            wanted: coding.needed(),
            has_received: false,
            may_extend: candidates.len() > CANDIDATES_MAX,
            request_bytes: u64::from(CHUNK_BYTES) / coding.needed() as u64,
            untried: candidates,
            open: BTreeMap::new(),
            busy_responses: 0,
        }
    }

    /// Adds holders to try after the others.
    pub fn extend(&mut self, candidates: Vec<Candidate>) {
        self.untried.extend(candidates);
        self.may_extend = false;
    }

    /// Returns the next step, and records a request as sent.
    pub fn step(&mut self, now: Instant, pace: &mut LatencyTracker, prng: &mut Prng) -> GatherStep {
        // Give up as soon as too few candidates remain. If the block is stored in another class, the read must not wait
        // for the slowest peer to report that it has no fragment.
        if self.open.len() + self.untried.len() < self.wanted && !self.may_extend {
            return GatherStep::Exhausted;
        }
        let counted = || self.open.iter().filter(|(_, request)| !request.is_hedged);
        let is_short = counted().count() < self.wanted;
        let oldest = counted().map(|(peer, request)| (request.since, *peer)).min();
        let usable = self.untried.iter().filter(|candidate| candidate.usable);
        let spare_from = usable.map(|candidate| pace.backoff_until(candidate.peer)).min();
        let due = if is_short {
            // Wait for an offline peer only if a fragment has arrived, which shows that the block exists in this
            // coding.
            spare_from.or((self.has_received && !self.untried.is_empty()).then_some(now))
        } else {
            let slow_at = oldest.map(|(since, peer)| pace.hedge_at(peer, since));
            slow_at.zip(spare_from).filter(|_| pace.may_hedge()).map(|(one, other)| one.max(other))
        };
        match due {
            None if self.open.is_empty() => return GatherStep::Exhausted,
            Some(due) if due <= now => {}
            later => return GatherStep::Wait(later),
        }
        if let Some((since, slow)) = oldest.filter(|_| !is_short) {
            pace.record_lag(now, slow, now.since(since));
            self.open.entry(slow).and_modify(|request| request.is_hedged = true);
        }
        let candidate = self.untried.remove(self.choose(now, pace, prng));
        pace.asked(candidate.peer, self.request_bytes, !is_short);
        self.open
            .insert(candidate.peer, FragmentRequest { candidate, since: now, is_hedged: false });
        GatherStep::Request(candidate.peer)
    }

    /// Returns the position of the best untried candidate.
    fn choose(&self, now: Instant, pace: &LatencyTracker, prng: &mut Prng) -> usize {
        let is_ready =
            |candidate: &Candidate| candidate.usable && pace.backoff_until(candidate.peer) <= now;
        let assigned = self.untried.iter().filter(|one| one.belongs && is_ready(one));
        let (local, remote): (Vec<Candidate>, Vec<Candidate>) =
            assigned.copied().partition(|one| one.peer == self.local);
        let others = remote.iter().map(|one| one.peer);
        let best = if !local.is_empty() && !pace.is_much_slower(now, self.local, others) {
            Some(self.local)
        } else {
            pace.better_of_two(now, &self.nearest(now, &remote, pace), prng)
        };
        let position = match best {
            Some(best) => self.untried.iter().position(|one| one.peer == best),
            None => self.untried.iter().position(is_ready),
        };
        position.unwrap_or(0)
    }

    /// Narrows the holders to those in the local zone, if it has any, and drops the slow ones.
    fn nearest(&self, now: Instant, remote: &[Candidate], pace: &LatencyTracker) -> Vec<PeerId> {
        let mut peers: Vec<PeerId> = remote.iter().map(|one| one.peer).collect();
        pace.keep_near(now, &mut peers, |peer| {
            remote.iter().any(|one| one.peer == peer && Some(one.zone) == self.local_zone)
        });
        let latency = |peer| pace.expected_latency(now, peer).unwrap_or(FIRST_REQUEST_LATENCY);
        let least = peers.iter().map(|peer| latency(*peer)).min().unwrap_or_default();
        let limit = least.saturating_mul(SLOWDOWN_MAX).max(HEDGE_AFTER_MIN);
        peers.retain(|peer| latency(*peer) <= limit);
        peers
    }

    /// Records that a fragment arrived. If the fragments so far do not decode, one more is wanted.
    pub fn received(&mut self, now: Instant, peer: PeerId, pace: &mut LatencyTracker) {
        let Some(request) = self.end(peer, pace) else { return };
        self.wanted = self.wanted.saturating_sub(1).max(1);
        self.has_received = true;
        if peer == self.local {
            pace.read(now, peer, now.since(request.since));
        } else {
            pace.answered(now, peer, now.since(request.since));
        }
    }

    /// Records that a request brought no fragment. A busy peer is tried again after a pause.
    pub fn failed(&mut self, now: Instant, peer: PeerId, kind: Kind, pace: &mut LatencyTracker) {
        let Some(request) = self.end(peer, pace) else { return };
        if kind == Kind::Busy && self.busy_responses < BUSY_RETRIES_MAX {
            pace.mark_busy(peer, now.after(BUSY_PAUSE * 2u32.pow(self.busy_responses.into())));
            self.busy_responses += 1;
            self.untried.push(request.candidate);
        } else if !matches!(kind, Kind::NotFound | Kind::Corrupt) {
            // A peer that fails quickly must not look fast.
            pace.record_lag(now, peer, HEDGE_AFTER_MAX);
        }
    }

    fn end(&mut self, peer: PeerId, pace: &mut LatencyTracker) -> Option<FragmentRequest> {
        self.open.remove(&peer).inspect(|_| pace.closed(peer, self.request_bytes))
    }

    /// Ends the open requests.
    pub fn close(&mut self, now: Instant, pace: &mut LatencyTracker) {
        for (peer, request) in core::mem::take(&mut self.open) {
            pace.closed(peer, self.request_bytes);
            pace.record_lag(now, peer, now.since(request.since));
        }
    }
}

#[cfg(test)]
mod tests;
