//! Tests that voter changes keep a quorum and converge as members join, fail and leave.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use protocol_base::Prng;
use protocol_base::limits::VOTER_AWAY;
use protocol_base::topology::{ReplicaCount, Zone};

use super::voters::{
    Change, VoterRules, VoterView, is_confirmed, may_leave, next_change, voter_count, voters_min,
};

fn view(raft_id: u64, zone: &str) -> VoterView {
    let zone = Zone::new(zone).unwrap();
    VoterView { raft_id, zone, draining: false, away: Duration::ZERO, lag: 0 }
}

fn offline(view: VoterView) -> VoterView {
    VoterView { away: VOTER_AWAY, ..view }
}

fn draining(view: VoterView) -> VoterView {
    VoterView { draining: true, ..view }
}

fn rules(voters_min: usize) -> VoterRules {
    VoterRules { voters_min, part_time: BTreeSet::new() }
}

/// Applies changes until none is left. Returns the final voters and the changes.
fn converge(members: &[VoterView], voters: &[u64], leader: u64) -> (BTreeSet<u64>, Vec<Change>) {
    let mut voters: BTreeSet<u64> = voters.iter().copied().collect();
    let mut changes = Vec::new();
    while let Some(change) = next_change(&rules(3), members, &voters, leader) {
        voters = change.applied(&voters);
        changes.push(change);
        assert!(changes.len() < 100, "the voters do not converge: {changes:?}");
    }
    (voters, changes)
}

#[test]
fn a_voter_may_not_leave_if_that_breaks_the_quorum() {
    let set = |ids: &[u64]| -> BTreeSet<u64> { ids.iter().copied().collect() };
    let may_leave = |id, live: &[u64], voters: &[u64]| may_leave(id, &set(live), &set(voters));
    assert!(may_leave(1, &[1, 2, 3], &[1, 2, 3]), "two of three are left");
    assert!(!may_leave(1, &[1, 2], &[1, 2, 3]), "one of three would be left");
    assert!(may_leave(3, &[1, 2], &[1, 2, 3]), "an offline voter may leave");
    assert!(may_leave(9, &[1, 2], &[1, 2, 3]), "a learner may leave");
    // Two members were just removed but are still voters.
    assert!(!may_leave(1, &[1, 2, 3], &[1, 2, 3, 4, 5]));
    assert!(!may_leave(1, &[1, 2], &[1]), "the only voter must be replaced first");
}

#[test]
fn a_cluster_grows_to_seven_voters_and_shrinks_again() {
    let members: Vec<VoterView> = (1..=9).map(|id| view(id, "z")).collect();
    let mut voters = vec![1];
    for (count, expected) in
        [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (6, 5), (7, 7), (9, 7), (4, 3), (2, 1)]
    {
        let (after, _) = converge(&members[..count], &voters, 1);
        assert_eq!(after.len(), expected, "{count} members");
        assert!(after.contains(&1), "the leader stays");
        voters = after.into_iter().collect();
    }
}

#[test]
fn an_offline_voter_is_replaced_by_a_live_learner() {
    let mut members: Vec<VoterView> = (1..=4).map(|id| view(id, "z")).collect();
    members[2].away = VOTER_AWAY - Duration::from_millis(1);
    assert_eq!(converge(&members, &[1, 2, 3], 1).1, []);
    members[2].away = VOTER_AWAY;
    assert_eq!(converge(&members, &[1, 2, 3], 1).1, [Change::Replace { promote: 4, demote: 3 }]);
    // An offline or lagging learner is not promoted.
    members[3].lag = 1_000_000;
    assert_eq!(converge(&members, &[1, 2, 3], 1).1, []);
    members[3] = offline(view(4, "z"));
    assert_eq!(converge(&members, &[1, 2, 3], 1).1, []);
}

#[test]
fn absent_voters_are_demoted_only_in_steps_that_lower_the_quorum() {
    // The replicas, the voters, how many of them are absent, and the voters that remain.
    for (replicas, count, absent, expected) in [
        (3, 7, 1, 7),
        (3, 7, 2, 5),
        (3, 7, 3, 5),
        (3, 6, 1, 5),
        (3, 5, 1, 5),
        (3, 5, 2, 3),
        (1, 3, 1, 3),
        (4, 5, 2, 5),
        (5, 7, 2, 5),
        (6, 7, 3, 7),
    ] {
        let member = |id| if id > count - absent { offline(view(id, "z")) } else { view(id, "z") };
        let members: Vec<VoterView> = (1..=count).map(member).collect();
        let mut voters: BTreeSet<u64> = (1..=count).collect();
        let floor = voters_min(ReplicaCount::new(replicas).unwrap());
        while let Some(change) = next_change(&rules(floor), &members, &voters, 1) {
            voters = change.applied(&voters);
        }
        assert_eq!(
            voters,
            (1..=expected).collect(),
            "{absent} of {count} with {replicas} replicas"
        );
    }
}

