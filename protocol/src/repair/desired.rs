//! Who should hold a partition now: its replica set, with others in the places of those who are away for long.
//!
//! Each peer judges by its own clock who is away, so two peers may see different sets. Whoever asks sends
//! its own judgement along ([`Scope`]), and both sides compute from that. Peers that disagree copy something
//! twice at worst: what is dropped depends on the committed placement alone, see [`super::may_drop`].

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::PeerId;
use crate::limits::PARTITIONS;
use crate::placement::{Partition, Placement};
use crate::topology::{Epoch, Zone};

/// An index that no peer of a topology has.
const NOBODY: u16 = u16::MAX;

/// How a peer is away. Those who are replaced come first in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// For so long that others take its place.
    Replaced,
    /// Since a short time: it keeps its place, and nothing moves.
    Brief,
}

/// What a comparison goes by, as its asker sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    /// The topology's epoch.
    pub epoch: Epoch,
    /// Who is not there; at most [`crate::limits::REPAIR_ABSENT_MAX`].
    pub absent: BTreeMap<PeerId, Absence>,
}

impl Scope {
    fn is_replaced(&self, peer: PeerId) -> bool {
        self.absent.get(&peer) == Some(&Absence::Replaced)
    }
}

/// Who should hold each partition, in one peer's view. Keep it while the scope stays the same.
///
/// Memory: 256 KiB for each peer that is replaced, and never more than the placement takes.
#[derive(Clone, Debug)]
pub struct Desired {
    placement: Arc<Placement>,
    scope: Scope,
    /// Peers by their index in the topology, as many for each partition: who stands in, best first, then [`NOBODY`].
    stand_ins: Vec<u16>,
}

impl Desired {
    /// Returns who should hold what by a placement and who is absent.
    ///
    /// Cost: O(peers); with replaced peers O(partitions), and O(peers · log peers) for each of theirs.
    #[must_use]
    pub fn new(placement: Arc<Placement>, scope: Scope) -> Self {
        let (topology, mut stand_ins) = (placement.topology(), Vec::new());
        let (members, copies) = (topology.peers(), topology.copies().get());
        let replaced = members.iter().filter(|member| scope.is_replaced(member.id)).count();
        let width = replaced.min(copies).min(members.len().saturating_sub(copies));
        if width > 0 {
            let index = |peer: PeerId| {
                u16::try_from(members.binary_search_by_key(&peer, |member| member.id).ok()?).ok()
            };
            stand_ins.reserve_exact(width * PARTITIONS as usize);
            for partition in Partition::all() {
                let found =
                    stand_ins_of(&placement, partition, &scope).into_iter().filter_map(index);
                stand_ins.extend(found.chain(core::iter::repeat(NOBODY)).take(width));
            }
        }
        Self { placement, scope, stand_ins }
    }

