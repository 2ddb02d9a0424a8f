//! Orders the differing partitions so that a repair coordinator examines the least replicated
//! first.
//!
//! A block's replica count is known only after its rows are compared, and a survey records a
//! limited number of differences. Whole partitions are therefore ranked by their digests: a replica
//! whose digest matches the coordinator's has all of its blocks. A survey that reaches the limit
//! resumes there next time, so that unrepairable blocks do not starve the rest.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::limits::INVENTORY_PARTITIONS_MAX;
use protocol_base::placement::{Partition, Placement};

use super::desired::ReplicaAssignment;

/// A position in the survey order, which has the least replicated partitions first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SurveyPosition {
    /// Live replicas, including the coordinator and former holders, that have everything the
    /// coordinator has. A lower bound on the replica count, except for blocks that the coordinator
    /// lacks.
    pub agreeing: usize,
    pub partition: Partition,
}

/// A batch of partitions whose rows are compared together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyBatch {
    /// The position of the first partition.
    pub first: SurveyPosition,
    /// The batch's partitions, sorted; at most [`INVENTORY_PARTITIONS_MAX`].
    pub partitions: Vec<Partition>,
    /// For each peer, the sorted partitions in which it differs from the coordinator.
    pub differing: BTreeMap<PeerId, Vec<Partition>>,
}

/// The peers that differ from the coordinator, by partition. Uses about 100 bytes per differing
/// partition.
#[derive(Clone, Debug, Default)]
pub struct SurveyOrder(BTreeMap<Partition, Vec<PeerId>>);

impl SurveyOrder {
    /// Records the partitions in which `peer` differs from the coordinator.
    pub fn differs(&mut self, peer: PeerId, partitions: &[Partition]) {
        for partition in partitions {
            self.0.entry(*partition).or_default().push(peer);
        }
    }

    /// Returns the batches in survey order, starting at `from` and wrapping around. `before` is the
    /// previous placement, if any. Cost: O(differing partitions).
    #[must_use]
    pub fn parts(
        self,
        desired: &ReplicaAssignment,
        before: Option<&Placement>,
        from: Option<SurveyPosition>,
    ) -> Vec<SurveyBatch> {
        let position = |(partition, peers): (Partition, Vec<PeerId>)| {
            let agreeing = desired.live(partition).filter(|peer| !peers.contains(peer)).count();
            let before = before.filter(|_| agreeing > 1);
            let former = before.map_or(0, |before| desired.former(partition, before, &peers));
            (SurveyPosition { agreeing: agreeing + former, partition }, peers)
        };
        let mut positions: Vec<(SurveyPosition, Vec<PeerId>)> =
            self.0.into_iter().map(position).collect();
        positions.sort_unstable_by_key(|(position, _)| *position);
        let start = positions.partition_point(|(position, _)| Some(*position) < from);
        positions.rotate_left(start);
        let is_alike = |(one, _): &(SurveyPosition, Vec<PeerId>),
                        (next, _): &(SurveyPosition, Vec<PeerId>)| {
            one.agreeing == next.agreeing && one < next
        };
        let alike = positions.chunk_by(is_alike);
        alike.flat_map(|alike| alike.chunks(INVENTORY_PARTITIONS_MAX)).filter_map(part).collect()
    }
}

fn part(positions: &[(SurveyPosition, Vec<PeerId>)]) -> Option<SurveyBatch> {
    let (first, _) = positions.first()?;
    let mut differing: BTreeMap<PeerId, Vec<Partition>> = BTreeMap::new();
    for (position, peers) in positions {
        for peer in peers {
            differing.entry(*peer).or_default().push(position.partition);
        }
    }
    let partitions = positions.iter().map(|(position, _)| position.partition).collect();
    Some(SurveyBatch { first: *first, partitions, differing })
}

#[cfg(test)]
mod tests {
    use protocol_base::PeerId;
    use protocol_base::limits::INVENTORY_PARTITIONS_MAX;
    use protocol_base::placement::Partition;

    use super::{SurveyOrder, SurveyPosition};
    use crate::repair::ReplicaAssignment;
    use crate::repair::testing::{desired, peer, placement};

    /// Returns the partitions that peer 1 coordinates, each with its two other replicas.
    fn own(desired: &ReplicaAssignment) -> Vec<(Partition, [PeerId; 2])> {
        let others = |partition| {
            let mut live = desired.live(partition);
            (live.next() == Some(peer(1))).then(|| [live.next().unwrap(), live.next().unwrap()])
        };
        Partition::all().filter_map(|partition| Some((partition, others(partition)?))).collect()
    }

    /// Returns the partitions in survey order.
    fn order(
        survey: &SurveyOrder,
        desired: &ReplicaAssignment,
        from: Option<SurveyPosition>,
    ) -> Vec<Partition> {
        let parts = survey.clone().parts(desired, None, from);
        assert!(parts.iter().all(|part| part.partitions.len() <= INVENTORY_PARTITIONS_MAX));
        assert!(parts.iter().all(|part| part.partitions.is_sorted()));
        parts.into_iter().flat_map(|part| part.partitions).collect()
    }

    #[test]
    fn least_replicated_partitions_come_first() {
        let desired = desired(&placement(5, 3), &[]);
        let own = own(&desired);
        let mut survey = SurveyOrder::default();
        // One replica differs in every partition, and the other in the last three.
        own.iter().for_each(|(partition, [one, _])| survey.differs(*one, &[*partition]));
        let urgent = &own[own.len() - 3..];
        urgent.iter().for_each(|(partition, [_, other])| survey.differs(*other, &[*partition]));
        let order = order(&survey, &desired, None);
        let partitions = |some: &[(Partition, _)]| -> Vec<Partition> {
            some.iter().map(|(partition, _)| *partition).collect()
        };
        let expected = [partitions(urgent), partitions(&own[..own.len() - 3])].concat();
        assert!(order == expected);
    }

    #[test]
    fn survey_resumes_at_its_cursor_and_wraps_around() {
        let desired = desired(&placement(5, 3), &[]);
        let own = own(&desired);
        let mut survey = SurveyOrder::default();
        own.iter().for_each(|(partition, [one, _])| survey.differs(*one, &[*partition]));
        let all = order(&survey, &desired, None);
        let at = all.len() / 3;
        let from = SurveyPosition { agreeing: 2, partition: all[at] };
        assert!(order(&survey, &desired, Some(from)) == [&all[at..], &all[..at]].concat());
        // A cursor past the end starts from the beginning.
        let behind = SurveyPosition { agreeing: 3, ..from };
        assert!(order(&survey, &desired, Some(behind)) == all);
    }

    #[test]
    fn peers_are_queried_only_for_partitions_that_differ() {
        let desired = desired(&placement(5, 3), &[]);
        let own = own(&desired);
        let ((first, [one, _]), (second, [_, other])) = (own[0], own[1]);
        let mut survey = SurveyOrder::default();
        survey.differs(one, &[first]);
        survey.differs(other, &[second]);
        let parts = survey.parts(&desired, None, None);
        assert_eq!(parts.len(), 1);
        assert_eq!(parts[0].partitions, [first, second]);
        let differing = |peer| parts[0].differing.get(&peer).cloned().unwrap_or_default();
        if one == other {
            assert_eq!(differing(one), [first, second]);
        } else {
            assert_eq!([differing(one), differing(other)], [[first], [second]]);
        }
    }
}
