//! Assigns the blocks that all downloads on a peer want to requests to remote peers.
//!
//! A source takes the next blocks whenever its [`Link`] has room, so faster sources carry more. One
//! with nothing left to take also fetches a block that it would finish clearly sooner, so a slow or
//! silent source cannot hold up a download. Slices from different sources are never combined, so
//! a corrupt block has one culprit. The caller verifies the blocks and retries.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_base::invariant::Invariant;
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Codec, Instant, PeerId};

use super::link::Link;
use super::{BlockPath, PARTS_MAX, PATH_LINKS_MAX, Part, PartsRequest, length_of};
use crate::catalog::{OverlayRequest, OverlayResponse};

/// Requests in flight to all peers. The network allows 64, and catalogs need some.
const REQUESTS_MAX: usize = 48;
/// The requests among those that only peers which have responded may use.
const REQUESTS_RESERVED: usize = 16;

/// The time that a second source must save before it fetches the same block.
const HEDGE_MARGIN: Duration = Duration::from_millis(300);

/// How long a failed peer is avoided, and how long an unneeded request may stay in flight.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);

/// How long measurements of an idle link are remembered.
const LINK_TTL: Duration = Duration::from_secs(60);
const LINKS_MAX: usize = 1_024;

/// The addresses of each source.
pub type Addresses = BTreeMap<PeerId, Vec<String>>;

/// The result of one attempt to fetch a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The unverified block.
    Block(PeerId, Bytes),
    NotFound(PeerId),
    /// The peer's response violated the protocol.
    Invalid(PeerId),
    /// Every source failed. If the last one was busy, it requested this pause.
    Failed(Option<Duration>),
}

/// A request to send. Its result goes to [`Scheduler::on_response`].
#[derive(Debug)]
pub struct Outgoing {
    pub id: u64,
    pub addresses: Vec<String>,
    pub request: OverlayRequest,
}

/// A block's position in the queue: its round, then a unique number. Each root has one block per
/// round, so a large download does not delay a small one.
type Position = (u64, u64);

#[derive(Debug)]
struct Want<T> {
    block: BlockPath,
    /// The sources that have not failed.
    sources: Addresses,
    since: Instant,
    claims: BTreeMap<PeerId, Claim>,
    waiter: T,
}

/// One source's progress on a block.
#[derive(Debug)]
struct Claim {
    /// The block's length, which is an estimate until the first slice arrives.
    length: u32,
    /// The offset of the next slice to request, or `None` while a response must decide it.
    next: Option<u32>,
    slices: BTreeMap<u32, Bytes>,
}

impl Claim {
    fn remaining(&self) -> u32 {
        self.length.saturating_sub(self.slices.values().map(length_of).sum())
    }
}

#[derive(Debug)]
struct InFlight {
    peer: PeerId,
    wants: Vec<Position>,
    request: PartsRequest,
    sent_at: Instant,
    received_before: u64,
}

/// The queue of wanted blocks, each with a waiter `T`. The callers' windows bound its length.
#[derive(Debug)]
pub struct Scheduler<T> {
    wants: BTreeMap<Position, Want<T>>,
    links: BTreeMap<PeerId, Link>,
    in_flight: BTreeMap<u64, InFlight>,
    finished: Vec<(T, Delivery)>,
    /// The latest round in which a block was requested.
    round: u64,
    last_id: u64,
}

impl<T> Default for Scheduler<T> {
    fn default() -> Self {
        Self {
            wants: BTreeMap::new(),
            links: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            finished: Vec::new(),
            round: 0,
            last_id: 0,
        }
    }
}

impl<T> Scheduler<T> {
    /// Queues a block. `sources` must not be empty.
    pub fn want(&mut self, block: BlockPath, sources: Addresses, waiter: T, now: Instant) {
        let last = self.wants.iter().rfind(|(_, want)| want.block.root == block.root);
        let round = last.map_or(0, |((round, _), _)| *round).max(self.round) + 1;
        self.last_id += 1;
        let want = Want { block, sources, since: now, claims: BTreeMap::new(), waiter };
        self.wants.insert((round, self.last_id), want);
    }

    /// Drops the blocks whose waiters have left. Returns the requests to cancel.
    pub fn prune(&mut self, is_waiting: impl Fn(&T) -> bool, now: Instant) -> Vec<u64> {
        self.wants.retain(|_, want| is_waiting(&want.waiter));
        let has_room = self.links.len() <= LINKS_MAX;
        self.links.retain(|peer, link| {
            (has_room && now.since(link.active_at) < LINK_TTL)
                || self.in_flight.values().any(|sent| sent.peer == *peer)
        });
        let unneeded = self.in_flight.extract_if(.., |_, sent| {
            now.since(sent.sent_at) >= FAILURE_PAUSE
                && !sent.wants.iter().any(|position| self.wants.contains_key(position))
        });
        let mut cancelled = Vec::new();
        for (id, sent) in unneeded {
            self.links.insert(sent.peer, failed_link(now));
            cancelled.push(id);
        }
        cancelled
    }

