//! The committed list of a cluster's peers, zones and capacities, from which placement is computed.
//!
//! A [`Topology`] is immutable, and each change creates one with a higher epoch. Liveness changes
//! far more often and is tracked separately, by [`crate::membership`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::PeerId;
use crate::erasure::Coding;
use crate::limits::{NAME_BYTES_MAX, REPLICAS_MAX};

/// The version of a topology, which increases with each committed change.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// The number of replicas per block, from 1 to [`REPLICAS_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u8", into = "u8")]
pub struct ReplicaCount(u8);

impl ReplicaCount {
    /// One replica.
    pub const MIN: Self = Self(1);

    /// Returns `None` if `count` is 0 or above [`REPLICAS_MAX`].
    #[must_use]
    pub const fn new(count: u8) -> Option<Self> {
        if count >= 1 && count <= REPLICAS_MAX { Some(Self(count)) } else { None }
    }

    #[must_use]
    pub const fn get(self) -> usize {
        self.0 as usize
    }

    /// Returns the number of durable replicas needed to acknowledge a write: a majority.
    #[must_use]
    pub const fn write_quorum(self) -> usize {
        self.0 as usize / 2 + 1
    }
}

/// A failure domain, such as a rack or a site. Peers without one share the empty zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Zone(String);

impl Zone {
    /// Returns `None` if `name` exceeds [`NAME_BYTES_MAX`] bytes or has characters other than ASCII
    /// letters, digits, `.`, `_` and `-`.
    #[must_use]
    pub fn new(name: &str) -> Option<Self> {
        let fits = name.len() <= NAME_BYTES_MAX
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'));
        fits.then(|| Self(name.to_owned()))
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.0
    }
}

impl From<Coding> for ReplicaCount {
    /// Returns the number of holders.
    fn from(coding: Coding) -> Self {
        Self(u8::try_from(coding.holders()).unwrap_or(REPLICAS_MAX))
    }
}

impl From<ReplicaCount> for u8 {
    fn from(count: ReplicaCount) -> Self {
        count.0
    }
}

impl TryFrom<u8> for ReplicaCount {
    type Error = &'static str;

    fn try_from(count: u8) -> Result<Self, Self::Error> {
        Self::new(count).ok_or("replica count is out of range")
    }
}

impl From<Zone> for String {
    fn from(zone: Zone) -> Self {
        zone.0
    }
}

impl TryFrom<String> for Zone {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(&name).ok_or("invalid zone name")
    }
}

/// One peer of a topology.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopologyPeer {
    pub id: PeerId,
    pub zone: Zone,
    /// The block storage that the peer offers. A peer with 0 is only a gateway.
    pub capacity_bytes: u64,
}

/// A peer's placement weight, as a base-2 logarithm in units of 2^-20.
///
/// [`crate::placement`] computes it. It is stored in the topology so that a change to one peer
/// leaves the weights of the others, and hence their data, in place.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Weight(pub i32);

/// The peers, zones and capacities of a cluster at an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "TopologyFields")]
pub struct Topology {
    epoch: Epoch,
    replicas: ReplicaCount,
    peers: Vec<TopologyPeer>,
    /// One placement weight per peer in the order of `peers`, or empty if placement must compute them.
    weights: Vec<Weight>,
    /// The storage peers that are regularly off. The encoding is frozen, so the metadata keeps
    /// them in a row of their own.
    #[serde(skip)]
    part_time: BTreeSet<PeerId>,
    /// Set in a topology that was widened to place fragments. Those are never stored or sent.
    #[serde(skip)]
    coding: Option<Coding>,
}

/// A decoded topology, before [`Topology::new`] normalises it.
#[derive(Deserialize)]
struct TopologyFields {
    epoch: Epoch,
    replicas: ReplicaCount,
    peers: Vec<TopologyPeer>,
    weights: Vec<Weight>,
}

impl From<TopologyFields> for Topology {
    fn from(fields: TopologyFields) -> Self {
        // Weights are positional, so discard them if the peers are not sorted and unique.
        let in_order = fields.peers.is_sorted_by(|one, next| one.id < next.id);
        let weights = if in_order { fields.weights } else { Vec::new() };
        Self::new(fields.epoch, fields.replicas, fields.peers).with_weights(weights)
    }
}

impl Topology {
    /// Returns a topology with `peers` sorted by id. The first of any duplicates is kept.
    #[must_use]
    pub fn new(epoch: Epoch, replicas: ReplicaCount, mut peers: Vec<TopologyPeer>) -> Self {
        peers.sort_by_key(|peer| peer.id);
        peers.dedup_by_key(|peer| peer.id);
        Self {
            epoch,
            replicas,
            peers,
            weights: Vec::new(),
            part_time: BTreeSet::new(),
            coding: None,
        }
    }

    /// Sets the weights, in the order of [`Self::peers`]. A list of the wrong length is dropped,
    /// and placement then computes its own.
    #[must_use]
    pub fn with_weights(mut self, weights: Vec<Weight>) -> Self {
        self.weights = if weights.len() == self.peers.len() { weights } else { Vec::new() };
        self
    }

    /// Returns the weights in the order of [`Self::peers`]. They are empty if placement must
    /// compute them, as in a cluster that knows its members but not the order in which they joined.
    #[must_use]
    pub fn weights(&self) -> &[Weight] {
        &self.weights
    }

    /// Sets the part-time peers. Those without capacity here are ignored.
    #[must_use]
    pub fn with_part_time(mut self, peers: &BTreeSet<PeerId>) -> Self {
        let stores = |id: &PeerId| self.peer(*id).is_some_and(|peer| peer.capacity_bytes > 0);
        self.part_time = peers.iter().copied().filter(stores).collect();
        self
    }

    #[must_use]
    pub const fn part_time(&self) -> &BTreeSet<PeerId> {
        &self.part_time
    }

    pub(crate) fn with_coding(self, coding: Coding) -> Self {
        // Only the limit on part-time peers depends on it, and equal topologies share a placement.
        Self { coding: (!self.part_time.is_empty()).then_some(coding), ..self }
    }

    pub(crate) const fn coding(&self) -> Option<Coding> {
        self.coding
    }

    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the configured replica count, which an upload may override.
    #[must_use]
    pub const fn replicas(&self) -> ReplicaCount {
        self.replicas
    }

    /// Returns the effective replica count: the configured one, limited to the number of peers with
    /// capacity. Offline peers count, so a failure never lowers it.
    #[must_use]
    pub fn copies(&self) -> ReplicaCount {
        let holders = self.peers.iter().filter(|peer| peer.capacity_bytes > 0).count();
        let holders = u8::try_from(holders).ok().and_then(ReplicaCount::new);
        holders.map_or(self.replicas, |holders| holders.min(self.replicas))
    }

    /// Returns the peers, sorted by id.
    #[must_use]
    pub fn peers(&self) -> &[TopologyPeer] {
        &self.peers
    }

    /// Looks up a peer by id. Cost: O(log peers).
    #[must_use]
    pub fn peer(&self, id: PeerId) -> Option<&TopologyPeer> {
        let index = self.peers.binary_search_by_key(&id, |peer| peer.id).ok()?;
        self.peers.get(index)
    }
}
