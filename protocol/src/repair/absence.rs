//! Who has been away for how long, by this peer's own clock.
//!
//! A short absence is a restart: nothing moves for it. From [`REPAIR_AWAY`] on others stand in for whoever is
//! away, and when it comes back it gets its place back. One that does nothing but start again for as long is replaced too, and so is one that
//! has been away that much more than it was there. Never: says who is a member; compares times of
//! two peers.

use core::time::Duration;
use std::collections::BTreeMap;

use super::desired::{Absence, Scope};
use crate::limits::{CLUSTER_PEERS_MAX, REPAIR_ABSENT_MAX, REPAIR_AWAY};
use crate::topology::Epoch;
use crate::{Instant, PeerId};

/// The peers that are away, and how long they are waited for.
#[derive(Clone, Debug)]
pub struct Absences {
    /// When each of those who are away is replaced, or was.
    deadlines: BTreeMap<PeerId, Instant>,
    /// When a peer came back lately, and how much longer it would have been waited for. It earns the rest back by staying as long.
    returns: BTreeMap<PeerId, (Instant, Duration)>,
    /// The first and the last of a peer's restarts that came in a row: each within half of `away` of the one before.
    restarts: BTreeMap<PeerId, (Instant, Instant)>,
    away: Duration,
}

impl Default for Absences {
    fn default() -> Self {
        Self::new(REPAIR_AWAY)
    }
}

impl Absences {
    /// Returns that everybody is there; who is away longer than `away` is replaced.
    #[must_use]
    pub const fn new(away: Duration) -> Self {
        Self {
            deadlines: BTreeMap::new(),
            returns: BTreeMap::new(),
            restarts: BTreeMap::new(),
            away,
        }
    }

    /// Notes that a peer is not there, unless that is known already. A peer that nobody has heard of since
    /// this one started is away since then. Beyond [`CLUSTER_PEERS_MAX`] it is passed over.
    pub fn lost(&mut self, now: Instant, peer: PeerId) {
        if self.deadlines.len() < CLUSTER_PEERS_MAX {
            let earned = |(back, left): (Instant, Duration)| left.saturating_add(now.since(back));
            let patience = self.returns.remove(&peer).map_or(self.away, earned).min(self.away);
            self.deadlines.entry(peer).or_insert(now.after(patience));
        }
    }

    /// Notes that a peer is there, or no member any more. Cost: O(peers that came back lately).
    pub fn seen(&mut self, now: Instant, peer: PeerId) {
        let Some(deadline) = self.deadlines.remove(&peer) else { return };
        self.returns.retain(|_, (back, _)| now.since(*back) < self.away);
        if self.returns.len() < CLUSTER_PEERS_MAX {
            self.returns.insert(peer, (now, deadline.since(now)));
        }
    }

    /// Notes that a peer has started again. Cost: O(peers that did so lately).
    pub fn restarted(&mut self, now: Instant, peer: PeerId) {
        self.restarts.retain(|_, (_, last)| now.since(*last) < self.away / 2);
        if self.restarts.len() < CLUSTER_PEERS_MAX {
            self.restarts.entry(peer).or_insert((now, now)).1 = now;
        }
    }

    /// Returns who has been starting again and again for as long as one may be away, and has not come to rest.
    fn crash_looping(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        self.restarts.iter().filter_map(move |(peer, (first, last))| {
            (last.since(*first) >= self.away && now.since(*last) < self.away / 2).then_some(*peer)
        })
    }

    /// Returns what to compare by at an epoch: who is absent, those who are replaced first, at most
    /// [`REPAIR_ABSENT_MAX`]; of more than that nobody knows, and they are found unreachable.
    #[must_use]
    pub fn scope(&self, now: Instant, epoch: Epoch) -> Scope {
        let absence = |deadline| if now >= deadline { Absence::Replaced } else { Absence::Brief };
        let mut absent: BTreeMap<PeerId, Absence> =
            self.deadlines.iter().map(|(peer, deadline)| (*peer, absence(*deadline))).collect();
        absent.extend(self.crash_looping(now).map(|peer| (peer, Absence::Replaced)));
        let mut absent: Vec<_> =
            absent.into_iter().map(|(peer, absence)| (absence, peer)).collect();
        absent.sort_unstable();
        let absent = absent.into_iter().take(REPAIR_ABSENT_MAX);
        Scope { epoch, absent: absent.map(|(absence, peer)| (peer, absence)).collect() }
    }

    /// Returns when somebody who is away is replaced next, if anybody is.
    #[must_use]
    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        self.deadlines.values().copied().filter(|at| *at > now).min()
    }
}

#[cfg(test)]
mod tests {
    use super::Absences;
    use crate::Instant;
    use crate::limits::REPAIR_AWAY;
    use crate::repair::Absence;
    use crate::repair::testing::{peer, secs};
    use crate::topology::Epoch;

    #[test]
    fn who_only_looks_in_is_replaced_and_who_stays_as_long_as_it_was_away_is_not() {
        for (stays, expected) in [(5, Absence::Replaced), (400, Absence::Brief)] {
            let mut absences = Absences::default();
            for time in 0..10 {
                let gone = time * (400 + stays);
                absences.lost(secs(gone), peer(1));
                let absence = absences.scope(secs(gone + 400), Epoch(1)).absent[&peer(1)];
                assert_eq!(absence, if time == 0 { Absence::Brief } else { expected }, "{stays} s");
                absences.seen(secs(gone + 400), peer(1));
            }
        }
    }

    #[test]
    fn who_is_away_for_long_is_replaced_until_it_is_seen_again() {
        let mut absences = Absences::default();
        let start = Instant::from_millis(5);
        absences.lost(start, peer(1));
        absences.lost(start.after(REPAIR_AWAY / 2), peer(1));
        let scope = |absences: &Absences, now| absences.scope(now, Epoch(1)).absent;
        let late = absences.next_deadline(start).unwrap();
        assert_eq!(late, start.after(REPAIR_AWAY));
        assert_eq!(
            scope(&absences, Instant::from_nanos(late.as_nanos() - 1))[&peer(1)],
            Absence::Brief
        );
        assert_eq!(scope(&absences, late)[&peer(1)], Absence::Replaced);
        assert_eq!(absences.next_deadline(late), None);
        absences.seen(late, peer(1));
        assert_eq!(scope(&absences, late), [].into());
    }
}
