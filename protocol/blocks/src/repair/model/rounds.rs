//! The repair loop of a model peer: it refreshes its view, compares inventories, plans, drops
//! surplus partitions and copies blocks.
//!
//! The state machines under test make every decision.

use std::collections::BTreeSet;
use std::rc::Rc;

use protocol_base::PeerId;
use protocol_base::limits::{INVENTORY_PARTITIONS_MAX, REPAIR_CONFIRMED_FOR};
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;

use super::super::{
    Comparison, Findings, InventoryRequest, InventoryResponse, Repair, ReplicaAssignment,
    ResponseAction, Row, RowComparison, RowKey, RowStep, Side, Step, SurveyOrder, View, answer,
    check, may_drop,
};
use super::World;
use super::node::Node;

const REPAIRS_PER_TICK: usize = 200;

impl World {
    /// Updates a peer's view of the epoch, liveness and released owners.
    pub(super) fn refresh(&mut self, id: PeerId) {
        let latest = self.placements.len() - 1;
        let is_slow = self.has_faults && self.prng.chance(1, 3);
        let up: Vec<(PeerId, bool)> =
            self.nodes.iter().map(|(id, node)| (*id, node.is_up)).collect();
        let node = self.nodes.get_mut(&id).unwrap();
        if !is_slow {
            node.epoch = latest;
        }
        for (other, is_up) in up {
            if is_up {
                node.absences.seen(self.now, other);
            } else {
                node.absences.lost(self.now, other);
            }
        }
        let dead: Vec<RowKey> =
            node.store.keys().filter(|key| self.released.contains(&key.owner)).copied().collect();
        dead.iter().for_each(|key| node.remove(key));
        for rows in node.dangling.values_mut() {
            rows.retain(|row| !self.released.contains(&row.owner));
        }
        node.dangling.retain(|_, rows| !rows.is_empty());
        let released = &self.released;
        node.plan.retain(|row| !released.contains(&row.owner));
        // Scrub runs occasionally.
        if self.prng.chance(1, 10) {
            for cid in core::mem::take(&mut node.corrupt) {
                node.mark_corrupt(self.now, cid);
            }
        }
    }

    fn own_desired(&mut self, id: PeerId) -> Rc<ReplicaAssignment> {
        let node = &self.nodes[&id];
        let epoch = self.placements[node.epoch].topology().epoch();
        let scope = node.absences.scope(self.now, epoch);
        self.desired(&scope)
    }

    /// Sends a request. While faults are active, one in ten is lost.
    fn ask(
        &mut self,
        from: PeerId,
        to: PeerId,
        request: &InventoryRequest,
    ) -> Option<InventoryResponse> {
        let request = self.carried(request.encode());
        let request = InventoryRequest::decode(&request).unwrap();
        self.traffic.requests += 1;
        if !self.nodes.get(&to)?.is_up || self.has_faults && self.prng.chance(1, 10) {
            return None;
        }
        let own_epoch = self.placements[self.nodes[&to].epoch].topology().epoch();
        let asked = request.scope().filter(|scope| scope.epoch == own_epoch);
        let desired = match asked {
            Some(scope) => self.desired(scope),
            None => self.own_desired(to),
        };
        let node = &self.nodes[&to];
        let view = View { own: to, desired: &desired, summary: &node.summary };
        let answer = match answer(&view, from, request) {
            ResponseAction::Now(answer) => answer,
            ResponseAction::Read { partitions, after } => {
                InventoryResponse::Rows(node.page(&partitions, after))
            }
        };
        self.traffic.responses += 1;
        let bytes = self.carried(answer.encode());
        assert_eq!(InventoryResponse::decode(&bytes), Ok(answer.clone()));
        Some(answer)
    }

    fn carried(&mut self, bytes: bytes::Bytes) -> bytes::Bytes {
        self.traffic.message_bytes_max = self.traffic.message_bytes_max.max(bytes.len());
        bytes
    }

