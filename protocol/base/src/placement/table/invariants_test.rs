//! The invariants of a whole placement table, which are too slow to assert outside tests.

use super::Placement;
use crate::invariant;
use crate::limits::PARTITIONS;
use crate::placement::Partition;

impl Placement {
    /// Checks every row. Cost: O(partitions · zones).
    pub(super) fn check_invariants(&self) {
        let rendezvous = &self.rendezvous;
        let with_capacity = self.topology.peers().iter().filter(|peer| peer.capacity_bytes > 0);
        invariant!(
            with_capacity.map(|peer| peer.id).eq(rendezvous.members.iter().map(|m| m.id)),
            "the members are the peers with capacity, in id order"
        );
        let copies = self.topology.replicas().get().min(rendezvous.members.len());
        invariant!(
            rendezvous.copies == copies && self.table().len() == copies * PARTITIONS as usize,
            "every partition has a complete replica set"
        );
        let mut by_zone = vec![0; rendezvous.zone_sizes.len()];
        for partition in Partition::all() {
            let row = &Vec::from_iter(self.row(partition));
            by_zone.fill(0);
            for (at, member) in row.iter().enumerate() {
                invariant!(!row[..at].contains(member), "a replica set has distinct peers");
                by_zone[usize::from(rendezvous.member(*member).unwrap().zone)] += 1;
            }
            let most = by_zone.iter().copied().max().unwrap_or(0);
            let mut zones = by_zone.iter().zip(&rendezvous.zone_sizes);
            invariant!(
                zones.all(|(held, size)| held + 1 >= most || held == size),
                "replicas are spread evenly over the zones that have members left"
            );
        }
    }
}
