//! Decides when an idle peer requests work, and from which peer.
//!
//! After running out of work, a peer pauses briefly and then sends a search to a random peer, which
//! forwards it if it has no work. Failed searches back off exponentially. After a few, the peer
//! registers as a waiter and stops searching, because it would otherwise steal the shares meant for
//! other waiters.
//!
//! A grant is accepted only for an open request of this process, and only once per sequence number.
//! A duplicated grant therefore cannot put a job in two places.

use std::collections::BTreeMap;

use protocol_base::invariant::Invariant;
use protocol_base::limits::{CLUSTER_PEERS_MAX, WORK_REQUESTS_MAX, WORK_SEEK_PEERS_MAX, WORK_WAIT};
use protocol_base::{Instant, PeerId, Prng};

use super::interface::{Output, Policy};
use super::load::Load;
use super::message::Message;

/// Maximum number of times the backoff doubles.
const DOUBLINGS_MAX: u32 = 16;

const ON_RING: &str = "a position on the ring names a live peer";

/// The state of the search for work.
#[derive(Debug)]
enum StealPhase {
    /// The peer had work at the last check.
    Busy,
    /// Waiting for a grant from a peer that announced work.
    Stealing { ask: u64, until: Instant },
    /// Backing off until the next search. `search` is the outstanding search request, if any.
    Pausing { search: Option<u64>, until: Instant },
}

impl StealPhase {
    /// Search as soon as the peer is idle.
    const SEARCH: Self = Self::Pausing { search: None, until: Instant::ZERO };
}

/// The kinds of job that this peer could start now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FreeSlots {
    None,
    /// Only foreground jobs. The peer follows hints but does not search.
    ForegroundOnly,
    Any,
}

/// Identifies a grant by its request id and sequence number.
#[derive(Clone, Copy, Debug)]
pub(super) struct GrantId {
    pub ask: u64,
    pub number: u32,
}

/// The kind of an open request, in eviction order. A request with a single response has probably
/// been answered or lost by the time it is evicted, whereas a waiter has no other way to get work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WorkRequestKind {
    /// A load comparison. At most one is open per peer.
    Compare,
    /// A search or steal request, for work now.
    Search,
    /// A request for future work. Only this kind can receive several grants.
    Wait,
}

/// A request that may still receive a grant.
#[derive(Clone, Copy, Debug)]
struct OpenWorkRequest {
    /// The peer that may respond, or `None` for any known peer.
    peer: Option<PeerId>,
    until: Instant,
    purpose: WorkRequestKind,
    /// Bit set of the grant numbers received.
    answered: u32,
}

/// One peer's search for work.
#[derive(Debug)]
pub(super) struct Thief {
    policy: Policy,
    prng: Prng,
    own: PeerId,
    /// The other live peers, sorted by id.
    peers: Vec<PeerId>,
    requests: BTreeMap<u64, OpenWorkRequest>,
    phase: StealPhase,
    /// Consecutive pauses without finding work, including the current one. At least
    /// [`DOUBLINGS_MAX`] while this peer is a waiter.
    misses: u32,
    /// The sender of the latest hint, and when the hint expires.
    hint: Option<(PeerId, Instant)>,
}

impl Thief {
    pub(super) const fn new(own: PeerId, policy: Policy, prng: Prng) -> Self {
        Self {
            own,
            policy,
            prng,
            peers: Vec::new(),
            requests: BTreeMap::new(),
            phase: StealPhase::SEARCH,
            misses: 0,
            hint: None,
        }
    }

    /// Replaces the list of live peers. A new peer does not know that this one is waiting, so the
    /// search restarts.
    pub(super) fn set_peers(&mut self, mut peers: Vec<PeerId>) {
        peers.truncate(CLUSTER_PEERS_MAX);
        peers.sort_unstable();
        peers.retain(|peer| *peer != self.own);
        let is_new = |peer: &PeerId| self.peers.binary_search(peer).is_err();
        if peers.iter().any(is_new) && matches!(self.phase, StealPhase::Pausing { .. }) {
            self.misses = 0;
            self.phase = StealPhase::SEARCH;
        }
        self.peers = peers;
    }

