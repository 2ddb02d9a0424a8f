//! Chooses which members are Raft voters, one change at a time.
//!
//! The target is one voter for 1 or 2 members, three for 3 or 4, five for 5 or 6, and seven for
//! more. An even count would tolerate no more failures, and a larger quorum would be slow. Voters
//! are spread across zones, so that losing a zone costs as few as possible. Promotions come before
//! demotions unless that would endanger the quorum.
//!
//! A learner replaces an absent voter. If none can, absent voters are demoted in the steps that lower
//! the quorum, from seven to five and from five to three. They are promoted again when they return.
//!
//! Only always-on members count towards the target. A part-time member votes as the third beside
//! exactly two of them, or if there are none. It never replaces an always-on voter that is absent.
//!
//! The choice is a pure function of the leader's view. No change may leave the live voters without
//! a majority, and [`is_confirmed`] checks liveness again before each change.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::invariant;
use protocol_base::invariant::Invariant;
use protocol_base::limits::{VOTER_AWAY, VOTER_LAG_MAX};
use protocol_base::topology::{ReplicaCount, Zone};

/// The longest silence of a learner that is promoted, however long the promotion has been pending.
const PROMOTION_SILENCE_MAX: Duration = Duration::from_secs(3);

/// A member, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterView {
    /// Its Raft id.
    pub raft_id: u64,
    /// Its zone.
    pub zone: Zone,
    /// Whether it is draining or drained. Such a member votes only if no other can.
    pub draining: bool,
    /// The time since the leader last heard from it.
    pub away: Duration,
    /// How many log entries it is behind the leader.
    pub lag: u64,
}

impl VoterView {
    fn is_live(&self) -> bool {
        self.away < VOTER_AWAY
    }

    /// Returns whether it is live and has caught up enough to vote.
    fn is_ready(&self) -> bool {
        self.is_live() && self.lag <= VOTER_LAG_MAX
    }
}

/// One change of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A learner becomes a voter.
    Promote(u64),
    /// A voter becomes a learner.
    Demote(u64),
    /// A learner and a voter swap roles in one change.
    Replace {
        /// The learner.
        promote: u64,
        /// The voter.
        demote: u64,
    },
}

impl Change {
    /// Returns the voter that this change demotes.
    #[must_use]
    pub const fn demoted(self) -> Option<u64> {
        match self {
            Self::Promote(_) => None,
            Self::Demote(demote) | Self::Replace { demote, .. } => Some(demote),
        }
    }

    /// Returns the voters after this change.
    #[must_use]
    pub fn applied(self, voters: &BTreeSet<u64>) -> BTreeSet<u64> {
        let mut after = voters.clone();
        match self {
            Self::Promote(promote) => drop(after.insert(promote)),
            Self::Demote(demote) => drop(after.remove(&demote)),
            Self::Replace { promote, demote } => {
                after.insert(promote);
                after.remove(&demote);
            }
        }
        after
    }
}

/// Returns the target number of voters for this many eligible members.
#[must_use]
pub const fn voter_count(members: usize) -> usize {
    match members {
        0..=2 => 1,
        3..=4 => 3,
        5..=6 => 5,
        _ => 7,
    }
}

/// Returns the fewest voters that demoting absent ones may leave. A commit then reaches at least as
/// many peers as the write of a block does.
#[must_use]
pub fn voters_min(replicas: ReplicaCount) -> usize {
    (2 * replicas.write_quorum() - 1).max(3)
}

/// What the cluster's settings say about the voters.
#[derive(Clone, Debug)]
pub struct VoterRules {
    /// Absent voters are demoted without a replacement only if at least this many remain.
    pub voters_min: usize,
    /// The Raft ids of the part-time members.
    pub part_time: BTreeSet<u64>,
}

/// Returns the next change, or `None` if none is needed or none is safe now.
///
/// `members` includes the leader. A voter that is no longer a member is demoted as soon as the
/// quorum allows. Among otherwise equal voters, `leader` is demoted last. Cost: O(members ·
/// voters).
#[must_use]
pub fn next_change(
    rules: &VoterRules,
    members: &[VoterView],
    voters: &BTreeSet<u64>,
    leader: u64,
) -> Option<Change> {
    let views: BTreeMap<u64, &VoterView> = members.iter().map(|m| (m.raft_id, m)).collect();
    let staying = members.iter().filter(|view| !view.draining).map(|view| view.raft_id);
    let always_on = staying.filter(|id| !rules.part_time.contains(id)).collect();
    let plan = VoterPlan { views, always_on, voters, leader, rules };
    let change = plan.candidates().into_iter().find(|change| plan.is_safe(*change));
    change.inspect(|change| plan.check_invariants(*change))
}

