//! HTTP API types for the cluster, its peers and join tickets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster as the responding peer sees it. Response to `GET cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    /// Cluster id.
    pub id: String,
    /// Cluster name.
    pub name: String,
    /// Topology epoch.
    pub epoch: u64,
    /// Peer id of the Raft leader; null if there is none.
    pub leader: Option<String>,
    /// All members, sorted by peer id.
    pub peers: Vec<Peer>,
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Peer {
    /// Peer id.
    pub peer_id: String,
    /// Peer name.
    pub name: String,
    /// Failure domain; empty if unset.
    pub zone: String,
    /// Storage capacity in bytes.
    pub capacity: u64,
    /// Bytes in use.
    pub used: u64,
    /// `alive`, `suspect`, `dead` or `draining`.
    pub state: String,
    /// Raft role: `voter` or `learner`.
    pub raft: String,
    /// Whether draining has finished, so that the peer can be removed safely.
    #[serde(default)]
    pub drained: bool,
    /// Whether it is a part-time member that is off, but not yet for too long.
    #[serde(default)]
    pub resting: bool,
    /// Multiaddresses, including the peer id.
    pub addrs: Vec<String>,
}

impl Peer {
    /// Returns whether the peer is alive or draining.
    #[must_use]
    pub fn is_online(&self) -> bool {
        matches!(self.state.as_str(), "alive" | "draining")
    }

    /// Returns whether the peer is a Raft voter.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.raft == "voter"
    }
}

/// Body of `PATCH cluster/peers/{id}`. Omitted fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPeer {
    /// Failure domain; empty to unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Storage capacity in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u64>,
    /// Whether the peer is regularly off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_time: Option<bool>,
}

/// Body of `POST cluster/invites`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateInvite {
    /// Lifetime of the ticket in milliseconds; defaults to one day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_ms: Option<u64>,
    /// Description of the ticket's purpose.
    #[serde(default)]
    pub label: String,
}

/// A new ticket for a peer or a friend. It is shown once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invited {
    /// Id for listing and revoking the ticket.
    pub id: String,
    /// The value to pass to `shoald --join`, or to `shoal friend add`.
    pub ticket: String,
    /// Expiry time (RFC 3339).
    pub expires: String,
}

/// An unused ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invite {
    /// Ticket id.
    pub id: String,
    /// Description of the ticket's purpose.
    pub label: String,
    /// Expiry time (RFC 3339).
    pub expires: String,
}

/// Response to `GET cluster/invites`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invites {
    /// Valid tickets, in no particular order.
    pub invites: Vec<Invite>,
}