    /// Returns the placement behind it.
    #[must_use]
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// Returns what it was computed from.
    #[must_use]
    pub const fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Returns the epoch.
    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.scope.epoch
    }

    /// Returns who should hold a partition, best first: the replica set, those who stand in behind it.
    pub fn peers(&self, partition: Partition) -> impl Iterator<Item = PeerId> + '_ {
        let width = self.stand_ins.len() / PARTITIONS as usize;
        let row = self.stand_ins.iter().skip(partition.index() * width).take(width);
        let members = self.placement.topology().peers();
        let stand_ins = row.filter_map(|index| Some(members.get(usize::from(*index))?.id));
        let placed = self.placement.replica_set(partition);
        placed.filter(|peer| !self.scope.is_replaced(*peer)).chain(stand_ins)
    }

    /// Says whether a peer is thought to be there.
    #[must_use]
    pub fn is_live(&self, peer: PeerId) -> bool {
        !self.scope.absent.contains_key(&peer)
    }

    /// Returns who of those who should hold a partition is there, best first.
    pub fn live(&self, partition: Partition) -> impl Iterator<Item = PeerId> + '_ {
        self.peers(partition).filter(|peer| self.is_live(*peer))
    }

    /// Returns how many copies of a partition there are beside those of who should hold it and does not lack it, as far as that can be
    /// told from the placement `before` this one: those who made room for `lacking` keep what they held until all others have it. None
    /// where somebody lacks it who held it before; a hint, since who got a place may have lost later what it had.
    #[must_use]
    pub fn former(&self, partition: Partition, before: &Placement, lacking: &[PeerId]) -> usize {
        let held = || before.replica_set(partition);
        if held().any(|peer| lacking.contains(&peer)) {
            return 0;
        }
        held().filter(|peer| self.is_live(*peer) && !self.should_hold(partition, *peer)).count()
    }

    /// Says whether a peer should hold a partition.
    #[must_use]
    pub fn should_hold(&self, partition: Partition, peer: PeerId) -> bool {
        self.peers(partition).any(|holder| holder == peer)
    }

    /// Returns who sees to it that all holders of a partition hold the same: the first that is there. So nothing
    /// is copied twice.
    #[must_use]
    pub fn steward(&self, partition: Partition) -> Option<PeerId> {
        self.live(partition).next()
    }

    /// Says whether what `own` planned for a partition in another role is up to the steward of now. Not while a holder is replaced: a steward
    /// that has just started would wait for that one anew.
    #[must_use]
    pub fn is_up_to_another(&self, partition: Partition, own: PeerId) -> bool {
        self.should_hold(partition, own)
            && self.steward(partition) != Some(own)
            && self.peers(partition).eq(self.placement.replica_set(partition))
    }

    /// Says whether a comparison of two peers includes a partition: `asker` is its steward, and both should
    /// hold it.
    #[must_use]
    pub fn is_compared(&self, partition: Partition, asker: PeerId, asked: PeerId) -> bool {
        self.steward(partition) == Some(asker) && self.should_hold(partition, asked)
    }
}

/// Returns who takes the places of those of a replica set who are replaced: as many others in their order, from zones that have no copy
/// yet, while there are such.
fn stand_ins_of(placement: &Placement, partition: Partition, scope: &Scope) -> Vec<PeerId> {
    let is_replaced = |peer: &PeerId| scope.is_replaced(*peer);
    if !placement.replica_set(partition).any(|peer| is_replaced(&peer)) {
        return Vec::new();
    }
    let topology = placement.topology();
    let zone = |peer: PeerId| topology.peer(peer).map(|found| &found.zone);
    let mut peers: Vec<PeerId> =
        placement.replica_set(partition).filter(|peer| !is_replaced(peer)).collect();
    let (stayed, count) = (peers.len(), placement.replica_set(partition).len());
    let ranked = placement.ranked(partition, topology.peers().len());
    let mut spares: Vec<PeerId> =
        ranked.into_iter().skip(count).filter(|peer| !is_replaced(peer)).collect();
    while peers.len() < count && !spares.is_empty() {
        let zones: Vec<Option<&Zone>> = peers.iter().map(|peer| zone(*peer)).collect();
        let fresh = spares.iter().position(|peer| !zones.contains(&zone(*peer)));
        peers.push(spares.remove(fresh.unwrap_or(0)));
    }
    peers.split_off(stayed)
}

#[cfg(test)]
mod tests {
    use crate::placement::Partition;
    use crate::repair::Absence;
    use crate::repair::testing::{desired, placement};

    #[test]
    fn in_one_zone_the_best_ranked_who_are_left_should_hold_however_many_are_replaced() {
        let placement = placement(5, 3);
        for replaced in 0..=5 {
            let absent: Vec<_> = (1..=replaced).map(|number| (number, Absence::Replaced)).collect();
            let desired = desired(&placement, &absent);
            for partition in Partition::all() {
                let ranked = placement.ranked(partition, 5).into_iter();
                let left = ranked.filter(|peer| desired.is_live(*peer)).take(3);
                assert!(desired.peers(partition).eq(left), "{replaced} replaced, {partition:?}");
            }
        }
    }
}