/// Returns whether a change that has been pending for `wanted_for` may proceed. During that time,
/// the leader must have heard from the learner that it promotes and, if it demotes a voter, from a
/// majority of both the old and the new voters.
///
/// A member that just crashed counts as live for [`VOTER_AWAY`]. That is good enough to keep its
/// vote, but not to give it one or to justify demoting another voter.
#[must_use]
pub fn is_confirmed(
    change: Change,
    members: &[VoterView],
    voters: &BTreeSet<u64>,
    wanted_for: Duration,
) -> bool {
    let responsive: BTreeSet<u64> =
        members.iter().filter(|view| view.away < wanted_for).map(|view| view.raft_id).collect();
    let has_majority =
        |voters: &BTreeSet<u64>| voters.intersection(&responsive).count() > voters.len() / 2;
    let after = change.applied(voters);
    let answers_now = |id: &u64| {
        let silence_max = wanted_for.min(PROMOTION_SILENCE_MAX);
        members.iter().any(|view| view.raft_id == *id && view.away < silence_max)
    };
    after.difference(voters).all(answers_now)
        && (change.demoted().is_none() || (has_majority(voters) && has_majority(&after)))
}

/// Returns whether the other live voters keep a quorum if this member stops before it is demoted.
///
/// `live` holds the Raft ids of the online members and may include this one. A learner may always
/// leave.
#[must_use]
pub fn may_leave(raft_id: u64, live: &BTreeSet<u64>, voters: &BTreeSet<u64>) -> bool {
    let left = voters.iter().filter(|voter| **voter != raft_id && live.contains(voter)).count();
    !voters.contains(&raft_id) || left > voters.len() / 2
}

struct VoterPlan<'a> {
    views: BTreeMap<u64, &'a VoterView>,
    /// The members that are neither part-time nor draining.
    always_on: BTreeSet<u64>,
    voters: &'a BTreeSet<u64>,
    leader: u64,
    rules: &'a VoterRules,
}

/// The order in which voters are demoted, highest first: by status ([`REMOVED`] to [`HEALTHY`]), then by
/// the number of voters in their zone, with the leader last and the Raft id as the tie-breaker.
type DemotionRank = (u8, usize, bool, u64);

