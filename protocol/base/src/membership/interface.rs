//! The inputs, outputs and timeouts of the failure detector.

use crate::PeerId;
use crate::timeouts::TimeoutPreset;
use crate::topology::Zone;
use crate::wire::{GossipEntry, Notice};
use core::time::Duration;

/// Failure detector settings. All peers of a cluster should use the same values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Interval between gossip rounds. Each costs `fanout` messages of a few kilobytes.
    pub interval: Duration,
    /// Peers contacted per round. With 3 and one response, an update reaches up to four times as
    /// many peers each round. That covers 100 peers in about 5 rounds, plus 2 to make up for
    /// losses.
    pub fanout: usize,
    /// Silence after which a peer is suspected. The default of 6 rounds is a third more than the
    /// longest silence of a live peer among 50 in simulation. It scales with cluster size above 50.
    pub suspect_after: Duration,
    /// Silence after which a peer is considered dead. The default of 20 rounds leaves gossip ample
    /// time. It scales with cluster size above 50.
    pub dead_after: Duration,
    /// How long dead and departed peers are remembered, so that stale gossip cannot revive them.
    /// Longer than a typical hardware repair.
    pub forget_after: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            interval: Duration::from_millis(500),
            fanout: 3,
            suspect_after: Duration::from_secs(3),
            dead_after: Duration::from_secs(10),
            forget_after: Duration::from_secs(24 * 3600),
        }
    }
}

impl Config {
    /// Returns the default configuration with its timeouts converted to a preset.
    #[must_use]
    pub fn for_preset(preset: TimeoutPreset) -> Self {
        let lan = Self::default();
        Self {
            suspect_after: preset.scale(lan.suspect_after),
            dead_after: preset.scale(lan.dead_after),
            ..lan
        }
    }
}

/// The committed attributes of a member, which override what gossip says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberFacts {
    pub peer: PeerId,
    /// The member's display name.
    pub name: String,
    pub zone: Zone,
    /// The storage that the member offers.
    pub capacity_bytes: u64,
    /// The member's last known multiaddresses. Those that it gossips take precedence.
    pub addresses: Vec<String>,
    /// Whether the member is being drained and accepts no new blocks.
    pub draining: bool,
}

/// An event for the failure detector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline passed.
    Tick,
    /// A peer sent [`Notice::Gossip`].
    Gossip {
        /// The authenticated sender.
        from: PeerId,
        /// The gossiped entries, already validated by the decoder.
        entries: Vec<GossipEntry>,
        /// Whether the sender wants gossip in return.
        answer: bool,
    },
    /// A connection to a peer was established, in either direction.
    Contact {
        /// The authenticated peer.
        peer: PeerId,
    },
    /// The last connection to a peer closed. This does not affect its liveness: the detector
    /// redials, and the driver reports [`Input::Unreachable`] if that fails.
    Disconnected { peer: PeerId },
    /// A peer could not be dialled, or stopped responding.
    Unreachable { peer: PeerId },
    /// This peer's own attributes changed.
    Own {
        /// The storage that this peer offers.
        capacity_bytes: u64,
        /// The storage in use.
        used_bytes: u64,
        /// This peer's listen multiaddresses. Those that fail [`crate::wire::is_address`] or exceed
        /// [`crate::limits::PEER_ADDRESSES_MAX`] are dropped.
        addresses: Vec<String>,
    },
    /// Sets the complete member list, of at most [`crate::limits::CLUSTER_PEERS_MAX`] peers. From
    /// then on gossip only updates the state of members. Leave notices are ignored, because only a
    /// new list can remove a member.
    Members {
        /// The committed members. The list may omit this peer, which then keeps its own attributes.
        members: Vec<MemberFacts>,
    },
    /// This peer leaves permanently and stops gossiping. Only for clusters without a member list.
    Leave,
}

/// An action for the driver to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a notice over the existing connection. Delivery is not required. If there is no
    /// connection, report [`Input::Disconnected`].
    Send { to: PeerId, notice: Notice },
    /// A peer was forgotten, or something other than its heartbeat and used bytes changed.
    Changed { peer: PeerId },
    /// Connect to a known peer, then report [`Input::Contact`] or [`Input::Unreachable`].
    Dial {
        peer: PeerId,
        /// The peer's advertised addresses.
        addresses: Vec<String>,
    },
    /// The members, zones or capacities in [`super::Membership::topology`] changed. Never emitted
    /// after [`Input::Members`], because the committed topology applies then.
    TopologyChanged,
}
