//! Keeps blocks available while the part-time members are off.
//!
//! At most one holder of a block is part-time, and never its only holder or its only spare one.
//! The spread over zones comes first: a zone that has only part-time members keeps its holders,
//! however many that makes.
//!
//! Scores and weights ignore the marks, and the rule only swaps part-time members out of a finished
//! selection. A mark therefore never raises a member's share, and a topology without marks has the
//! table that it always had. Making such members a zone would not do: with few zones, each holds a
//! replica of every block, so one laptop would limit the whole cluster.

use std::collections::BTreeMap;

use super::rendezvous::Rendezvous;
use super::share::{SHARE_MAX, zone_bounds};
use crate::erasure::Coding;
use crate::topology::Topology;

/// How many holders each block of a class has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Width {
    pub holders: usize,
    /// Whether one of them may be part-time while an always-on member could take its place.
    pub(super) allows_part_time: bool,
}

impl Width {
    /// One replica must be left to spare at night, or a restart would make the block unreadable.
    #[must_use]
    pub const fn of_replicas(holders: usize) -> Self {
        Self { holders, allows_part_time: holders > 2 }
    }

    /// One fragment must be left to spare, for the same reason.
    #[must_use]
    pub fn of_coding(coding: Coding) -> Self {
        Self { holders: coding.holders(), allows_part_time: coding.spare() > 1 }
    }

    fn part_time_max(self, members: usize) -> usize {
        usize::from(self.allows_part_time && members > 1)
    }
}

/// Returns the most holders of any block that are part-time. `members` has the
/// zone of each storage peer, and whether it is part-time.
#[must_use]
pub fn most_on_part_time(members: &[(&str, bool)], width: Width) -> usize {
    let mut zones: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (zone, is_part_time) in members {
        let (size, always_on) = zones.entry(zone).or_default();
        *size += 1;
        *always_on += usize::from(!is_part_time);
    }
    let holders = width.holders.min(members.len());
    let (sizes, always_on): (Vec<usize>, Vec<usize>) = zones.into_values().unzip();
    let count = |share: u64| usize::try_from(share / SHARE_MAX).unwrap_or(usize::MAX);
    // Every zone has its least number of holders. The optional ones can go to any zone with room.
    let (mut forced, mut optional, mut always_on_room) = (0, holders, 0);
    for (bounds, always_on) in zone_bounds(&sizes, holders).iter().zip(always_on) {
        let least = count(bounds.least);
        forced += least.saturating_sub(always_on);
        optional -= least;
        always_on_room += always_on.min(count(bounds.most)).saturating_sub(least);
    }
    forced += optional.saturating_sub(always_on_room);
    let has_part_time = members.iter().any(|(_, is_part_time)| *is_part_time);
    if has_part_time { forced.max(width.part_time_max(members.len())) } else { 0 }
}

impl Topology {
    /// Returns [`most_on_part_time`] for the storage peers.
    #[must_use]
    pub fn most_on_part_time(&self, width: Width) -> usize {
        let storage = self.peers().iter().filter(|peer| peer.capacity_bytes > 0);
        let members = storage.map(|peer| (peer.zone.name(), self.part_time().contains(&peer.id)));
        most_on_part_time(&Vec::from_iter(members), width)
    }
}

impl Rendezvous {
    pub(super) fn is_part_time(&self, member: u16) -> bool {
        self.member(member).is_some_and(|member| member.is_part_time)
    }

    /// Returns a partition's row under the rule. Cost: O(members · log members) if `row` breaks it.
    pub(super) fn limited_row(&self, partition: u32, mut row: Vec<u16>) -> Vec<u16> {
        if self.excess(&row, self.width) > 0 {
            let order = self.rank_order(partition, self.width);
            row.iter_mut().zip(order).for_each(|(slot, member)| *slot = member);
        }
        row.sort_by_key(|member| self.is_part_time(*member));
        row
    }

    /// Returns every member in a partition's rank order: its holders, then the fallbacks.
    /// In both parts, the always-on members come first, so they coordinate repair and substitute.
    pub(super) fn rank_order(&self, partition: u32, width: Width) -> Vec<u16> {
        let mut scored = Vec::new();
        self.score_all(partition, &mut scored);
        self.sort_by_zone_round(&mut scored);
        let mut order: Vec<u16> = scored.iter().map(|entrant| entrant.member).collect();
        let (row, fallbacks) = order.split_at_mut(width.holders.min(scored.len()));
        for at in (0..row.len()).rev() {
            let leaver = row[at];
            if !self.is_part_time(leaver) || self.excess(row, width) == 0 {
                continue;
            }
            let in_zone_of = |member: u16| {
                row.iter().filter(|holder| self.zone(**holder) == self.zone(member)).count()
            };
            let keeps_spread = |member: u16| {
                self.zone(member) == self.zone(leaver) || in_zone_of(member) < in_zone_of(leaver)
            };
            let fits = |member: &&mut u16| !self.is_part_time(**member) && keeps_spread(**member);
            if let Some(fallback) = fallbacks.iter_mut().find(fits) {
                row[at] = std::mem::replace(fallback, leaver);
            }
        }
        row.sort_by_key(|member| self.is_part_time(*member));
        fallbacks.sort_by_key(|member| self.is_part_time(*member));
        order
    }