    /// Returns the partitions in which a peer's inventory differs from that of another one.
    fn compare(
        &mut self,
        id: PeerId,
        other: PeerId,
        desired: &ReplicaAssignment,
    ) -> Option<Vec<Partition>> {
        let view = View { own: id, desired, summary: &self.nodes[&id].summary };
        let (mut comparison, mut request) = Comparison::new(&view, other);
        loop {
            let answer = self.ask(id, other, &request)?;
            let view = View { own: id, desired, summary: &self.nodes[&id].summary };
            match comparison.answered(&view, &answer) {
                Step::Ask(next) => request = next,
                Step::Done(differing) => return Some(differing),
                Step::OtherEpoch(_) => return None,
                Step::Nonsense => panic!("invalid response {answer:?} to {request:?}"),
            }
        }
    }

    /// Compares the rows of some partitions. Returns whether the comparison completed.
    fn compare_rows(
        &mut self,
        id: PeerId,
        other: PeerId,
        epoch: Epoch,
        partitions: &[Partition],
        findings: &mut Findings,
        mut lacking: impl FnMut(Partition),
    ) -> bool {
        for part in partitions.chunks(INVENTORY_PARTITIONS_MAX) {
            let mut comparison = RowComparison::new(epoch, part.to_vec());
            let mut missing = Vec::new();
            loop {
                let step = comparison.next(&mut missing);
                for found in missing.drain(..) {
                    if self.released.contains(&found.row.owner) {
                        continue;
                    }
                    if found.side == Side::There {
                        lacking(found.row.partition());
                    }
                    findings.missing(other, found);
                }
                match step {
                    RowStep::Done => break,
                    RowStep::Read { partitions, after } => {
                        let page = self.nodes[&id].page(&partitions, after);
                        assert!(comparison.page(Side::Here, page));
                    }
                    RowStep::Ask(request) => match self.ask(id, other, &request) {
                        Some(InventoryResponse::Rows(page)) => {
                            assert!(comparison.page(Side::There, page))
                        }
                        Some(_) | None => return false,
                    },
                }
            }
        }
        true
    }

    /// Compares a coordinator with every other peer and plans its repairs.
    pub(super) fn survey(&mut self, id: PeerId) {
        let desired = self.own_desired(id);
        let members = desired.placement().topology().peers();
        let others: Vec<PeerId> = members
            .iter()
            .map(|member| member.id)
            .filter(|other| *other != id && desired.is_live(*other))
            .collect();
        if desired.placement().topology().peer(id).is_none() {
            return;
        }
        let mut survey = SurveyOrder::default();
        let mut compared = Vec::new();
        for other in others {
            let Some(differing) = self.compare(id, other, &desired) else { continue };
            survey.differs(other, &differing);
            compared.push(other);
        }
        let epoch = desired.epoch();
        let mut repairs = Vec::new();
        for part in survey.parts(&desired, None, None) {
            let mut findings = Findings::default();
            compared.retain(|other| {
                let differing = part.differing.get(other).map_or(&[][..], Vec::as_slice);
                let is_done =
                    self.compare_rows(id, *other, epoch, differing, &mut findings, |_| {});
                if is_done {
                    findings.compared(*other);
                }
                is_done
            });
            let view = View { own: id, desired: &desired, summary: &self.nodes[&id].summary };
            repairs.extend(findings.repairs(&view, None));
        }
        let node = self.nodes.get_mut(&id).unwrap();
        let is_own = |partition| desired.steward(partition) == Some(id);
        node.plan.update(self.now, is_own, repairs);
    }

    /// Hands over a peer's surplus partitions, requests confirmations and drops them.
    pub(super) fn drop_surplus(&mut self, id: PeerId) -> Result<(), String> {
        let desired = self.own_desired(id);
        let node = &self.nodes[&id];
        let surplus: Vec<Partition> = node
            .store
            .keys()
            .map(|key| Partition::of(&key.cid))
            .filter(|partition| !desired.should_hold(*partition, id))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .take(INVENTORY_PARTITIONS_MAX)
            .collect();
        let holders: BTreeSet<PeerId> =
            surplus.iter().flat_map(|partition| desired.live(*partition)).collect();
        let mut findings = Findings::default();
        for other in holders {
            self.confirm(id, other, &desired, &surplus, &mut findings);
        }
        let node = self.nodes.get_mut(&id).unwrap();
        let view = View { own: id, desired: &desired, summary: &node.summary };
        let hand_overs = findings.hand_overs(&view);
        let is_surplus = |partition| !desired.should_hold(partition, id);
        node.plan.update(self.now, is_surplus, hand_overs);
        // Sometimes delay the drop, so that faults can occur after the confirmation.
        if self.has_faults && self.prng.chance(1, 4) {
            return Ok(());
        }
        for partition in surplus {
            self.drop_partition(id, &desired, partition)?;
        }
        Ok(())
    }