    /// Returns whether `peer` is another live member.
    pub(super) fn knows(&self, peer: PeerId) -> bool {
        self.peers.binary_search(&peer).is_ok()
    }

    /// Advances the search, given what this peer could start now.
    pub(super) fn poll(&mut self, now: Instant, free_slots: FreeSlots, out: &mut Vec<Output>) {
        let is_asking = matches!(&self.phase, StealPhase::Stealing { .. });
        let is_idle = free_slots == FreeSlots::Any;
        if free_slots != FreeSlots::None
            && !is_asking
            && let Some((peer, until)) = self.hint.take()
            && until > now
        {
            return self.steal(now, peer, out);
        }
        match &self.phase {
            // Pause first: peers that got equal shares run out of work at about the same time.
            StealPhase::Busy if is_idle => self.pause(now, None),
            StealPhase::Pausing { until, .. } if *until <= now && is_idle => self.search(now, out),
            StealPhase::Pausing { .. } if !is_idle => {
                self.phase = StealPhase::Busy;
                self.misses = 0;
            }
            StealPhase::Stealing { until, .. } if *until <= now => self.pause(now, None),
            StealPhase::Busy | StealPhase::Pausing { .. } | StealPhase::Stealing { .. } => {}
        }
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        match &self.phase {
            StealPhase::Busy => None,
            StealPhase::Stealing { until, .. } | StealPhase::Pausing { until, .. } => Some(*until),
        }
    }

    fn search(&mut self, now: Instant, out: &mut Vec<Output>) {
        let Policy { asked, wait_after, .. } = self.policy;
        let search = if wait_after > 0 && (asked == 0 || self.misses >= wait_after) {
            // Use the longest backoff, because waiters are served when work arrives.
            self.misses = self.misses.max(DOUBLINGS_MAX);
            self.wait(now, out);
            None
        } else if asked > 0 {
            let ask = self.ask(now, None, WorkRequestKind::Search);
            self.send_search_to_random_peer(ask, self.own, asked.min(WORK_SEEK_PEERS_MAX), out);
            Some(ask)
        } else {
            None
        };
        self.pause(now, search);
    }

    pub(super) fn random_peer(&mut self) -> Option<PeerId> {
        let pick = self.prng.index(self.peers.len())?;
        self.peers.get(pick).invariant(ON_RING).copied()
    }

    /// Sends the search of `thief` to a random other peer, unless `more` is 0.
    pub(super) fn send_search_to_random_peer(
        &mut self,
        ask: u64,
        thief: PeerId,
        more: u8,
        out: &mut Vec<Output>,
    ) {
        let Some(more) = more.checked_sub(1) else { return };
        let position = self.peers.binary_search(&thief).ok();
        let count = self.peers.len() - usize::from(position.is_some());
        let Some(pick) = self.prng.index(count) else { return };
        let pick = pick + usize::from(position.is_some_and(|position| pick >= position));
        let Some(to) = self.peers.get(pick).invariant(ON_RING).copied() else { return };
        out.push(Output::Send { to, message: Message::Seek { ask, thief, more } });
    }