    /// Returns how many more part-time members a row has than the rule allows.
    fn excess(&self, row: &[u16], width: Width) -> usize {
        let part_time = row.iter().filter(|member| self.is_part_time(**member)).count();
        part_time.saturating_sub(width.part_time_max(row.len()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Width, most_on_part_time};
    use crate::placement::{Partition, Placement};
    use crate::topology::{Epoch, ReplicaCount, Topology, TopologyPeer, Weight, Zone};
    use crate::{PeerId, Prng};

    fn id(number: usize) -> PeerId {
        PeerId::from_public_key([u8::try_from(number + 1).unwrap(); 32])
    }

    /// One letter per peer names its zone. Upper case is always on, and lower case is part-time.
    fn placement(layout: &str, replicas: usize, marks: bool) -> Placement {
        let peer = |(number, zone): (usize, char)| TopologyPeer {
            id: id(number),
            zone: Zone::new(&zone.to_ascii_lowercase().to_string()).unwrap(),
            capacity_bytes: 1,
        };
        let marked = layout.chars().enumerate().filter(|(_, it)| marks && it.is_lowercase());
        let peers = layout.chars().enumerate().map(peer).collect();
        let topology = Topology::new(Epoch(1), count(replicas), peers)
            .with_weights(vec![Weight(0); layout.len()])
            .with_part_time(&marked.map(|(number, _)| id(number)).collect());
        Placement::new(&topology)
    }

    fn count(replicas: usize) -> ReplicaCount {
        ReplicaCount::new(u8::try_from(replicas).unwrap()).unwrap()
    }

    /// Checks the rule on a sample of the partitions, and returns the most part-time holders.
    fn check(layout: &str, replicas: usize) -> usize {
        let (before, after) =
            (placement(layout, replicas, false), placement(layout, replicas, true));
        let marked = after.topology().part_time();
        let zones = |placement: &Placement, partition| {
            let zone = |peer| placement.topology().peer(peer).unwrap().zone.clone();
            let mut sizes = std::collections::BTreeMap::new();
            placement
                .replica_set(partition)
                .for_each(|it| *sizes.entry(zone(it)).or_insert(0) += 1);
            let mut sizes = Vec::from_iter(sizes.into_values());
            sizes.sort_unstable();
            sizes
        };
        let mut most = 0;
        for partition in Partition::all().take(2_000) {
            let row: Vec<PeerId> = after.replica_set(partition).collect();
            assert_eq!(zones(&before, partition), zones(&after, partition), "{layout}");
            assert_eq!(BTreeSet::from_iter(&row).len(), replicas.min(layout.len()));
            assert!(row.iter().all(|it| !marked.contains(it) || before.is_replica(partition, *it)));
            assert!(row.is_sorted_by_key(|peer| marked.contains(peer)));
            assert!(after.ranked(partition, layout.len()).starts_with(&row));
            most = most.max(row.iter().filter(|peer| marked.contains(peer)).count());
        }
        let upper = layout.to_uppercase();
        let zone = |at: usize| (&upper[at..=at], layout.as_bytes()[at].is_ascii_lowercase());
        let members: Vec<_> = (0..layout.len()).map(zone).collect();
        assert_eq!(
            most_on_part_time(&members, Width::of_replicas(replicas)),
            most,
            "{layout} with {replicas}"
        );
        most
    }

    #[test]
    fn a_block_has_one_part_time_holder_unless_zones_or_numbers_need_more() {
        for (layout, replicas, most) in [
            ("AAAaaaaaa", 3, 1),
            ("AAAaa", 1, 0),
            ("AAAaa", 2, 0),
            ("Aaaa", 3, 2),
            ("AAAbc", 3, 2),
            ("AAAbc", 2, 1),
            ("ABaabbc", 3, 1),
            ("aaa", 1, 1),
        ] {
            assert_eq!(check(layout, replicas), most, "{layout} with {replicas}");
        }
    }

    #[test]
    #[ignore = "long"]
    fn the_rule_holds_for_any_layout() {
        let mut prng = Prng::new(1);
        for _ in 0..60 {
            let zones = 1 + prng.index(4).unwrap();
            let layout: String = (0..2 + prng.below(8))
                .map(|_| char::from(b"AaBbCcDd"[prng.index(2 * zones).unwrap()]))
                .collect();
            check(&layout, 1 + prng.index(6).unwrap());
        }
    }

    fn most_of_class(marked: &Placement, class: &str) -> usize {
        let coding = class.parse::<crate::erasure::StorageClass>().unwrap().coding().unwrap();
        let wide = Placement::new(&marked.coded_topology(coding));
        let part_time = |partition| {
            assert!(wide.replica_set(partition).eq(marked.fragment_holders(partition, coding)));
            wide.replica_set(partition)
                .filter(|it| wide.topology().part_time().contains(it))
                .count()
        };
        Partition::all().take(500).map(part_time).max().unwrap()
    }

    #[test]
    fn coded_classes_and_changes_follow_the_marks() {
        let marked = placement("AAABBaabc", 3, true);
        for class in ["4+2", "2+1"] {
            assert_eq!(most_of_class(&marked, class), 1, "zone c has only a desktop");
        }
        assert_eq!(most_of_class(&placement("AAAaa", 3, true), "2+1"), 0);
        let changed = marked.without_peer(Epoch(2), id(0));
        assert_eq!(changed.topology().part_time(), marked.topology().part_time());
        let committed = Placement::new(changed.topology());
        assert!(Partition::all().all(|it| committed.replica_set(it).eq(changed.replica_set(it))));
    }
}
