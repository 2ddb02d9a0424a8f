//! The services that federation depends on.

use std::sync::Arc;

use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use node_services::peers::Peers;
use protocol_base::PeerId;
use protocol_base::fault_injection::Bugs;
use protocol_metadata::metadata::friends::{Audience, query};

use super::FederationMetrics;
use crate::objects::ObjectContext;

/// Service handles for federation. Clones share the same services.
#[derive(Clone, Debug)]
pub(crate) struct FederationContext<E: Env> {
    pub(crate) env: E,
    pub(crate) meta: Meta<E>,
    pub(crate) peers: Peers,
    pub(crate) objects: Arc<ObjectContext<E>>,
    pub(crate) metrics: FederationMetrics,
    pub(crate) bugs: Bugs,
}

impl<E: Env> FederationContext<E> {
    /// Returns the peer that acts for the cluster: the leader or, because a witness has no catalogs,
    /// the first online storage peer.
    pub(crate) fn coordinator(&self) -> Option<PeerId> {
        let leader = self.meta.status().leader?.1?;
        self.storage_members().into_iter().min_by_key(|peer| *peer != leader)
    }

    /// Returns the online members that store data.
    pub(super) fn storage_members(&self) -> Vec<PeerId> {
        let view = self.peers.view();
        let storage = view.peers().values().filter(|it| it.capacity_bytes > 0).map(|it| it.id);
        storage.filter(|peer| view.is_online(*peer)).collect()
    }

    pub(crate) fn is_coordinator(&self) -> bool {
        self.coordinator() == Some(self.peers.view().own())
    }

    /// Returns whether this cluster is known to publish to everyone.
    pub(super) async fn is_open(&self) -> bool {
        self.meta.read(Freshness::Local, query::audience).await == Ok(Audience::Everyone)
    }
}