#[test]
fn votes_are_spread_over_zones() {
    let members: Vec<VoterView> =
        [(1, "a"), (2, "a"), (3, "a"), (4, "b"), (5, "c")].map(|(id, zone)| view(id, zone)).into();
    let (voters, _) = converge(&members[..4], &[1], 1);
    assert_eq!(voters, BTreeSet::from([1, 2, 4]));
    // A zone that is added later also gets a voter.
    let later: Vec<VoterView> = members.iter().filter(|m| m.raft_id != 4).cloned().collect();
    let (voters, changes) = converge(&later, &[1, 2, 3], 1);
    assert_eq!((voters, changes.len()), (BTreeSet::from([1, 2, 5]), 1));
}

#[test]
fn draining_members_vote_only_as_a_last_resort() {
    let mut members: Vec<VoterView> = (1..=4).map(|id| view(id, "z")).collect();
    members[1] = draining(view(2, "z"));
    assert_eq!(converge(&members, &[1, 2, 3], 1).0, BTreeSet::from([1, 3, 4]));
    // The two remaining members need one voter, and the draining ones lose their votes.
    members[2] = draining(view(3, "z"));
    assert_eq!(converge(&members, &[1, 2, 3], 1).0, BTreeSet::from([1]));
    let all: Vec<VoterView> = (1..=3).map(|id| draining(view(id, "z"))).collect();
    assert_eq!(converge(&all, &[1, 2, 3], 1).1, []);
}

#[test]
fn removed_members_are_demoted() {
    let members: Vec<VoterView> = (1..=4).map(|id| view(id, "z")).collect();
    let (voters, changes) = converge(&members, &[1, 2, 9], 1);
    assert_eq!(voters.len(), 3);
    assert!(!voters.contains(&9));
    assert_eq!(changes, [Change::Replace { promote: 3, demote: 9 }]);
    // The same holds if no learner can replace it.
    let (voters, _) = converge(&members[..2], &[1, 2, 9], 1);
    assert_eq!(voters, BTreeSet::from([1]));
}

#[test]
fn nothing_changes_without_a_quorum() {
    let mut members: Vec<VoterView> = (1..=5).map(|id| view(id, "z")).collect();
    members[1] = offline(view(2, "z"));
    members[2] = offline(view(3, "z"));
    assert_eq!(next_change(&rules(usize::MAX), &members, &BTreeSet::from([1, 2, 3]), 1), None);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn changes_are_safe_and_converge(seed: u64) {
        let mut prng = Prng::new(seed);
        let count = 1 + prng.below(12);
        let mut members = Vec::new();
        for id in 1..=count {
            let mut member = view(id, ["a", "b", "c", "d"][prng.index(4).unwrap()]);
            member.draining = id > 1 && prng.chance(1, 5);
            member.lag = if prng.chance(1, 8) { 1_000_000 } else { prng.below(100) };
            if id > 1 && prng.chance(1, 6) {
                member.away = VOTER_AWAY;
            }
            members.push(member);
        }
        // The voters include the leader, and may include removed members.
        let mut voters: BTreeSet<u64> = (1..=count + 2).filter(|_| prng.chance(1, 2)).collect();
        voters.insert(1);
        members[0].lag = 0;
        let live = |voters: &BTreeSet<u64>| {
            let is_live = |id: &&u64| members.iter().any(|m| m.raft_id == **id && m.away < VOTER_AWAY);
            voters.iter().filter(is_live).count()
        };
        let had_majority = live(&voters) > voters.len() / 2;
        let mut changes = 0;
        let floor = [3, 5, 7, usize::MAX][prng.index(4).unwrap()];
        while let Some(change) = next_change(&rules(floor), &members, &voters, 1) {
            let after = change.applied(&voters);
            // The live voters are a majority before and after each change.
            prop_assert!(live(&voters) > voters.len() / 2 && live(&after) > after.len() / 2);
            // Changes are single steps, so the quorums of consecutive sets overlap.
            prop_assert!(after.symmetric_difference(&voters).count() <= 2);
            voters = after;
            changes += 1;
            prop_assert!(changes < 40, "the voters do not converge");
        }
        if !had_majority {
            prop_assert_eq!(changes, 0);
            return Ok(());
        }
        let find = |id: u64| members.iter().find(|m| m.raft_id == id);
        let ready: Vec<&VoterView> = members
            .iter()
            .filter(|m| !m.draining && m.away < VOTER_AWAY && m.lag <= 1000 && !voters.contains(&m.raft_id))
            .collect();
        let staying = members.iter().filter(|m| !m.draining).count();
        let wanted = voter_count(staying);
        // No unsuitable member votes while a suitable learner exists.
        if !ready.is_empty() {
            prop_assert!(voters.len() >= wanted, "{:?} of {wanted}", voters);
            for id in &voters {
                let member = find(*id);
                prop_assert!(member.is_some_and(|m| !m.draining && m.away < VOTER_AWAY), "{id}");
            }
            // No zone has two more voters than a zone with a suitable learner.
            let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
            voters.iter().filter_map(|id| find(*id)).for_each(|m| *zones.entry(m.zone.name()).or_default() += 1);
            let most = zones.values().max().copied().unwrap_or(0);
            for learner in ready {
                prop_assert!(most <= zones.get(learner.zone.name()).copied().unwrap_or(0) + 1, "{zones:?}");
            }
        }
        // Absent voters remain only if the next lower odd count would cost a live one or pass the floor.
        let lower = voters.len().saturating_sub(2) | 1;
        prop_assert!(lower < floor || live(&voters) > lower, "{voters:?}");
        prop_assert!(voters.contains(&1), "the leader remains a voter");
        prop_assert!(voters.len() <= wanted.max(1) || live(&voters) < voters.len());
    }
}

