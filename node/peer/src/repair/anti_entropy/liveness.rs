//! Tracks how long peers have been offline and decides when that requires a round.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_services::peers::View;
use protocol_base::membership::Liveness;
use protocol_base::topology::Epoch;
use protocol_base::{Instant, PeerId};
use protocol_blocks::repair::{Absence, Absences, Scope};

/// Tracks the liveness of the peers in the topology.
#[derive(Debug)]
pub(super) struct LivenessTracker {
    absences: Absences,
    seen: LivenessSnapshot,
    /// Like [`LivenessSnapshot::present`], but includes peers that have since gone offline.
    incarnations: BTreeMap<PeerId, u64>,
    scope: Scope,
}

/// The other peers of a topology at one moment.
#[derive(Clone, Debug, Default)]
struct LivenessSnapshot {
    epoch: Epoch,
    /// Online peers and their incarnations.
    present: BTreeMap<PeerId, u64>,
    absent: BTreeSet<PeerId>,
    /// The absent peers that are part-time, and within their allowance.
    excused: BTreeSet<PeerId>,
}

impl LivenessSnapshot {
    /// Returns the peers that are no longer offline in `now`.
    fn returned<'a>(&'a self, now: &'a Self) -> impl Iterator<Item = &'a PeerId> {
        self.absent.difference(&now.absent)
    }
}

impl LivenessTracker {
    /// Creates a tracker that replaces peers offline for longer than `offline_timeout`.
    pub(super) fn new(offline_timeout: Duration) -> Self {
        let absences = Absences::new(offline_timeout);
        Self {
            absences,
            seen: LivenessSnapshot::default(),
            incarnations: BTreeMap::new(),
            scope: Scope::default(),
        }
    }

    /// Returns the scope for the next comparison.
    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Updates from the peer table. Returns whether a round is needed, because placement changed or
    /// a returning peer may have missed writes.
    pub(super) fn observe(&mut self, now: Instant, view: &View) -> bool {
        let topology = view.placement().topology();
        let mut seen = LivenessSnapshot { epoch: topology.epoch(), ..LivenessSnapshot::default() };
        let others = topology.peers().iter().map(|member| member.id);
        for peer in others.filter(|peer| *peer != view.own()) {
            let info = view.peers().get(&peer);
            if let Some(info) = info.filter(|info| view.liveness(info) == Liveness::Alive) {
                seen.present.insert(peer, info.incarnation);
            } else {
                seen.absent.insert(peer);
                seen.excused.extend(view.is_excused(peer).then_some(peer));
            }
        }
        self.take(now, seen)
    }

    fn take(&mut self, now: Instant, seen: LivenessSnapshot) -> bool {
        // This also clears peers that left the cluster.
        for peer in self.seen.returned(&seen) {
            self.absences.seen(now, *peer);
        }
        for peer in &seen.absent {
            self.absences.lost(now, *peer);
        }
        let mut has_returned = self.seen.returned(&seen).next().is_some();
        self.incarnations
            .retain(|peer, _| seen.present.contains_key(peer) || seen.absent.contains(peer));
        for (peer, start) in &seen.present {
            // A restart may be too quick for failure detection to notice.
            if self.incarnations.insert(*peer, *start).is_some_and(|before| before != *start) {
                self.absences.restarted(now, *peer);
                has_returned = true;
            }
        }
        let scope = self.absences.scope_excusing(now, seen.epoch, &seen.excused);
        let before = std::mem::replace(&mut self.scope, scope);
        let has_other_substitutes =
            self.seen.excused != seen.excused && !replaced(&before).is_empty();
        self.seen = seen;
        before.epoch != self.scope.epoch
            || has_returned
            || has_other_substitutes
            || replaced(&before) != replaced(&self.scope)
    }
}

fn replaced(scope: &Scope) -> Vec<PeerId> {
    let replaced = scope.absent.iter().filter(|(_, absence)| **absence == Absence::Replaced);
    replaced.map(|(peer, _)| *peer).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::topology::Epoch;
    use protocol_base::{Instant, PeerId};

    use super::{LivenessSnapshot, LivenessTracker, replaced};

    /// Feeds the tracker online peers with their incarnations, and offline peers.
    fn observe(
        tracker: &mut LivenessTracker,
        seconds: u64,
        present: &[(u8, u64)],
        absent: &[u8],
        epoch: u64,
    ) -> bool {
        let peer = |byte| PeerId::from_public_key([byte; 32]);
        let present = present.iter().map(|(byte, start)| (peer(*byte), *start)).collect();
        let absent = absent.iter().copied().map(peer).collect();
        let seen = LivenessSnapshot { epoch: Epoch(epoch), present, absent, excused: [].into() };
        tracker.take(Instant::from_millis(1000 * seconds), seen)
    }

    #[test]
    fn a_crash_looping_peer_is_replaced_until_it_stays_up() {
        let tracker = &mut LivenessTracker::new(Duration::from_secs(600));
        // Peer 7 crashes a minute after each start. Peer 8 restarts every six minutes.
        for seconds in (0..=1_200).step_by(60) {
            let rarely = (8, seconds / 360);
            observe(tracker, seconds, &[(7, seconds), rarely], &[], 1);
            assert_eq!(
                replaced(tracker.scope()).len(),
                usize::from(seconds > 600),
                "at {seconds} s"
            );
            observe(tracker, seconds + 55, &[rarely], &[7], 1);
        }
        observe(tracker, 1_260, &[(7, 1_260)], &[], 1);
        assert!(observe(tracker, 1_560, &[(7, 1_260)], &[], 1), "it gets what it lacks");
        assert_eq!(tracker.scope().absent, [].into());
    }

    #[test]
    fn replacement_and_return_trigger_a_round_but_going_offline_does_not() {
        let tracker = &mut LivenessTracker::new(Duration::from_secs(10));
        assert!(observe(tracker, 0, &[(7, 1)], &[], 1), "the first topology");
        assert!(!observe(tracker, 1, &[(7, 1)], &[], 1));
        assert!(!observe(tracker, 2, &[], &[7], 1), "one that has just gone");
        assert!(!observe(tracker, 11, &[], &[7], 1));
        assert!(observe(tracker, 12, &[], &[7], 1), "it is replaced");
        assert!(!observe(tracker, 13, &[], &[7], 1));
        assert!(observe(tracker, 14, &[(7, 2)], &[], 1), "it came back");
        assert!(!observe(tracker, 15, &[(7, 2)], &[], 1));
        assert!(
            observe(tracker, 16, &[(7, 3)], &[], 1),
            "it started again before anybody saw that it had gone"
        );
        assert!(!observe(tracker, 17, &[(7, 3)], &[8], 1));
        assert!(
            observe(tracker, 18, &[(7, 3), (8, 1)], &[], 1),
            "even a short absence may have missed something"
        );
        assert!(observe(tracker, 19, &[(7, 3), (8, 1)], &[], 2), "another topology");
        assert!(!observe(tracker, 20, &[(7, 3)], &[], 2), "one that is no member any more");
    }
}
