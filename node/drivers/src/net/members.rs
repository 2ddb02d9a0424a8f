//! The current member set, shared by the behaviours that treat members differently.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError, RwLock};

use libp2p::PeerId;

/// The peer ids of the cluster's members. Clones share one set, which only the swarm task changes.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberSet(Arc<RwLock<BTreeSet<PeerId>>>);

impl MemberSet {
    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).contains(peer)
    }

    pub(super) fn replace(&self, members: BTreeSet<PeerId>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = members;
    }
}
