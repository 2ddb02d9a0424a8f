//! Tracks the idle peers that are waiting for a share of this peer's future work.
//!
//! Peers form a ring in id order. An idle peer registers with those that precede it by a power of
//! two. New work spreads along these links like a broadcast: each waiter gets the shares of a whole
//! range of peers and divides them further. A burst reaches up to one idle peer for every
//! eight jobs, in equal shares. A thousand peers take ten hops, with one message each.
//!
//! A served waiter stays registered briefly. Otherwise, when work arrives at several peers at once,
//! the first burst would use up the waiters. Registration is best effort: a peer that finds the
//! list full relies on its other registrations.
//!
//! Sources: Saraswat et al., "Lifeline-based global load balancing", 2011; El-Ansary et al.,
//! "Efficient broadcast in structured P2P networks", 2003.

use std::collections::VecDeque;

use protocol_base::limits::{
    WORK_WAIT, WORK_WAITER_GRANTS_MAX, WORK_WAITER_LINGER, WORK_WAITERS_MAX,
};
use protocol_base::{Instant, PeerId};

/// An idle peer that requested future work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    pub peer: PeerId,
    pub ask: u64,
    /// Grants sent for this request.
    pub answers: u32,
    until: Instant,
}

/// The waiters, in arrival order.
#[derive(Debug, Default)]
pub(super) struct Waiters(VecDeque<Waiter>);

impl Waiters {
    /// Registers a waiter, replacing its earlier request. If the list is full, the new waiter is
    /// dropped.
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, ask: u64) {
        self.0.retain(|waiter| waiter.until > now);
        if self.0.iter().any(|waiter| waiter.peer == peer && waiter.ask == ask) {
            // A duplicate must keep its grant count, or the thief would reject the next grant as a
            // repeat.
            return;
        }
        self.remove(peer);
        if self.0.len() < WORK_WAITERS_MAX {
            self.0.push_back(Waiter { peer, ask, answers: 0, until: now.after(WORK_WAIT) });
        }
    }

    pub(super) fn remove(&mut self, peer: PeerId) {
        self.0.retain(|waiter| waiter.peer != peer);
    }

    /// Removes and returns all unexpired waiters.
    pub(super) fn take(&mut self, now: Instant) -> VecDeque<Waiter> {
        let mut waiters = core::mem::take(&mut self.0);
        waiters.retain(|waiter| waiter.until > now);
        waiters
    }

    /// Reinserts a waiter that received nothing.
    pub(super) fn put_back(&mut self, waiter: Waiter) {
        self.0.push_back(waiter);
    }

    /// Reinserts a waiter that received a grant. It expires within [`WORK_WAITER_LINGER`].
    pub(super) fn put_back_served(&mut self, now: Instant, waiter: Waiter) {
        let answers = waiter.answers + 1;
        if answers < WORK_WAITER_GRANTS_MAX {
            let until = waiter.until.min(now.after(WORK_WAITER_LINGER));
            self.0.push_back(Waiter { answers, until, ..waiter });
        }
    }

    /// Makes all waiters expire within [`WORK_WAITER_LINGER`].
    pub(super) fn fade(&mut self, now: Instant) {
        let end = now.after(WORK_WAITER_LINGER);
        self.0.iter_mut().for_each(|waiter| waiter.until = waiter.until.min(end));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
