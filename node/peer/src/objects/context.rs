//! The services that the data path depends on, and the limits shared by all transfers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node_runtime::cache::BlockCache;
use node_runtime::env::{Env, MemoryBudget, Opaque};
use node_runtime::rpc::Rpc;
use node_services::meta::{Freshness, Meta};
use node_services::peers::Peers;
use node_services::sessions::Sessions;
use node_services::store::Store;
use node_services::work::Work;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::fault_injection::Bugs;
use protocol_base::limits::{
    HANDOFFS_MAX, REQUESTS_IN_FLIGHT_MAX, TRANSFER_BYTES_MAX, TRANSFERS_LATE_MAX, TRANSFERS_MAX,
};
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, OwnerId, PeerId};
use protocol_blocks::transfer::{ForwardPolicy, LatencyTracker, Uplink, window_bytes};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{query, session_of};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::coded::{CodingMetrics, DirectState};
use super::degraded::DegradedCount;
use super::edit::EditQueues;
use super::forward_buffer::ForwardBuffer;
use super::loss::LostContent;
use super::multipart::RenewalCache;
use super::propose::COMMIT_TIMEOUT;
use super::reclaimable::HistoryCache;
use super::redundancy::RedundancyState;
use super::thumbnails::Thumbnails;
use super::upload::{InFlight, ReplicaLag};
use super::{LockWaits, ObjectMetrics};

/// Poll interval while waiting for the current topology.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(10);

/// Small requests that may overtake queued blocks at once. They share a peer's control slots with Raft.
const OVERTAKING_MAX: usize = REQUESTS_IN_FLIGHT_MAX / 4;

/// Service handles for the data path. Clones share the same services.
#[derive(Clone, Debug)]
pub struct ObjectContext<E: Env> {
    /// Clock, network, disk and task spawning.
    pub env: E,
    /// The local block store.
    pub store: Store<E>,
    /// The peer table.
    pub peers: Peers,
    /// Requests to other members.
    pub rpc: Rpc<E>,
    /// Recently read blocks.
    pub cache: BlockCache,
    /// The replicated metadata.
    pub meta: Meta<E>,
    /// Allocates the owner IDs under which uploads store blocks.
    pub sessions: Sessions,
    /// Clients waiting for locks.
    pub locks: LockWaits,
    /// The job queue.
    pub work: Work,
    /// When uploads relay replicas between peers.
    pub spread: ForwardPolicy,
    /// Counters.
    pub metrics: ObjectMetrics,
    pub(crate) bugs: Bugs,
    pub(crate) state: Opaque<TransferState>,
}

impl<E: Env> ObjectContext<E> {
    /// Returns the context for a client's request. See [`Meta::for_client`].
    #[must_use]
    pub fn for_client(&self, client: &Arc<RequestContext>) -> Self {
        Self { meta: self.meta.for_client(client), ..self.clone() }
    }
}

/// Limits and bookkeeping shared by all transfers on this peer.
#[derive(Debug)]
pub(crate) struct TransferState {
    pub(super) renewed: RenewalCache,
    pub(super) edit_queues: EditQueues,
    pub(crate) lost: LostContent,
    pub(crate) coding: CodingMetrics,
    pub(super) direct: DirectState,
    /// Latency estimates for other peers, shared by all downloads.
    pace: Mutex<LatencyTracker>,
    /// Link measurements, shared by all uploads.
    uplink: Mutex<Uplink>,
    /// The newest upload session that this peer has caught up with, or 0.
    settled: AtomicU64,
    /// The transfers' share of the memory budget.
    pub(super) memory_bytes: u32,
    pub(super) memory: Arc<Semaphore>,
    pub(super) forward_buffer: ForwardBuffer,
    pub(super) transfers: Arc<Semaphore>,
    /// Slots for acknowledged uploads that wait for late replicas.
    pub(super) late: Arc<Semaphore>,
    /// Slots for repair jobs that wait for an earlier job of the same block.
    pub(super) handoffs: Arc<Semaphore>,
    overtaking: Semaphore,
    pub(super) in_flight: InFlight,
    pub(super) lag: ReplicaLag,
    pub(super) degraded: DegradedCount,
    pub(super) redundancy: RedundancyState,
    pub(super) thumbnails: Thumbnails,
    pub(super) history: tokio::sync::Mutex<HistoryCache>,
    /// Held while a folder is frozen, because its listing is in memory.
    pub(super) freezing: tokio::sync::Mutex<()>,
}

impl Default for TransferState {
    fn default() -> Self {
        Self::new(&MemoryBudget::default())
    }
}

