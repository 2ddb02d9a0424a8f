//! Gives each subsystem the services it needs.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use node_runtime::env::Env;

use super::NodeSettings;
use crate::cluster::ClusterContext;
use crate::federation::{FederationContext, FederationMetrics};
use crate::objects::ObjectContext;
use crate::repair::{GcMetrics, RepairContext, ScanMetrics, Verification};
use crate::search::{IndexerMetrics, SearchContext, SearchMetrics};
use crate::texts::Texts;

/// The context of every subsystem on this peer.
#[derive(Debug)]
pub(crate) struct Subsystems<E: Env> {
    pub(crate) objects: Arc<ObjectContext<E>>,
    pub(crate) repair: RepairContext<E>,
    pub(crate) cluster: ClusterContext<E>,
    pub(crate) search: SearchContext<E>,
    pub(crate) federation: FederationContext<E>,
}

impl<E: Env> Subsystems<E> {
    /// Builds the other contexts over the same services as the data path.
    pub(super) fn new(objects: ObjectContext<E>, settings: &NodeSettings) -> Self {
        let objects = Arc::new(objects);
        let ObjectContext { env, store, peers, rpc, meta, work, bugs, .. } = &*objects;
        // Assume a mark until the metadata has been read.
        let holds_single_copies = Arc::new(AtomicBool::new(true));
        let repair = RepairContext {
            env: env.clone(),
            store: store.clone(),
            peers: peers.clone(),
            placements: settings.placements.clone(),
            rpc: rpc.clone(),
            meta: meta.clone(),
            work: work.clone(),
            objects: Arc::clone(&objects),
            gc_metrics: GcMetrics::default(),
            scan_metrics: ScanMetrics::default(),
            bugs: *bugs,
            recovery: Arc::default(),
            conversion_space: Default::default(),
            census: Default::default(),
            pulls: Default::default(),
            verification: Verification::default(),
            holds_single_copies: Arc::clone(&holds_single_copies),
            full: Arc::default(),
        };
        let extractor = env.extractor().filter(|_| !settings.witness);
        let texts = Texts::new(repair.clone(), settings.store.clone(), extractor);
        Self {
            repair,
            cluster: ClusterContext {
                env: env.clone(),
                meta: meta.clone(),
                peers: peers.clone(),
                holds_single_copies,
            },
            search: SearchContext {
                env: env.clone(),
                meta: meta.clone(),
                metrics: SearchMetrics::default(),
                indexer_metrics: IndexerMetrics::default(),
                content_metrics: Default::default(),
                texts,
            },
            federation: FederationContext {
                env: env.clone(),
                meta: meta.clone(),
                peers: peers.clone(),
                objects: Arc::clone(&objects),
                metrics: FederationMetrics::default(),
                bugs: *bugs,
            },
            objects,
        }
    }
}