#[test]
fn a_demotion_waits_for_fresh_contact_with_a_quorum() {
    let second = Duration::from_secs(1);
    let mut members: Vec<VoterView> = (1..=5).map(|id| view(id, "z")).collect();
    members[2].draining = true;
    let voters: BTreeSet<u64> = (1..=5).collect();
    let change = next_change(&rules(usize::MAX), &members, &voters, 1)
        .expect("four members need three voters");
    assert_eq!(change, Change::Demote(3));
    assert!(!is_confirmed(change, &members, &voters, Duration::ZERO), "no voter has responded yet");
    assert!(is_confirmed(change, &members, &voters, second));
    // Two voters just crashed. The leader has heard from only two of the four.
    for id in [3, 4] {
        members[id].away = second * 2;
    }
    assert_eq!(
        next_change(&rules(usize::MAX), &members, &voters, 1),
        Some(change),
        "they may be back soon"
    );
    assert!(!is_confirmed(change, &members, &voters, second));
    // One of them comes back.
    members[3].away = Duration::ZERO;
    assert!(is_confirmed(change, &members, &voters, second));
    let replace = Change::Replace { promote: 6, demote: 3 };
    assert!(!is_confirmed(replace, &members[..4], &voters, Duration::ZERO));
}

#[test]
fn only_a_learner_that_answers_now_is_promoted() {
    let seconds = Duration::from_secs;
    let voters = BTreeSet::from([1]);
    // The learner's silence, the age of the change, and whether it proceeds.
    for (away, wanted_for, expected) in [(0, 0, false), (0, 1, true), (2, 1, false), (9, 20, false)]
    {
        let learner = VoterView { away: seconds(away), ..view(2, "z") };
        let members = [view(1, "z"), learner, VoterView { lag: 1, ..view(3, "z") }];
        let change = next_change(&rules(usize::MAX), &members, &voters, 1)
            .expect("three members need three voters");
        assert_eq!(change, Change::Promote(2));
        assert_eq!(is_confirmed(change, &members, &voters, seconds(wanted_for)), expected);
    }
}

#[test]
fn part_time_members_vote_only_as_the_third_or_alone() {
    // `S` is a server and `D` a part-time desktop. Lower case is offline, and `X` is a draining server.
    for (layout, before, after) in [
        ("SSSDDDD", "1234567", "123"),
        ("SSsDDDD", "123", "123"),
        ("SSSSSDD", "16", "12345"),
        ("SSSssDD", "12345", "123"),
        ("SSDD", "1", "123"),
        ("SSdD", "123", "124"),
        ("SsDD", "1", "1"),
        ("SsDD", "123", "123"),
        ("SSXD", "123", "124"),
        ("SDD", "123", "1"),
        ("SSSD", "124", "123"),
        ("DDD", "1", "123"),
    ] {
        let mut rules = rules(3);
        let member = |(id, letter): (u64, char)| {
            rules.part_time.extend("Dd".contains(letter).then_some(id));
            let member = VoterView { draining: letter == 'X', ..view(id, "z") };
            if letter.is_lowercase() { offline(member) } else { member }
        };
        let members: Vec<VoterView> = (1..).zip(layout.chars()).map(member).collect();
        let ids = |text: &str| BTreeSet::from_iter(text.bytes().map(|it| u64::from(it - b'0')));
        let mut voters = ids(before);
        for _ in 0..10 {
            let change = next_change(&rules, &members, &voters, 1);
            voters = change.map_or(voters.clone(), |change| change.applied(&voters));
        }
        assert_eq!(voters, ids(after), "{layout} from {before}");
        assert_eq!(next_change(&rules, &members, &voters, 1), None, "{layout}");
    }
}
