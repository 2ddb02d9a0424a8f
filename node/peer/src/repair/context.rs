//! The services that repair depends on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use node_runtime::env::Env;
use node_runtime::rpc::Rpc;
use node_services::meta::Meta;
use node_services::peers::{Peers, Placements};
use node_services::store::Store;
use node_services::work::Work;
use parking_lot::Mutex;
use protocol_base::fault_injection::Bugs;
use protocol_base::{Instant, PeerId};
use protocol_blocks::repair::ClientLatency;

use super::{
    Census, ConversionSpace, GcMetrics, PullState, RecoveryGate, ScanMetrics, Verification,
};
use crate::cluster::ClusterContext;
use crate::objects::ObjectContext;

/// How long repair skips a peer that reported a full disk. Each check costs a block transfer.
const FULL_FOR: Duration = Duration::from_secs(120);

/// Service handles for repair. Clones share the same services.
#[derive(Clone, Debug)]
pub(crate) struct RepairContext<E: Env> {
    pub(crate) env: E,
    pub(crate) store: Store<E>,
    pub(crate) peers: Peers,
    pub(crate) placements: Placements,
    pub(crate) rpc: Rpc<E>,
    pub(crate) meta: Meta<E>,
    pub(crate) work: Work,
    pub(crate) objects: Arc<ObjectContext<E>>,
    pub(crate) gc_metrics: GcMetrics,
    pub(crate) scan_metrics: ScanMetrics,
    pub(crate) bugs: Bugs,
    pub(crate) recovery: Arc<RecoveryGate>,
    pub(crate) conversion_space: ConversionSpace,
    pub(crate) verification: Verification,
    pub(crate) census: Census,
    pub(crate) pulls: PullState,
    /// Whether the metadata marks this peer as holding the only copy of a degraded write.
    pub(crate) holds_single_copies: Arc<AtomicBool>,
    /// Peers that reported a full disk, and when each report expires.
    pub(crate) full: Arc<Mutex<BTreeMap<PeerId, Instant>>>,
}

impl<E: Env> RepairContext<E> {
    pub(super) fn cluster(&self) -> ClusterContext<E> {
        ClusterContext {
            env: self.env.clone(),
            meta: self.meta.clone(),
            peers: self.peers.clone(),
            holds_single_copies: Arc::clone(&self.holds_single_copies),
        }
    }

    /// Records that a peer rejected a block for lack of space.
    pub(super) fn note_full(&self, peer: PeerId) {
        let until = self.env.now().after(FULL_FOR);
        self.full.lock().insert(peer, until);
    }

    /// Returns whether a peer recently reported a full disk.
    pub(super) fn is_full(&self, peer: PeerId) -> bool {
        let full = self.full.lock();
        full.get(&peer).is_some_and(|until| self.env.now() < *until)
    }

    /// Returns the client load and latency on this peer.
    pub(crate) fn foreground(&self) -> ClientLatency {
        let objects = &self.objects.metrics;
        let rpc = self.rpc.metrics();
        ClientLatency {
            fetched: objects.block_responses.tally(),
            read: rpc.reads_served.tally(),
            written: rpc.writes_served.tally(),
        }
    }
}