    fn confirm(
        &mut self,
        id: PeerId,
        other: PeerId,
        desired: &ReplicaAssignment,
        surplus: &[Partition],
        findings: &mut Findings,
    ) {
        let asked: Vec<Partition> = surplus
            .iter()
            .filter(|partition| desired.should_hold(**partition, other))
            .copied()
            .collect();
        let node = &self.nodes[&id];
        let view = View { own: id, desired, summary: &node.summary };
        let stamps: Vec<_> =
            asked.iter().map(|partition| (*partition, node.summary.stamp(*partition))).collect();
        let request = check(&view, &asked);
        let answer = self.ask(id, other, &request);
        let Some(InventoryResponse::Differing(differing)) = answer else { return };
        let mut lacking = BTreeSet::new();
        let epoch = desired.epoch();
        let lacks = |partition| {
            lacking.insert(partition);
        };
        if !self.compare_rows(id, other, epoch, &differing, findings, lacks) {
            return;
        }
        findings.compared(other);
        let node = self.nodes.get_mut(&id).unwrap();
        for (partition, stamp) in stamps {
            if !lacking.contains(&partition) {
                node.confirmations.confirm(self.now, epoch, (partition, stamp), other);
            }
        }
    }

    fn drop_partition(
        &mut self,
        id: PeerId,
        desired: &ReplicaAssignment,
        partition: Partition,
    ) -> Result<(), String> {
        let node = &self.nodes[&id];
        let view = View { own: id, desired, summary: &node.summary };
        let Ok(evidence) = may_drop(&view, self.now, partition, &node.confirmations) else {
            return Ok(());
        };
        let rows: Vec<Row> =
            node.store.values().filter(|row| row.partition() == partition).copied().collect();
        let copies = desired.placement().topology().copies().get();
        for row in &rows {
            // A holder that lost data after confirming still counts, because the drop was correct.
            let counts = |(other, node): &(&PeerId, &Node)| {
                **other != id
                    && !node.is_dead
                    && (node.store.contains_key(&row.key())
                        || evidence.holders.contains(other)
                            && node.last_loss.after(REPAIR_CONFIRMED_FOR) >= evidence.until)
            };
            let left = self.nodes.iter().filter(counts).count();
            if self.wanted.contains_key(&row.key()) && left < copies {
                return Err(format!("{id} drops {row:?}, which {left} others hold"));
            }
        }
        let node = self.nodes.get_mut(&id).unwrap();
        rows.iter().for_each(|row| node.remove(&row.key()));
        node.confirmations.forget(partition);
        Ok(())
    }

    pub(super) fn repair(&mut self, id: PeerId) {
        for _ in 0..REPAIRS_PER_TICK {
            let node = self.nodes.get_mut(&id).unwrap();
            let Some((_, repair)) = node.plan.take(self.now) else { return };
            self.copy(&repair);
            self.nodes.get_mut(&id).unwrap().plan.ended(repair.id());
        }
    }

    fn copy(&mut self, repair: &Repair) {
        let Repair { row, sources, target, .. } = repair;
        if self.released.contains(&row.owner) || !self.nodes[target].is_up {
            return;
        }
        if self.nodes[target].holds_block(row.cid) {
            self.nodes.get_mut(target).unwrap().put(*row);
            return;
        }
        for source in sources {
            let node = self.nodes.get_mut(source).unwrap();
            if !node.is_up || !node.holds_block(row.cid) {
                continue;
            }
            if node.corrupt.contains(&row.cid) {
                node.mark_corrupt(self.now, row.cid);
                continue;
            }
            self.traffic.copies += 1;
            self.nodes.get_mut(target).unwrap().put(*row);
            return;
        }
    }
}
