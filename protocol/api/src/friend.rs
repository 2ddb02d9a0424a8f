//! HTTP API types for friends, which are linked clusters, and for what is published to them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Invited;

/// Who can search and fetch what a cluster publishes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    /// Every cluster, and HTTP clients without a token.
    #[default]
    Everyone,
    /// Only friends.
    Friends,
}

/// The network path to a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    Direct,
    Relayed,
    Unreachable,
    /// Not determined yet.
    #[default]
    #[serde(other)]
    Unknown,
}

/// How a cluster is reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Connectivity {
    pub state: Reach,
    /// Local names of the friends or members that relay, or else their peer ids.
    pub relays: Vec<String>,
    /// The state in words, such as `connected through ann`.
    pub summary: String,
    /// What to do; null if nothing is needed.
    pub advice: Option<String>,
}

/// A friend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FriendInfo {
    /// The name that this cluster gave it.
    pub name: String,
    /// Cluster id.
    pub id: String,
    /// Who can read what the friend publishes.
    pub audience: Audience,
    /// How the responding peer reaches the friend.
    #[serde(flatten)]
    pub connectivity: Connectivity,
    /// What the responding peer has seen of the link since it started.
    #[serde(default)]
    pub seen: LinkRecord,
}

/// What a peer has seen of its link with a friend.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LinkRecord {
    /// The last lookup of the friend's host name; null if it has none.
    pub lookup: Option<NameLookup>,
    /// The friend's IP address in the last direct connection that worked.
    pub last_address: Option<String>,
    /// Milliseconds by which the friend's clock was ahead; null if it has not told its time.
    pub clock_offset_ms: Option<i64>,
    /// The same in words; empty if nothing is known.
    pub summary: String,
}

/// A lookup of a host name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NameLookup {
    pub name: String,
    /// Its addresses: empty if it does not exist, and null if no name server responded.
    pub addresses: Option<Vec<String>>,
    /// When it was looked up (RFC 3339).
    pub time: String,
}

/// Response to `GET friends`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FriendList {
    /// Who can read what this cluster publishes.
    pub audience: Audience,
    /// How other clusters reach the responding peer.
    pub own: Connectivity,
    /// Friends, sorted by name.
    pub friends: Vec<FriendInfo>,
    /// The host name or IP address that an administrator gave for this cluster.
    #[serde(default)]
    pub address: Option<String>,
}

/// Body of `POST friend-invites`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct InviteFriend {
    /// Local name for the cluster that redeems the ticket; by default derived from its id.
    pub name: Option<String>,
    /// Lifetime of the ticket in milliseconds; defaults to one day.
    pub valid_ms: Option<u64>,
    /// The public host name or IP address of this cluster, without a port. It is kept for all
    /// friends, and an empty string clears it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// Response to `POST friend-invites`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FriendTicket {
    #[serde(flatten)]
    pub invited: Invited,
    /// Why the ticket's addresses may not work or last, and what to do.
    #[serde(default)]
    pub warning: Option<String>,
}

/// Response to `POST friends`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddedFriend {
    #[serde(flatten)]
    pub friend: FriendInfo,
    /// Why the link may not survive a change of address, and what to do.
    #[serde(default)]
    pub warning: Option<String>,
}

/// Body of `POST friends`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddFriend {
    /// The ticket that the other cluster created, or its reply to a ticket of this one.
    pub ticket: String,
    /// Local name for that cluster. With a reply, it defaults to the name in the invitation.
    #[serde(default)]
    pub name: String,
    /// The public host name or IP address of this cluster, as in `POST friend-invites`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// Body of `PATCH friends/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenameFriend {
    /// The new local name.
    pub name: String,
}

/// What strangers can reach whatever the audience is. Response to `GET cluster/exposure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Exposure {
    /// One sentence for each kind of access.
    pub open: Vec<String>,
    /// What is published, and so what a wider audience could read. A sentence for each kind.
    #[serde(default)]
    pub published: Vec<String>,
}
