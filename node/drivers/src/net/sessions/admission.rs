//! Decides which peers may use the cluster's stream protocols.

use std::collections::BTreeSet;

use libp2p::PeerId;
use node_runtime::env::Membership;

use super::offer::Protocols;
use crate::net::identity::{peer_from_libp2p, peer_to_libp2p};

#[derive(Clone, Debug, Default)]
pub(in crate::net) enum Admission {
    /// This peer is not in a cluster.
    #[default]
    Closed,
    /// The members of a cluster.
    Members(Protocols, Membership),
}

impl Admission {
    pub(in crate::net) fn of(membership: Option<Membership>) -> Self {
        match membership {
            Some(membership) => Self::Members(Protocols::of(membership.cluster), membership),
            None => Self::Closed,
        }
    }

    pub(in crate::net) fn members(&self) -> BTreeSet<PeerId> {
        match self {
            Self::Members(_, membership) => {
                membership.members.iter().copied().filter_map(peer_to_libp2p).collect()
            }
            Self::Closed => BTreeSet::new(),
        }
    }

    /// Returns the protocols to offer `peer`, or `None` if it is not a member.
    pub(super) fn protocols_with(&self, peer: &PeerId) -> Option<&Protocols> {
        match self {
            Self::Members(protocols, membership) => {
                let peer = peer_from_libp2p(peer)?;
                membership.members.contains(&peer).then_some(protocols)
            }
            Self::Closed => None,
        }
    }

    pub(super) fn admits(&self, peer: &PeerId) -> bool {
        self.protocols_with(peer).is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use libp2p::PeerId;
    use protocol_base::ClusterId;

    use super::{Admission, Membership};
    use crate::net::identity::{generate, keypair, peer_id_of};

    #[test]
    fn admits_only_members() {
        let member = generate();
        let non_member = generate();
        let id = |key: &crate::net::identity::SecretKey| keypair(key).public().to_peer_id();
        let cluster = ClusterId::from_bytes([1; 16]);
        let members = BTreeSet::from([peer_id_of(&member)]);
        let listed = Admission::of(Some(Membership { cluster, members }));
        assert!(listed.admits(&id(&member)));
        assert!(!listed.admits(&id(&non_member)));
        // A random id has no Ed25519 key, so it cannot be a member.
        assert!(!listed.admits(&PeerId::random()));
        for closed in [Admission::default(), Admission::of(None)] {
            assert!(!closed.admits(&id(&member)));
        }
    }
}
