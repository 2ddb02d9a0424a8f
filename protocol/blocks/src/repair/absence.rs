//! Tracks how long members have been offline, and decides when to substitute for them.
//!
//! A short absence is treated as a restart and moves no data. After [`REPAIR_AWAY`], other peers
//! substitute for the member until it returns. A peer is also replaced if it crash-loops for that
//! long, or if its downtime exceeds its uptime by that much. All times come from the local clock.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::{CLUSTER_PEERS_MAX, REPAIR_ABSENT_MAX, REPAIR_AWAY};
use protocol_base::topology::Epoch;
use protocol_base::{Instant, PeerId};

use super::desired::{Absence, Scope};

/// The offline peers and their grace periods.
#[derive(Clone, Debug)]
pub struct Absences {
    /// When each offline peer's grace period ends or ended.
    deadlines: BTreeMap<PeerId, Instant>,
    /// When a peer recently returned, and how much of its grace period was left. It regains the
    /// rest one second per second of uptime.
    returns: BTreeMap<PeerId, (Instant, Duration)>,
    /// The first and last of a peer's consecutive restarts, each within half of `away` of the
    /// previous one.
    restarts: BTreeMap<PeerId, (Instant, Instant)>,
    away: Duration,
}

impl Default for Absences {
    fn default() -> Self {
        Self::new(REPAIR_AWAY)
    }
}

impl Absences {
    /// Returns a tracker with every peer online and a grace period of `away`.
    #[must_use]
    pub const fn new(away: Duration) -> Self {
        Self {
            deadlines: BTreeMap::new(),
            returns: BTreeMap::new(),
            restarts: BTreeMap::new(),
            away,
        }
    }

    /// Records that a peer is offline, unless that is already known. A peer never seen counts as
    /// offline since this process started. Peers beyond [`CLUSTER_PEERS_MAX`] are ignored.
    pub fn lost(&mut self, now: Instant, peer: PeerId) {
        if self.deadlines.len() < CLUSTER_PEERS_MAX {
            let earned = |(back, left): (Instant, Duration)| left.saturating_add(now.since(back));
            let grace = self.returns.remove(&peer).map_or(self.away, earned).min(self.away);
            self.deadlines.entry(peer).or_insert(now.after(grace));
        }
    }

    /// Records that a peer is online or no longer a member. Cost: O(recently returned peers).
    pub fn seen(&mut self, now: Instant, peer: PeerId) {
        let Some(deadline) = self.deadlines.remove(&peer) else { return };
        self.returns.retain(|_, (back, _)| now.since(*back) < self.away);
        if self.returns.len() < CLUSTER_PEERS_MAX {
            self.returns.insert(peer, (now, deadline.since(now)));
        }
    }

    /// Records that a peer restarted. Cost: O(recently restarted peers).
    pub fn restarted(&mut self, now: Instant, peer: PeerId) {
        self.restarts.retain(|_, (_, last)| now.since(*last) < self.away / 2);
        if self.restarts.len() < CLUSTER_PEERS_MAX {
            self.restarts.entry(peer).or_insert((now, now)).1 = now;
        }
    }

    /// Returns the peers that have kept restarting for a whole grace period and still are.
    fn crash_looping(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        self.restarts.iter().filter_map(move |(peer, (first, last))| {
            (last.since(*first) >= self.away && now.since(*last) < self.away / 2).then_some(*peer)
        })
    }

    /// Returns the comparison scope for `epoch`. It lists at most [`REPAIR_ABSENT_MAX`] offline
    /// peers, replaced ones first. Any others count as online, and requests to them fail.
    #[must_use]
    pub fn scope(&self, now: Instant, epoch: Epoch) -> Scope {
        self.scope_excusing(now, epoch, &BTreeSet::new())
    }

    /// Like [`Self::scope`], but never replaces the offline peers in `excused`. The metadata keeps
    /// the longer grace period of part-time peers, because it must survive restarts.
    #[must_use]
    pub fn scope_excusing(&self, now: Instant, epoch: Epoch, excused: &BTreeSet<PeerId>) -> Scope {
        let absence = |deadline| if now >= deadline { Absence::Replaced } else { Absence::Brief };
        let mut absent: BTreeMap<PeerId, Absence> =
            self.deadlines.iter().map(|(peer, deadline)| (*peer, absence(*deadline))).collect();
        absent.extend(self.crash_looping(now).map(|peer| (peer, Absence::Replaced)));
        absent.extend(excused.iter().map(|peer| (*peer, Absence::Brief)));
        let mut absent = Vec::from_iter(absent);
        absent.sort_unstable_by_key(|(peer, absence)| (*absence, excused.contains(peer), *peer));
        Scope { epoch, absent: absent.into_iter().take(REPAIR_ABSENT_MAX).collect() }
    }

    /// Returns when the next grace period ends.
    #[must_use]
    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        self.deadlines.values().copied().filter(|at| *at > now).min()
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Instant;
    use protocol_base::limits::REPAIR_AWAY;
    use protocol_base::topology::Epoch;

    use super::Absences;
    use crate::repair::Absence;
    use crate::repair::testing::{peer, secs};

    #[test]
    fn flapping_peer_is_replaced_unless_its_uptime_matches_its_downtime() {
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
    fn offline_peer_is_replaced_until_it_returns() {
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