impl VoterPlan<'_> {
    /// Returns the target number of voters. Draining members count only if all members are
    /// draining.
    fn wanted(&self) -> usize {
        let staying = self.views.values().filter(|view| !view.draining).count();
        voter_count(match self.always_on.len() {
            0 if staying == 0 => self.views.len(),
            0 => staying,
            2 => staying.min(3),
            always_on => always_on,
        })
    }

    /// Returns whether more of `voters` are part-time than have a seat.
    fn has_too_many_part_time(&self, voters: &BTreeSet<u64>) -> bool {
        let part_time = voters.intersection(&self.rules.part_time).count();
        match self.always_on.len() {
            0 => false,
            // The third seat is useless without the other two: its holder's absence would stop the cluster.
            2 if self.always_on.is_subset(voters) => part_time > 1,
            _ => part_time > 0,
        }
    }

    /// Returns the possible changes, most preferred first.
    fn candidates(&self) -> Vec<Change> {
        let wanted = self.wanted();
        let best = self.best_learner(None);
        let worst = self.worst_voter();
        let mut changes = Vec::new();
        if self.voters.len() < wanted {
            changes.extend(best.map(Change::Promote));
        }
        if self.voters.len() > wanted {
            changes.extend(worst.map(|(_, voter)| Change::Demote(voter)));
        }
        if self.voters.len() >= wanted {
            changes.extend(self.replacement());
        } else if best.is_none() {
            // No learner can be promoted, but a removed voter only makes the quorum harder to
            // reach.
            let gone = worst.filter(|(rank, _)| rank.0 == REMOVED);
            changes.extend(gone.map(|(_, voter)| Change::Demote(voter)));
        }
        if best.is_none() {
            changes.extend(self.shrink());
        }
        changes
    }

    /// Returns the demotion of an absent voter, if enough are absent to reach the next lower odd count.
    /// Demoting only one of five would lower no quorum, and its return would no longer count.
    fn shrink(&self) -> Option<Change> {
        let (_, demote) = self.worst_voter().filter(|(rank, _)| rank.0 == OFFLINE)?;
        let target = self.voters.len().checked_sub(2)? | 1;
        let live = self.voters.iter().filter(|voter| self.is_live(voter)).count();
        (live <= target && target >= self.rules.voters_min).then_some(Change::Demote(demote))
    }

    fn is_live(&self, raft_id: &u64) -> bool {
        self.views.get(raft_id).is_some_and(|view| view.is_live())
    }

    /// Returns a change that replaces the worst voter with a better learner, or demotes a removed
    /// voter.
    fn replacement(&self) -> Option<Change> {
        let (rank, demote) = self.worst_voter()?;
        let promote = self.best_learner(Some(demote));
        if rank.0 == HEALTHY {
            return self.spread();
        }
        match promote {
            Some(promote) => {
                let view = self.views.get(&promote).invariant("a learner is a member")?;
                // Swapping one draining member for another gains nothing.
                (rank.0 > DRAINING || !view.draining).then_some(Change::Replace { promote, demote })
            }
            None => (rank.0 == REMOVED).then_some(Change::Demote(demote)),
        }
    }

    /// Returns a change that moves a vote from the fullest zone into one with at least two fewer.
    fn spread(&self) -> Option<Change> {
        let zones = self.votes_by_zone(self.voters);
        let count = |zone: &Zone| zones.get(zone).copied().unwrap_or(0);
        let (_, demote) = self.worst_voter()?;
        let promote = self.best_learner(Some(demote))?;
        let to = self.views.get(&promote).invariant("a learner is a member");
        let to = to.filter(|view| !view.draining)?;
        let from = self.views.get(&demote).invariant("a healthy voter is a member")?;
        (count(&from.zone) >= count(&to.zone) + 2).then_some(Change::Replace { promote, demote })
    }

    fn votes_by_zone(&self, voters: &BTreeSet<u64>) -> BTreeMap<&Zone, usize> {
        let mut zones: BTreeMap<&Zone, usize> = BTreeMap::new();
        for view in voters.iter().filter_map(|voter| self.views.get(voter)) {
            *zones.entry(&view.zone).or_default() += 1;
        }
        zones
    }

    /// Returns the ready learner to promote, in place of `demote` if that is given. It prefers one
    /// that is not draining, then the zone with the fewest voters, then the lowest lag.
    fn best_learner(&self, demote: Option<u64>) -> Option<u64> {
        let zones = self.votes_by_zone(self.voters);
        let has_seat = |promote: u64| {
            let replace = |demote| Change::Replace { promote, demote };
            let change = demote.map_or(Change::Promote(promote), replace);
            !self.rules.part_time.contains(&promote)
                || !self.has_too_many_part_time(&change.applied(self.voters))
        };
        let learners = self.views.values();
        let learners =
            learners.filter(|it| !self.voters.contains(&it.raft_id) && has_seat(it.raft_id));
        let preference = |view: &&&VoterView| {
            let votes = zones.get(&view.zone).copied().unwrap_or(0);
            (view.draining, votes, view.lag, view.raft_id)
        };
        learners.filter(|view| view.is_ready()).min_by_key(preference).map(|view| view.raft_id)
    }

    /// Returns the voter to demote first, and its rank.
    fn worst_voter(&self) -> Option<(DemotionRank, u64)> {
        let zones = self.votes_by_zone(self.voters);
        let has_too_many_part_time = self.has_too_many_part_time(self.voters);
        let rank = |voter: &u64| match self.views.get(voter) {
            None => (REMOVED, 0, true, *voter),
            Some(view) => {
                let votes = zones.get(&view.zone).copied().unwrap_or(0);
                let lacks_seat = has_too_many_part_time && self.rules.part_time.contains(voter);
                let status = match (view.is_live(), view.draining) {
                    (false, _) if lacks_seat => OFFLINE_WITHOUT_SEAT,
                    (true, _) if lacks_seat => WITHOUT_SEAT,
                    (false, _) => OFFLINE,
                    (true, true) => DRAINING,
                    (true, false) => HEALTHY,
                };
                (status, votes, *voter != self.leader, *voter)
            }
        };
        self.voters.iter().map(|voter| (rank(voter), *voter)).max()
    }

    fn check_invariants(&self, change: Change) {
        let after = change.applied(self.voters);
        let is_ready = |id: &u64| self.views.get(id).is_some_and(|view| view.is_ready());
        invariant!(after != *self.voters, "a change of the voters has an effect");
        invariant!(after.difference(self.voters).all(is_ready), "a new voter has caught up");
        invariant!(
            change.demoted().is_none_or(|voter| self.voters.contains(&voter)),
            "only a voter is demoted"
        );
        invariant!(
            after.len() <= self.voters.len().max(self.wanted()),
            "no promotion exceeds the target number of voters"
        );
    }

    /// Returns whether the live voters are a majority both before and after a change. A replacement
    /// passes through a joint configuration, which needs both majorities.
    fn is_safe(&self, change: Change) -> bool {
        let is_live = |voter: &&u64| self.is_live(voter);
        let has_majority =
            |voters: &BTreeSet<u64>| voters.iter().filter(is_live).count() > voters.len() / 2;
        has_majority(self.voters) && has_majority(&change.applied(self.voters))
    }
}

/// The voter is no longer a member.
const REMOVED: u8 = 5;
/// The voter is both [`OFFLINE`] and [`WITHOUT_SEAT`].
const OFFLINE_WITHOUT_SEAT: u8 = 4;
/// The voter is part-time, and too many are.
const WITHOUT_SEAT: u8 = 3;
/// The voter has been unreachable for [`VOTER_AWAY`].
const OFFLINE: u8 = 2;
/// The voter is draining or drained.
const DRAINING: u8 = 1;
/// The voter is live and active.
const HEALTHY: u8 = 0;
