//! Tests that the desired topology follows changes of membership.

use protocol_base::limits::TOPOLOGY_CHANGES_MAX;
use protocol_base::placement::Placement;
use protocol_base::topology::{Epoch, ReplicaCount, Topology, Zone};

use super::desired_topology;
use super::testing::member;
use super::value::{Member, MemberState};

fn replicas() -> ReplicaCount {
    ReplicaCount::new(2).unwrap()
}

fn next(members: &[Member], current: &Topology) -> Option<Topology> {
    desired_topology(members, replicas(), Some(&Placement::new(current)))
}

#[test]
fn the_topology_follows_its_members_one_epoch_at_a_time() {
    let mut members: Vec<Member> = (1..=4).map(member).collect();
    let first = desired_topology(&members, replicas(), None).unwrap();
    assert_eq!((first.epoch(), first.peers().len()), (Epoch(1), 4));
    assert_eq!(next(&members, &first), None);
    // One member joins and another changes its zone.
    members.push(member(5));
    members[0].zone = Zone::new("y").unwrap();
    let second = next(&members, &first).unwrap();
    assert_eq!((second.epoch(), second.peers().len()), (Epoch(2), 5));
    assert_eq!(second.peer(members[0].peer).unwrap().zone, members[0].zone);
    assert_eq!(second.weights().len(), 5);
    assert_eq!(next(&members, &second), None);
    // A draining member stays with zero capacity until it is removed.
    members[4].state = MemberState::Draining;
    let third = next(&members, &second).unwrap();
    assert_eq!(third.peer(members[4].peer).unwrap().capacity_bytes, 0);
    members[4].state = MemberState::Drained;
    assert_eq!(next(&members, &third), None);
    members.pop();
    let fourth = next(&members, &third).unwrap();
    assert_eq!((fourth.epoch(), fourth.peers().len()), (Epoch(4), 4));
    // The weights are stable: tuning them again changes nothing.
    let placement = Placement::new(&fourth);
    assert_eq!(placement.tuned_topology(), fourth);
}

#[test]
fn a_new_replica_count_creates_a_new_topology() {
    let members: Vec<Member> = (1..=4).map(member).collect();
    let first = desired_topology(&members, replicas(), None).unwrap();
    let three = ReplicaCount::new(3).unwrap();
    let second = desired_topology(&members, three, Some(&Placement::new(&first))).unwrap();
    assert_eq!((second.epoch(), second.replicas()), (Epoch(2), three));
}

#[test]
fn large_membership_changes_are_split_into_epochs() {
    let members: Vec<Member> = (1..=30).map(member).collect();
    let first = desired_topology(&members[..2], replicas(), None).unwrap();
    let second = next(&members, &first).unwrap();
    assert_eq!(second.peers().len(), 2 + TOPOLOGY_CHANGES_MAX);
    let third = next(&members, &second).unwrap();
    assert_eq!(third.peers().len(), 30);
    assert_eq!(next(&members, &third), None);
}