    /// Returns the requests to send now. Call it after every change, and periodically while
    /// requests are in flight. Cost: O(blocks · sources).
    pub fn poll(&mut self, now: Instant) -> Vec<Outgoing> {
        let peers: BTreeSet<PeerId> =
            self.wants.values().flat_map(|want| want.sources.keys().copied()).collect();
        let mut peers = Vec::from_iter(peers);
        let mut outgoing = Vec::new();
        while !peers.is_empty() {
            peers.sort_by_cached_key(|peer| {
                let link = self.link(*peer);
                (!link.has_responded(), link.time_for(self.load(*peer).1 + BLOCK_BYTES_MAX))
            });
            peers.retain(|peer| {
                self.next_request(*peer, now).map(|request| outgoing.push(request)).is_some()
            });
        }
        outgoing
    }

    fn link(&self, peer: PeerId) -> Link {
        self.links.get(&peer).copied().unwrap_or_default()
    }

    /// Returns the requests and the bytes in flight to `peer`.
    fn load(&self, peer: PeerId) -> (u32, u32) {
        let sent = self.in_flight.values().filter(|sent| sent.peer == peer);
        sent.fold((0, 0), |(requests, bytes), sent| (requests + 1, bytes + sent.request.limit))
    }

    fn next_request(&mut self, peer: PeerId, now: Instant) -> Option<Outgoing> {
        let link = self.link(peer);
        let reserved = if link.has_responded() { 0 } else { REQUESTS_RESERVED };
        if self.in_flight.len() + reserved >= REQUESTS_MAX {
            return None;
        }
        let (requests, bytes) = self.load(peer);
        let mut request = PartsRequest::new(Vec::new(), 0, link.room(requests, bytes)?);
        let wants = if let Some((position, offset)) = self.unfinished(peer, now) {
            request.offset = offset;
            vec![position]
        } else {
            self.batch(peer, request.limit, now, |want| want.claims.is_empty()).or_else(|| {
                self.batch(peer, request.limit, now, |want| self.should_hedge(want, peer, now))
            })?
        };
        for position in &wants {
            let want = self.wants.get_mut(position).invariant("a requested block is wanted")?;
            let length = link.expected_length(&want.block);
            let new = Claim { length, next: None, slices: BTreeMap::new() };
            want.claims.entry(peer).or_insert(new).next =
                (wants.len() == 1).then_some(request.offset + request.limit);
            request.blocks.push(want.block.clone());
            self.round = self.round.max(position.0);
        }
        let first = self.wants.get(wants.first().invariant("a request names a block")?)?;
        let addresses = first.sources.get(&peer).invariant("a request goes to a source")?.clone();
        let message = OverlayRequest::Parts(request.clone());
        if requests == 0 {
            self.links.entry(peer).or_default().active_at = now;
        }
        self.last_id += 1;
        let received_before = link.received;
        let sent = InFlight { peer, wants, request, sent_at: now, received_before };
        self.in_flight.insert(self.last_id, sent);
        Some(Outgoing { id: self.last_id, addresses, request: message })
    }

    /// Returns the next slice of a block that `peer` has begun, unless another source is ahead.
    fn unfinished(&self, peer: PeerId, now: Instant) -> Option<(Position, u32)> {
        self.wants.iter().find_map(|(position, want)| {
            let claim = want.claims.get(&peer)?;
            let offset = claim.next.filter(|next| *next < claim.length)?;
            let own = self.time_left(peer, claim, now);
            let is_behind = want.claims.iter().any(|(other, claim)| {
                self.link(*other).rate.is_some() && self.time_left(*other, claim, now) < own
            });
            (!is_behind).then_some((*position, offset))
        })
    }

    /// Returns the first eligible blocks that `peer` has not begun, until they fill `limit` bytes.
    fn batch(
        &self,
        peer: PeerId,
        limit: u32,
        now: Instant,
        is_eligible: impl Fn(&Want<T>) -> bool,
    ) -> Option<Vec<Position>> {
        let link = self.link(peer);
        let is_avoided = |peer: &PeerId| now < self.link(*peer).avoided_until;
        let eligible = self.wants.iter().filter(|(_, want)| {
            want.sources.contains_key(&peer)
                && !want.claims.contains_key(&peer)
                && (now >= link.avoided_until || want.sources.keys().all(is_avoided))
                && is_eligible(want)
        });
        let mut batch = Vec::new();
        let (mut bytes, mut path_links) = (0, 0);
        for (position, want) in eligible.take(PARTS_MAX) {
            path_links += want.block.path.len();
            if !batch.is_empty() && (bytes >= limit || path_links > PATH_LINKS_MAX) {
                break;
            }
            bytes += link.expected_length(&want.block);
            batch.push(*position);
        }
        (!batch.is_empty()).then_some(batch)
    }