impl TransferState {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        let memory_bytes = budget.transfer_bytes;
        Self {
            renewed: RenewalCache::default(),
            edit_queues: EditQueues::default(),
            history: Default::default(),
            freezing: Default::default(),
            lost: LostContent::default(),
            coding: CodingMetrics::default(),
            direct: DirectState::default(),
            pace: Mutex::default(),
            uplink: Mutex::default(),
            settled: AtomicU64::default(),
            memory_bytes,
            memory: Arc::new(Semaphore::new(memory_bytes as usize)),
            forward_buffer: ForwardBuffer::default(),
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX as usize)),
            late: Arc::new(Semaphore::new(TRANSFERS_LATE_MAX as usize)),
            handoffs: Arc::new(Semaphore::new(HANDOFFS_MAX)),
            overtaking: Semaphore::new(OVERTAKING_MAX),
            in_flight: InFlight::default(),
            lag: ReplicaLag::default(),
            degraded: DegradedCount::default(),
            redundancy: RedundancyState::default(),
            thumbnails: Thumbnails::new(budget),
        }
    }

    /// Returns whether less than a quarter of the upload memory or the transfer slots is free.
    pub(super) fn is_nearly_full(&self) -> bool {
        let upload_bytes = self.memory_bytes as usize - self.forward_buffer.borrowed_bytes();
        self.memory.available_permits() < upload_bytes / 4
            || self.transfers.available_permits() < TRANSFERS_MAX as usize / 4
    }
}

impl<E: Env> ObjectContext<E> {
    /// Waits until placement uses a topology no older than this peer's startup and the session of
    /// `upload`. A new peer replays every past topology, including the first, in which a single
    /// replica was a quorum. Only the first call per session does any work.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] on timeout.
    pub(super) async fn catch_up(&self, upload: OwnerId) -> Result<(), Fault> {
        let session = session_of(upload);
        let settled = self.state.settled.load(Ordering::Relaxed);
        if settled > 0 && settled >= session {
            return Ok(());
        }
        let freshness = if settled > 0 { Freshness::Since(session) } else { Freshness::Latest };
        self.follow_topology(freshness).await?;
        self.state.settled.fetch_max(session, Ordering::Relaxed);
        Ok(())
    }

    /// Waits until placement uses the committed topology, read with the given freshness. Returns
    /// whether the topology changed.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] on timeout.
    pub(super) async fn follow_topology(&self, freshness: Freshness) -> Result<bool, Fault> {
        let before = self.peers.view().placement().topology().epoch();
        let end = self.env.now().after(self.meta.timeouts().scale(COMMIT_TIMEOUT));
        let mut freshness = freshness;
        loop {
            let committed = self.meta.read(freshness, |state| query::topologies(state)).await?;
            let placed = self.peers.view().placement().topology().epoch();
            if committed.first().is_some_and(|topology| topology.epoch() == placed) {
                return Ok(placed != before);
            }
            if self.env.now() >= end {
                let detail = "this peer has not caught up with its cluster yet; retry shortly or use another peer";
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            // After the first read, the local state is fresh enough.
            freshness = Freshness::Local;
            self.env.sleep_until(self.env.now().after(CATCH_UP_PAUSE)).await;
        }
    }

    /// Returns whether uploads have stopped waiting for some peer's replicas.
    #[must_use]
    pub fn has_slow_replica(&self) -> bool {
        self.state.lag.has_slow_peer() || self.uplink().has_slow_peer(self.env.now())
    }

    /// Returns the class for a small request of an upload, and a slot to hold until its response. On a
    /// full link, each step of a commit would otherwise wait behind the leaves of other uploads.
    pub(super) fn overtake(&self, class: Class) -> (Class, Option<SemaphorePermit<'_>>) {
        if class == Class::Bulk
            && self.uplink().is_busy()
            && let Ok(slot) = self.state.overtaking.try_acquire()
        {
            return (Class::Control, Some(slot));
        }
        (class, None)
    }

    /// Returns whether `peer` stores blocks much more slowly than the others, and cannot keep up.
    pub(super) fn is_slow_peer(&self, peer: PeerId) -> bool {
        self.uplink().is_slow(self.env.now(), peer)
    }

    /// Returns the link measurements.
    pub(super) fn uplink(&self) -> MutexGuard<'_, Uplink> {
        self.state.uplink.lock()
    }

    /// Returns the latency estimates.
    pub(super) fn pace(&self) -> MutexGuard<'_, LatencyTracker> {
        // A panic can leave the estimates slightly off, but they decay.
        self.state.pace.lock()
    }

    /// Returns the number of active client transfers.
    pub(super) fn active_transfers(&self) -> u32 {
        let free = u32::try_from(self.state.transfers.available_permits()).unwrap_or(TRANSFERS_MAX);
        TRANSFERS_MAX.saturating_sub(free)
    }

    /// Returns the read-ahead of a download whose client has taken `taken` bytes.
    pub(super) fn download_window(&self, taken: u64) -> u32 {
        let members = self.peers.view().peers().len();
        window_bytes(members, self.state.memory_bytes, self.active_transfers(), taken)
    }

    /// Returns the capacity of the cache of other clusters' blocks.
    pub(crate) fn public_cache_bytes(&self) -> usize {
        self.state.memory_bytes.min(TRANSFER_BYTES_MAX) as usize / 2
    }

    /// Acquires a transfer slot, or fails with `busy`.
    pub(crate) fn admit(&self) -> Result<tokio::sync::OwnedSemaphorePermit, Fault> {
        Arc::clone(&self.state.transfers).try_acquire_owned().map_err(|_| {
            Fault::busy(
                format!(
                    "this peer is at its limit of {TRANSFERS_MAX} concurrent transfers; retry later"
                ),
                Duration::from_secs(1),
            )
        })
    }
}
