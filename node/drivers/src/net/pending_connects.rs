//! Tracks the peers being connected to, and the callers waiting for each.
//!
//! An entry is resolved when the session opens, the connection closes or the dial fails.

use std::collections::BTreeMap;

use libp2p::PeerId;
use tokio::sync::oneshot;

/// Peers with a connection attempt in progress.
const PEERS_MAX: usize = 4096;

/// Callers waiting for one peer.
const WAITERS_MAX: usize = 1024;

#[derive(Debug)]
pub(super) struct PendingConnects(BTreeMap<PeerId, PendingConnect>);

#[derive(Debug, Default)]
struct PendingConnect {
    /// Empty after `Net::dial`, whose callers watch events instead.
    waiters: Vec<oneshot::Sender<bool>>,
    /// Whether a new address was recorded after the dial started.
    has_new_address: bool,
}

impl PendingConnects {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Registers an attempt and an optional waiter. At a limit, it returns `false` and fails the
    /// waiter.
    pub(super) fn add(&mut self, peer: PeerId, waiter: Option<oneshot::Sender<bool>>) -> bool {
        let has_room = self.0.len() < PEERS_MAX || self.0.contains_key(&peer);
        if has_room {
            let waiters = &mut self.0.entry(peer).or_default().waiters;
            // Drop cancelled waiters to make room.
            waiters.retain(|waiter| !waiter.is_closed());
            if waiters.len() < WAITERS_MAX {
                waiters.extend(waiter);
                return true;
            }
        }
        if let Some(waiter) = waiter {
            notify(waiter, false);
        }
        false
    }

    /// Records that the current dial is missing one of the peer's addresses.
    pub(super) fn note_new_address(&mut self, peer: &PeerId) {
        if let Some(entry) = self.0.get_mut(peer) {
            entry.has_new_address = true;
        }
    }

    /// Returns whether a failed dial should be retried with new addresses, and clears the flag.
    pub(super) fn take_new_address(&mut self, peer: &PeerId) -> bool {
        self.0.get_mut(peer).is_some_and(|entry| std::mem::take(&mut entry.has_new_address))
    }

    /// Sends the result to all waiters. Returns whether an attempt was registered.
    pub(super) fn settle(&mut self, peer: &PeerId, is_connected: bool) -> bool {
        let Some(entry) = self.0.remove(peer) else { return false };
        for waiter in entry.waiters {
            notify(waiter, is_connected);
        }
        true
    }
}

/// Replies to a waiter, which may have been cancelled.
pub(super) fn notify(waiter: oneshot::Sender<bool>, is_connected: bool) {
    let _has_gone = waiter.send(is_connected).is_err();
}

#[cfg(test)]
mod tests {
    use super::{PEERS_MAX, PendingConnects, WAITERS_MAX};
    use libp2p::PeerId;
    use tokio::sync::oneshot;

    #[test]
    fn notifies_each_waiter_once() {
        let mut wanted = PendingConnects::new();
        let peer = PeerId::random();
        let (a, mut at_a) = oneshot::channel();
        let (b, mut at_b) = oneshot::channel();
        assert!(wanted.add(peer, Some(a)) && wanted.add(peer, Some(b)));
        assert!(wanted.settle(&peer, true));
        assert_eq!((at_a.try_recv(), at_b.try_recv()), (Ok(true), Ok(true)));
        assert!(!wanted.settle(&peer, true));
    }

    #[test]
    fn rejects_waiters_at_the_limit_until_one_cancels() {
        let mut wanted = PendingConnects::new();
        let peer = PeerId::random();
        let mut waiting: Vec<_> = (0..WAITERS_MAX)
            .map(|_| {
                let (waiter, notify) = oneshot::channel();
                assert!(wanted.add(peer, Some(waiter)));
                notify
            })
            .collect();
        let (late, mut at_late) = oneshot::channel();
        assert!(!wanted.add(peer, Some(late)));
        assert_eq!(at_late.try_recv(), Ok(false));
        waiting.pop();
        let (late, _at_late) = oneshot::channel();
        assert!(wanted.add(peer, Some(late)));
        for _ in 1..PEERS_MAX {
            assert!(wanted.add(PeerId::random(), None));
        }
        assert!(!wanted.add(PeerId::random(), None));
    }
}
