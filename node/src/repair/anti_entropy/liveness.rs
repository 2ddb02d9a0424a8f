//! Tracks how long peers have been offline and decides when that requires a round.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol::membership::Liveness;
use protocol::repair::{Absence, Absences, Scope};
use protocol::topology::Epoch;
use protocol::{Instant, PeerId};

use crate::peers::View;

/// Tracks the liveness of the peers in the topology.
#[derive(Debug)]
pub(super) struct Watch {
    absences: Absences,
    seen: Seen,
    /// Like [`Seen::present`], but includes peers that have since gone offline.
    starts: BTreeMap<PeerId, u64>,
    scope: Scope,
}

/// The other peers of a topology at one moment.
#[derive(Clone, Debug, Default)]
struct Seen {
    epoch: Epoch,
    /// Online peers and their incarnations.
    present: BTreeMap<PeerId, u64>,
    absent: BTreeSet<PeerId>,
}

impl Seen {
    /// Returns the peers that are no longer offline in `now`.
    fn back<'a>(&'a self, now: &'a Self) -> impl Iterator<Item = &'a PeerId> {
        self.absent.difference(&now.absent)
    }
}

impl Watch {
    /// Creates a tracker that replaces peers offline for longer than `away`.
    pub(super) fn new(away: Duration) -> Self {
        let absences = Absences::new(away);
        Self { absences, seen: Seen::default(), starts: BTreeMap::new(), scope: Scope::default() }
    }

    /// Returns the scope for the next comparison.
    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Updates from the peer table. Returns whether a round is needed, because placement changed or
    /// a returning peer may have missed writes.
    pub(super) fn look(&mut self, now: Instant, view: &View) -> bool {
        let topology = view.placement().topology();
        let mut seen = Seen { epoch: topology.epoch(), ..Seen::default() };
        let others = topology.peers().iter().map(|member| member.id);
        for peer in others.filter(|peer| *peer != view.own()) {
            let info = view.peers().get(&peer);
            if let Some(info) = info.filter(|info| view.liveness(info) == Liveness::Alive) {
                seen.present.insert(peer, info.incarnation);
            } else {
                seen.absent.insert(peer);
            }
        }
        self.take(now, seen)
    }

    fn take(&mut self, now: Instant, seen: Seen) -> bool {
        // This also clears peers that left the cluster.
        for peer in self.seen.back(&seen) {
            self.absences.seen(now, *peer);
        }
        for peer in &seen.absent {
            self.absences.lost(now, *peer);
        }
        let mut has_returned = self.seen.back(&seen).next().is_some();
        self.starts.retain(|peer, _| seen.present.contains_key(peer) || seen.absent.contains(peer));
        for (peer, start) in &seen.present {
            // A restart may be too quick for failure detection to notice.
            if self.starts.insert(*peer, *start).is_some_and(|before| before != *start) {
                self.absences.restarted(now, *peer);
                has_returned = true;
            }
        }
        let scope = self.absences.scope(now, seen.epoch);
        let before = std::mem::replace(&mut self.scope, scope);
        self.seen = seen;
        before.epoch != self.scope.epoch
            || has_returned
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

    use protocol::topology::Epoch;
    use protocol::{Instant, PeerId};

    use super::{Seen, Watch, replaced};

    /// Feeds the tracker online peers with their incarnations, and offline peers.
    fn look(
        watch: &mut Watch,
        seconds: u64,
        present: &[(u8, u64)],
        absent: &[u8],
        epoch: u64,
    ) -> bool {
        let peer = |byte| PeerId::from_public_key([byte; 32]);
        let present = present.iter().map(|(byte, start)| (peer(*byte), *start)).collect();
        let absent = absent.iter().copied().map(peer).collect();
        let seen = Seen { epoch: Epoch(epoch), present, absent };
        watch.take(Instant::from_millis(1000 * seconds), seen)
    }

    #[test]
    fn who_starts_again_and_again_is_replaced_until_it_stays() {
        let watch = &mut Watch::new(Duration::from_secs(600));
        // Peer 7 crashes a minute after each start. Peer 8 restarts every six minutes.
        for seconds in (0..=1_200).step_by(60) {
            let rarely = (8, seconds / 360);
            look(watch, seconds, &[(7, seconds), rarely], &[], 1);
            assert_eq!(replaced(watch.scope()).len(), usize::from(seconds > 600), "at {seconds} s");
            look(watch, seconds + 55, &[rarely], &[7], 1);
        }
        look(watch, 1_260, &[(7, 1_260)], &[], 1);
        assert!(look(watch, 1_560, &[(7, 1_260)], &[], 1), "it gets what it lacks");
        assert_eq!(watch.scope().absent, [].into());
    }

    #[test]
    fn a_round_is_due_when_somebody_is_replaced_or_comes_back_but_not_when_one_goes() {
        let watch = &mut Watch::new(Duration::from_secs(10));
        assert!(look(watch, 0, &[(7, 1)], &[], 1), "the first topology");
        assert!(!look(watch, 1, &[(7, 1)], &[], 1));
        assert!(!look(watch, 2, &[], &[7], 1), "one that has just gone");
        assert!(!look(watch, 11, &[], &[7], 1));
        assert!(look(watch, 12, &[], &[7], 1), "it is replaced");
        assert!(!look(watch, 13, &[], &[7], 1));
        assert!(look(watch, 14, &[(7, 2)], &[], 1), "it came back");
        assert!(!look(watch, 15, &[(7, 2)], &[], 1));
        assert!(
            look(watch, 16, &[(7, 3)], &[], 1),
            "it started again before anybody saw that it had gone"
        );
        assert!(!look(watch, 17, &[(7, 3)], &[8], 1));
        assert!(
            look(watch, 18, &[(7, 3), (8, 1)], &[], 1),
            "even a short absence may have missed something"
        );
        assert!(look(watch, 19, &[(7, 3), (8, 1)], &[], 2), "another topology");
        assert!(!look(watch, 20, &[(7, 3)], &[], 2), "one that is no member any more");
    }
}