    /// Opens a request that `peer`, or any known peer if `None`, may respond to. Returns its id.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        peer: Option<PeerId>,
        purpose: WorkRequestKind,
    ) -> u64 {
        let is_again = |ask: &OpenWorkRequest| {
            purpose == WorkRequestKind::Compare && ask.purpose == purpose && ask.peer == peer
        };
        self.requests.retain(|_, ask| ask.until > now && !is_again(ask));
        while self.requests.len() >= WORK_REQUESTS_MAX {
            let first = self.requests.iter().min_by_key(|(_, ask)| (ask.purpose, ask.until));
            let Some(id) = first.map(|(id, _)| *id) else { break };
            self.requests.remove(&id);
        }
        let id = self.prng.next_u64();
        let until = now.after(2 * WORK_WAIT);
        self.requests.insert(id, OpenWorkRequest { peer, until, purpose, answered: 0 });
        id
    }

    /// Handles a load announcement, either a response to a wait request or a hint.
    pub(super) fn on_load(
        &mut self,
        now: Instant,
        from: PeerId,
        ask: u64,
        load: Load,
        is_idle: bool,
        out: &mut Vec<Output>,
    ) {
        if load.jobs == 0 {
            return;
        }
        let is_ours = self.requests.get(&ask).is_some_and(|open| open.peer == Some(from));
        if is_ours && is_idle && matches!(self.phase, StealPhase::Pausing { .. }) {
            self.steal(now, from, out);
        } else if !is_ours && self.knows(from) {
            // Follow the hint when a slot is free.
            self.hint = Some((from, now.after(self.policy.patience)));
        }
    }

    fn steal(&mut self, now: Instant, peer: PeerId, out: &mut Vec<Output>) {
        let ask = self.ask(now, Some(peer), WorkRequestKind::Search);
        out.push(Output::Send { to: peer, message: Message::Steal { ask } });
        self.phase = StealPhase::Stealing { ask, until: now.after(self.policy.patience) };
    }

    /// Records a grant. Returns whether it has jobs, matches an open request and is not a
    /// duplicate.
    pub(super) fn granted(
        &mut self,
        now: Instant,
        from: PeerId,
        answer: GrantId,
        is_empty: bool,
    ) -> bool {
        let GrantId { ask, number } = answer;
        let Some(bit) = 1u32.checked_shl(number) else { return false };
        let is_known = self.knows(from);
        let Some(open) = self.requests.get_mut(&ask) else { return false };
        let may_answer = open.peer.map_or(is_known, |peer| peer == from);
        if !may_answer || open.until <= now || open.answered & bit != 0 {
            return false;
        }
        open.answered |= if is_empty { 0 } else { bit };
        if open.purpose != WorkRequestKind::Wait {
            self.requests.remove(&ask);
        }
        let awaited = match &self.phase {
            StealPhase::Stealing { ask, .. } => Some(*ask),
            StealPhase::Pausing { search, .. } => *search,
            StealPhase::Busy => None,
        };
        if is_empty {
            // An empty grant does not close a wait request, because work may arrive later.
            if awaited == Some(ask) {
                self.pause(now, None);
            }
            return false;
        }
        self.misses = 0;
        if awaited == Some(ask) {
            self.phase = StealPhase::Busy;
        }
        true
    }

    /// Returns how many positions `peer` is after this peer on the ring of ids, or `None` if it is
    /// unknown.
    pub(super) fn distance(&self, peer: PeerId) -> Option<u64> {
        let rank = self.peers.binary_search(&peer).ok()? as u64;
        let own = self.peers.partition_point(|other| *other < self.own) as u64;
        // `peers` omits this peer, so later ranks shift by one.
        let rank = rank + u64::from(rank >= own);
        let count = self.peers.len() as u64 + 1;
        Some((rank + count - own) % count)
    }

    /// Returns the number of live peers, including this one.
    pub(super) fn count(&self) -> u64 {
        self.peers.len() as u64 + 1
    }

    /// Returns the peer `distance` positions before this one on the ring.
    fn before(&self, distance: usize) -> Option<PeerId> {
        let count = self.peers.len() + 1;
        let own = self.peers.partition_point(|other| *other < self.own);
        let rank = (own + count).checked_sub(distance)? % count;
        self.peers.get(if rank > own { rank - 1 } else { rank }).invariant(ON_RING).copied()
    }

    /// Registers as a waiter with the peers 1, 2, 4, … positions before this one.
    fn wait(&mut self, now: Instant, out: &mut Vec<Output>) {
        let count = self.peers.len();
        let distances = (0..usize::BITS).map(|bit| 1usize << bit);
        for distance in distances.take_while(|distance| *distance <= count) {
            if let Some(peer) = self.before(distance) {
                let ask = self.ask(now, Some(peer), WorkRequestKind::Wait);
                out.push(Output::Send { to: peer, message: Message::Wait { ask } });
            }
        }
    }

    /// Starts a pause that doubles with each failed search.
    fn pause(&mut self, now: Instant, search: Option<u64>) {
        let pause = self.policy.pause * 2u32.pow(self.misses.min(DOUBLINGS_MAX));
        self.misses = self.misses.saturating_add(1);
        // Jitter keeps peers that became idle together from searching in lockstep.
        let until = now.after(self.prng.about(pause.min(self.policy.pause_max)));
        self.phase = StealPhase::Pausing { search, until };
    }
}