    fn should_hedge(&self, want: &Want<T>, peer: PeerId, now: Instant) -> bool {
        want.claims.iter().all(|(other, claim)| {
            if !self.link(*other).has_responded() {
                // Offline sources are tried together, so that their timeouts do not add up.
                return now.since(want.since) >= HEDGE_MARGIN;
            }
            let own = self.link(peer).time_for(self.load(peer).1 + claim.length);
            own * 5 / 4 + HEDGE_MARGIN < self.time_left(*other, claim, now)
        })
    }

    /// Estimates when a source finishes a block. A silence is expected to last as long again.
    fn time_left(&self, peer: PeerId, claim: &Claim, now: Instant) -> Duration {
        let link = self.link(peer);
        let silence = (self.load(peer).0 > 0).then(|| now.since(link.active_at));
        link.time_for(claim.remaining()).max(silence.unwrap_or_default())
    }

    /// Handles a request's response, or `None` if it failed. Returns the attempts that have ended.
    pub fn on_response(
        &mut self,
        id: u64,
        response: Option<OverlayResponse>,
        now: Instant,
    ) -> Vec<(T, Delivery)> {
        let Some(sent) = self.in_flight.remove(&id) else { return Vec::new() };
        let peer = sent.peer;
        match response {
            Some(OverlayResponse::Parts(parts)) if sent.request.is_answered_by(&parts) => {
                self.on_parts(&sent, parts, now);
            }
            // A cluster responds like this to a peer outside its audience.
            Some(OverlayResponse::NotFound) => {
                self.on_parts(&sent, vec![Part::NotFound; sent.wants.len()], now);
            }
            Some(OverlayResponse::Busy { retry_after_ms }) => {
                self.on_failure(peer, Some(Duration::from_millis(retry_after_ms.into())), now);
            }
            None => self.on_failure(peer, None, now),
            Some(_) => {
                sent.wants.iter().for_each(|at| self.finish(*at, Delivery::Invalid(peer)));
            }
        }
        core::mem::take(&mut self.finished)
    }

    fn on_parts(&mut self, sent: &InFlight, parts: Vec<Part>, now: Instant) {
        let peer = sent.peer;
        let link = self.links.entry(peer).or_default();
        let bytes = parts.iter().map(Part::slice_bytes).sum();
        link.measure(bytes, sent.received_before, now.since(sent.sent_at));
        link.active_at = now;
        let mut parts = parts.into_iter();
        for &position in &sent.wants {
            let part = parts.next();
            let Some(want) = self.wants.get_mut(&position) else { continue };
            let Some(claim) = want.claims.get_mut(&peer) else { continue };
            match part {
                Some(Part::Slice { length, bytes })
                    if claim.slices.is_empty() || claim.length == length =>
                {
                    if want.block.cid().codec() == Codec::Raw {
                        self.links.entry(peer).or_default().leaf_bytes = length;
                    }
                    claim.length = length;
                    claim.next.get_or_insert(length_of(&bytes));
                    claim.slices.insert(sent.request.offset, bytes);
                    if claim.remaining() == 0 {
                        let block = Vec::from_iter(claim.slices.values().cloned()).concat();
                        self.finish(position, Delivery::Block(peer, block.into()));
                    }
                }
                Some(Part::Slice { .. }) => self.finish(position, Delivery::Invalid(peer)),
                Some(Part::NotFound) => self.finish(position, Delivery::NotFound(peer)),
                Some(Part::Unavailable) => self.remove_source(position, peer, None),
                None => drop(want.claims.remove(&peer)),
            }
        }
    }

    /// Fails the peer's queued blocks too, or each would wait for a timeout of its own.
    fn on_failure(&mut self, peer: PeerId, pause: Option<Duration>, now: Instant) {
        self.links.insert(peer, failed_link(now));
        for position in Vec::from_iter(self.wants.keys().copied()) {
            self.remove_source(position, peer, pause);
        }
    }

    fn remove_source(&mut self, position: Position, peer: PeerId, pause: Option<Duration>) {
        let Some(want) = self.wants.get_mut(&position) else { return };
        want.claims.remove(&peer);
        want.sources.remove(&peer);
        if want.sources.is_empty() {
            self.finish(position, Delivery::Failed(pause));
        }
    }

    fn finish(&mut self, position: Position, delivery: Delivery) {
        self.finished.extend(self.wants.remove(&position).map(|want| (want.waiter, delivery)));
    }
}

fn failed_link(now: Instant) -> Link {
    let mut link = Link::default();
    link.active_at = now;
    link.avoided_until = now.after(FAILURE_PAUSE);
    link
}
