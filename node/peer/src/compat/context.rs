//! `flows::Context`, adapted to [`ObjectContext`].

use node_runtime::cache::BlockCache;
use node_runtime::env::{Env, Opaque};
use node_runtime::rpc::Rpc;
use node_services::meta::Meta;
use node_services::peers::Peers;
use node_services::sessions::Sessions;
use node_services::store::Store;
use node_services::work::Work;
use protocol_blocks::transfer::ForwardPolicy;

use super::flows::{FlowMetrics, Planted};
use crate::node::{Node, Subsystems};
use crate::objects::{LockWaits, ObjectContext, TransferState};

/// The services of one peer. See [`ObjectContext`] for the fields.
#[derive(Clone, Debug)]
pub struct Context<E: Env> {
    pub env: E,
    pub store: Store<E>,
    pub peers: Peers,
    pub rpc: Rpc<E>,
    pub cache: BlockCache,
    pub meta: Meta<E>,
    pub sessions: Sessions,
    pub locks: LockWaits,
    pub work: Work,
    pub spread: ForwardPolicy,
    pub metrics: FlowMetrics,
    pub planted: Planted,
    state: Opaque<TransferState>,
}

impl<E: Env> Context<E> {
    /// Creates a context with no block cache.
    #[must_use]
    pub fn new(
        env: E,
        store: Store<E>,
        peers: Peers,
        rpc: Rpc<E>,
        meta: Meta<E>,
        sessions: Sessions,
        work: Work,
    ) -> Self {
        Self {
            env,
            store,
            peers,
            rpc,
            cache: BlockCache::new(0),
            meta,
            sessions,
            locks: LockWaits::default(),
            work,
            spread: ForwardPolicy::default(),
            metrics: FlowMetrics::default(),
            planted: Planted::default(),
            state: Opaque::new(TransferState::default()),
        }
    }

    /// Sets the block cache.
    #[must_use]
    pub fn with_cache(self, cache: BlockCache) -> Self {
        Self { cache, ..self }
    }

    /// Sets the injected bugs.
    #[must_use]
    pub fn with_planted(self, planted: Planted) -> Self {
        Self { planted, ..self }
    }

    /// Sets the rule for relaying replicas.
    #[must_use]
    pub fn with_spread(self, spread: ForwardPolicy) -> Self {
        Self { spread, ..self }
    }

    /// Returns a view that shares the services, limits and counters of a running peer.
    pub(crate) fn sharing(subsystems: &Subsystems<E>, planted: Planted) -> Self {
        let Subsystems { objects, repair, search, federation, .. } = subsystems;
        Self {
            env: objects.env.clone(),
            store: objects.store.clone(),
            peers: objects.peers.clone(),
            rpc: objects.rpc.clone(),
            cache: objects.cache.clone(),
            meta: objects.meta.clone(),
            sessions: objects.sessions.clone(),
            locks: objects.locks.clone(),
            work: objects.work.clone(),
            spread: objects.spread,
            metrics: FlowMetrics::sharing(
                &objects.metrics,
                &repair.gc_metrics,
                &search.metrics,
                &federation.metrics,
            ),
            planted,
            state: objects.state.clone(),
        }
    }

    /// Converts on every call, because the caller may have replaced a public field.
    pub(super) fn objects(&self) -> ObjectContext<E> {
        ObjectContext {
            env: self.env.clone(),
            store: self.store.clone(),
            peers: self.peers.clone(),
            rpc: self.rpc.clone(),
            cache: self.cache.clone(),
            meta: self.meta.clone(),
            sessions: self.sessions.clone(),
            locks: self.locks.clone(),
            work: self.work.clone(),
            spread: self.spread,
            metrics: self.metrics.objects(),
            bugs: self.planted.bugs(),
            state: self.state.clone(),
        }
    }
}

impl<E: Env> Node<E> {
    /// Returns the argument for the functions in [`crate::compat::flows`]. Prefer [`Self::objects`].
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "the downcast cannot fail")]
    pub fn context(&self) -> &Context<E> {
        let build = || Box::new(Context::sharing(&self.subsystems, self.planted)) as _;
        self.context.get_or_init(build).downcast_ref().expect("only this method sets the view")
    }
}
