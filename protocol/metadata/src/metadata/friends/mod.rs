//! Friends, which are clusters linked by an invitation, and the audience of published content.
//! They need feature level 5.
//!
//! The proposing peer verifies a roster's signature. A change of friends or audience emits
//! [`super::Effect::MembersChanged`].

pub(super) mod keys;
pub mod query;

use core::fmt;
use core::str::FromStr;

use protocol_base::cluster_key::PublicKey;
use protocol_base::{ClusterId, Kind, PeerId, WallTime};
use serde::{Deserialize, Serialize};

pub use super::name::FriendName;
use super::name::NameError;

/// Friends of one cluster. Each costs kept connections and a catalog that is never evicted.
pub const FRIENDS_MAX: usize = 64;

/// Invitations that have not expired, whether or not they were used.
pub const INVITATIONS_MAX: usize = 256;

/// Peer ids in a roster. They fill half of a command.
pub const ROSTER_PEERS_MAX: usize = 1_024;

/// Contacts in a roster, which include an address for each relay.
pub const ROSTER_CONTACTS_MAX: usize = 32;

/// Bytes of a contact. A relayed address names two peers.
pub const CONTACT_BYTES_MAX: usize = 400;

/// Who may search and fetch what a cluster publishes. Variants are only appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Audience {
    #[default]
    Everyone,
    Friends,
}

impl fmt::Display for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Everyone => "everyone",
            Self::Friends => "friends",
        })
    }
}

impl FromStr for Audience {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        match text {
            "everyone" => Ok(Self::Everyone),
            "friends" => Ok(Self::Friends),
            _ => Err(NameError::new(text, "an audience (everyone or friends)")),
        }
    }
}

/// What a cluster tells its friends about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// A roster never replaces one with a higher order.
    pub order: u64,
    /// The cluster's members.
    pub peers: Vec<PeerId>,
    /// Multiaddresses of some members, each ending in the member's peer id.
    pub contacts: Vec<String>,
    pub audience: Audience,
}

impl Roster {
    #[must_use]
    pub const fn new(
        order: u64,
        peers: Vec<PeerId>,
        contacts: Vec<String>,
        audience: Audience,
    ) -> Self {
        Self { order, peers, contacts, audience }
    }

    /// Returns whether the roster names a peer and is within the limits.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        (1..=ROSTER_PEERS_MAX).contains(&self.peers.len())
            && self.contacts.len() <= ROSTER_CONTACTS_MAX
            && self.contacts.iter().all(|contact| {
                contact.len() <= CONTACT_BYTES_MAX
                    && contact.bytes().all(|byte| byte.is_ascii_graphic())
            })
    }
}

/// A cluster that this one is linked with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Friend {
    /// The id that derives from `key`.
    pub cluster: ClusterId,
    pub key: PublicKey,
    pub name: FriendName,
    pub added: WallTime,
    /// The latest roster that was accepted.
    pub roster: Roster,
}

impl Friend {
    /// Compares names, ignoring ASCII case.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name.as_str().eq_ignore_ascii_case(name)
    }
}

/// An invitation for one cluster. It is kept after its use, so that the cluster can retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The log index that created it.
    pub id: u64,
    /// SHA-256 of the secret.
    pub secret_hash: [u8; 32],
    pub expires: WallTime,
    /// The name that the friend will get, if it is still free.
    pub name: Option<FriendName>,
    pub used_by: Option<ClusterId>,
}

impl Invitation {
    pub(super) fn admits(&self, cluster: ClusterId, now: WallTime) -> bool {
        now < self.expires && self.used_by.is_none_or(|user| user == cluster)
    }
}

/// A command that changes the friends. All are for administrators and peers. Variants are only
/// appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FriendOp {
    /// Creates an invitation, and removes the expired ones. Gives [`super::Outcome::Invited`].
    Invite { secret_hash: [u8; 32], expires: WallTime, name: Option<FriendName> },
    /// Adds the cluster that presents an invitation. Repeating it changes nothing.
    Redeem { secret_hash: [u8; 32], key: PublicKey, roster: Roster },
    /// Adds the cluster whose invitation this one redeemed, or replaces its name and roster.
    Add { key: PublicKey, name: FriendName, roster: Roster },
    /// Stores a roster, unless it is older. Its sender must be in the current one, because a
    /// removed member still has the cluster's key.
    SetRoster { cluster: ClusterId, sender: PeerId, roster: Roster },
    /// Changes the local name.
    Rename { cluster: ClusterId, name: FriendName },
    /// Removes a friend, and the invitations with which it could return.
    Remove { cluster: ClusterId },
    /// Removes an unused invitation.
    Revoke { id: u64 },
    /// Sets or clears the host name or IP address at which friends find this cluster. Needs
    /// feature level 6.
    SetAddress { host: Option<String> },
}

impl FriendOp {
    /// Returns the action and its description for the audit log entry `index`.
    pub(super) fn describe(&self, index: u64) -> (&'static str, String) {
        match self {
            Self::Invite { .. } => ("friend.invite", format!("create friend invitation {index}")),
            Self::Revoke { id } => ("friend.revoke", format!("revoke friend invitation {id}")),
            Self::Add { key, name, .. } => {
                ("friend.add", format!("add cluster {} as friend {name}", key.cluster()))
            }
            Self::Rename { cluster, name } => {
                ("friend.rename", format!("rename friend {cluster} to {name}"))
            }
            Self::Remove { cluster } => ("friend.remove", format!("remove friend {cluster}")),
            Self::SetAddress { host } => {
                let host = host.as_deref().unwrap_or("none");
                ("friend.address", format!("set the address for friends to {host}"))
            }
            Self::Redeem { .. } | Self::SetRoster { .. } => ("other", "unknown action".to_owned()),
        }
    }
}

/// Why a [`FriendOp`] was rejected. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum FriendRefusal {
    #[error("{0} is not a friend of this cluster; list friends with `shoal friend ls`")]
    NoFriend(String),
    #[error("another friend is already named {0}; choose another name")]
    NameTaken(FriendName),
    #[error("a cluster cannot be its own friend; use the invitation on the other cluster")]
    OwnCluster,
    #[error(
        "the invitation was already used, has expired or was revoked; ask your friend for a new one from `shoal friend invite`"
    )]
    InvalidInvitation,
    #[error("too many friends; remove one first (the limit is {FRIENDS_MAX})")]
    TooManyFriends,
    #[error("too many invitations; revoke some first (the limit is {INVITATIONS_MAX})")]
    TooManyInvitations,
    #[error("peer {0} is not a known member of that friend; link the clusters again")]
    UnknownSender(PeerId),
    #[error(
        "invitation {0} does not exist or was already used; list them with `shoal friend invites`"
    )]
    NoInvitation(u64),
    #[error(
        "a friend is already named {0}; choose another name, or give none to link that friend again"
    )]
    AlreadyInvited(FriendName),
    #[error(
        "nobody has chosen yet who may read what this cluster publishes; as an administrator, repeat \
         the command with --audience friends or --audience everyone, or set that with `shoal cluster config`"
    )]
    NoAudience,
}

impl FriendRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::NoFriend(_) | Self::NoInvitation(_) => Kind::NotFound,
            Self::NameTaken(_) | Self::AlreadyInvited(_) | Self::NoAudience => Kind::Conflict,
            Self::OwnCluster => Kind::Invalid,
            Self::InvalidInvitation | Self::UnknownSender(_) => Kind::Denied,
            Self::TooManyFriends | Self::TooManyInvitations => Kind::Full,
        }
    }
}
