//! The current members and friends, shared by the behaviours that treat them differently.

use std::collections::BTreeSet;
use std::sync::Arc;

use libp2p::PeerId;
use parking_lot::RwLock;

/// How another peer is related to this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Member,
    Friend,
    Stranger,
}

/// The peer ids of the cluster's members, and those of its friends. Clones share the sets, which
/// only the swarm task changes.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberSet {
    members: Arc<RwLock<BTreeSet<PeerId>>>,
    friends: Arc<RwLock<BTreeSet<PeerId>>>,
    /// The peers of the `relay-for` setting.
    relay_clients: Arc<BTreeSet<PeerId>>,
}

impl MemberSet {
    pub(super) fn with_relay_clients(clients: BTreeSet<PeerId>) -> Self {
        Self { relay_clients: Arc::new(clients), ..Self::default() }
    }

    pub(super) fn relay_client_count(&self) -> usize {
        self.relay_clients.len()
    }

    pub(super) fn is_relay_client(&self, peer: &PeerId) -> bool {
        self.relay_clients.contains(peer)
    }

    /// Returns a peer's role on this peer's relay, where alone an admitted stranger equals a friend.
    pub(super) fn relaying_role(&self, peer: &PeerId) -> Role {
        match self.role(peer) {
            Role::Stranger if self.is_relay_client(peer) => Role::Friend,
            role @ (Role::Member | Role::Friend | Role::Stranger) => role,
        }
    }

    /// Returns whether `peer` is a member.
    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.members.read().contains(peer)
    }

    pub(super) fn count(&self) -> usize {
        self.members.read().len()
    }

    pub(super) fn role(&self, peer: &PeerId) -> Role {
        if self.contains(peer) {
            Role::Member
        } else if self.friends.read().contains(peer) {
            Role::Friend
        } else {
            Role::Stranger
        }
    }

    pub(super) fn is_stranger(&self, peer: &PeerId) -> bool {
        self.role(peer) == Role::Stranger
    }

    pub(super) fn replace(&self, members: BTreeSet<PeerId>) {
        *self.members.write() = members;
    }

    /// Replaces the friends' peers, and returns the previous ones.
    pub(super) fn replace_friends(&self, friends: BTreeSet<PeerId>) -> BTreeSet<PeerId> {
        let mut current = self.friends.write();
        std::mem::replace(&mut current, friends)
    }
}
