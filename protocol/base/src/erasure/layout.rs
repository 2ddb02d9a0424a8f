//! Decides whether a cluster's peers and zones can hold a class, and what losses it then survives.

use std::collections::BTreeMap;

use super::class::{Coding, StorageClass};
use crate::topology::{ReplicaCount, Zone};

/// The peers that accept blocks, counted by zone, and the replica count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The number of peers in each zone, largest first.
    zone_sizes: Vec<usize>,
    replicas: ReplicaCount,
}

/// What can be lost at once without losing data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// The number of peers that can be lost, whichever zones they are in.
    pub peers: usize,
    /// The number of whole zones that can be lost.
    pub zones: usize,
}

/// Why a cluster cannot hold a class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnmetClass {
    /// Two fragments would share a peer.
    #[error("class {coding} needs {} peers that store data, and the cluster has {found}", coding.holders())]
    Peers { coding: Coding, found: usize },
    /// The replicated blocks would be lost before the coded ones.
    #[error(
        "class {coding} needs a replica count of at least {}, because small blocks stay replicated, and the count is {found}",
        coding.spare() + 1
    )]
    Replicas { coding: Coding, found: usize },
    /// The loss of one zone would lose data.
    #[error(
        "class {coding} allows a zone at most {} of the {} fragments, and {zones} zones with these peers put {found} in one",
        coding.spare(),
        coding.holders()
    )]
    Zones { coding: Coding, zones: usize, found: usize },
}

impl Layout {
    /// Builds a layout from the zone of each peer that accepts blocks.
    pub fn new<'a>(zones: impl IntoIterator<Item = &'a Zone>, replicas: ReplicaCount) -> Self {
        let mut sizes: BTreeMap<&Zone, usize> = BTreeMap::new();
        zones.into_iter().for_each(|zone| *sizes.entry(zone).or_default() += 1);
        let mut zone_sizes: Vec<usize> = sizes.into_values().collect();
        zone_sizes.sort_unstable_by(|one, other| other.cmp(one));
        Self { zone_sizes, replicas }
    }

    /// Returns the number of peers that accept blocks.
    #[must_use]
    pub fn peers(&self) -> usize {
        self.zone_sizes.iter().sum()
    }

    /// Returns the number of zones that have a peer that accepts blocks.
    #[must_use]
    pub const fn zones(&self) -> usize {
        self.zone_sizes.len()
    }

    /// Returns the number of replicas that a replicated block gets.
    #[must_use]
    pub fn copies(&self) -> usize {
        self.replicas.get().min(self.peers())
    }

    /// Checks that the class survives the loss of `m` peers and, given several zones, of one zone.
    ///
    /// # Errors
    /// The first requirement that is not met.
    pub fn check(&self, coding: Coding) -> Result<(), UnmetClass> {
        let most = self.most_in_a_zone(coding.holders());
        if self.peers() < coding.holders() {
            Err(UnmetClass::Peers { coding, found: self.peers() })
        } else if self.replicas.get() <= coding.spare() {
            Err(UnmetClass::Replicas { coding, found: self.replicas.get() })
        } else if self.zones() > 1 && most > coding.spare() {
            Err(UnmetClass::Zones { coding, zones: self.zones(), found: most })
        } else {
            Ok(())
        }
    }

    /// Returns what every block of a bucket in this class survives, including the small blocks that
    /// stay replicated.
    #[must_use]
    pub fn tolerance(&self, class: StorageClass) -> Tolerance {
        let replicated = self.tolerance_of(self.replicas.get(), 1);
        let Some(coding) = class.coding() else { return replicated };
        let coded = self.tolerance_of(coding.holders(), coding.needed());
        Tolerance {
            peers: coded.peers.min(replicated.peers),
            zones: coded.zones.min(replicated.zones),
        }
    }

    fn tolerance_of(&self, holders: usize, needed: usize) -> Tolerance {
        let holders = holders.min(self.peers());
        let peers = holders.saturating_sub(needed);
        let turns = self.most_in_a_zone(holders);
        let full_turns = turns.saturating_sub(1);
        // In the worst case, the largest zones win the last turn and then fail.
        let mut last_turn = holders - self.filled_by(full_turns);
        let mut lost = 0;
        let survives = |size: &&usize| {
            let wins = usize::from(**size > full_turns && last_turn > 0);
            last_turn -= wins;
            lost += full_turns.min(**size) + wins;
            lost <= peers
        };
        Tolerance { peers, zones: self.zone_sizes.iter().take_while(survives).count() }
    }

    /// Returns the most holders that share one zone. Placement takes one peer from each zone in turn, so this equals
    /// the number of turns.
    fn most_in_a_zone(&self, holders: usize) -> usize {
        (0..holders).find(|turns| self.filled_by(*turns) >= holders).unwrap_or(holders)
    }

    fn filled_by(&self, turns: usize) -> usize {
        self.zone_sizes.iter().map(|size| turns.min(*size)).sum()
    }
}
