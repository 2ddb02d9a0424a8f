//! Computes the local inventory summary and the desired placement of one class on demand.
//!
//! One task owns both, so at most one scan of the store runs at a time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::{InventoryPage, InventoryQuery, Store, SummaryCache};
use protocol_base::erasure::StorageClass;
use protocol_base::limits::INVENTORY_ROWS_MAX;
use protocol_base::placement::{Partition, Placement};
use protocol_base::{Fault, Instant, Kind, PeerId};
use protocol_blocks::repair::{
    Page, ReplicaAssignment, RowKey, SCAN_TIME_MAX, Scope, Summary, View,
};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::HealMetrics;
use super::handle::stopping;
use crate::repair::RepairContext;

/// Maximum age of a summary used in responses. One comparison's requests arrive within this time.
const AGE_MAX: Duration = Duration::from_secs(5);

/// A summary also stays valid for this multiple of its refresh time, which caps reading at 10%.
const AGE_SCANS: u32 = 10;

/// Cached desired placements, each at most the size of a placement table. Few are needed, because
/// peers mostly agree on which are offline.
const ASSIGNMENTS_MAX: usize = 3;

/// Queued snapshot requests.
const WAITING_MAX: usize = 64;

/// The local inventory and the desired placement at one point in time.
#[derive(Clone, Debug)]
pub(super) struct InventorySnapshot {
    pub(super) own: PeerId,
    pub(super) class: StorageClass,
    pub(super) assignment: Arc<ReplicaAssignment>,
    pub(super) summary: Arc<Summary>,
    /// Duration of the last full scan, which estimates how long another peer may need for its own.
    pub(super) full_scan: Duration,
    /// How long the last refresh of the summary took, without its rests.
    pub(super) work: Duration,
}

impl InventorySnapshot {
    /// Borrows the snapshot for `protocol_blocks::repair`.
    pub(super) fn view(&self) -> View<'_> {
        View { own: self.own, desired: &self.assignment, summary: &self.summary }
    }
}

/// How recent a summary must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SummaryAge {
    /// Includes every change acknowledged before the request.
    Fresh,
    /// May be a few seconds old.
    Recent,
}

#[derive(Debug)]
struct SnapshotRequest {
    scope: Scope,
    age: SummaryAge,
    reply: oneshot::Sender<Result<InventorySnapshot, Fault>>,
}

/// A shared handle to the inventory task.
#[derive(Clone, Debug)]
pub(super) struct Inventory {
    class: StorageClass,
    wanted: mpsc::Sender<SnapshotRequest>,
    /// Number of evictions so far.
    evictions: Arc<AtomicU64>,
}

impl Inventory {
    /// Starts the task.
    pub(super) fn start<E: Env>(
        context: &RepairContext<E>,
        class: StorageClass,
        metrics: HealMetrics,
    ) -> Self {
        let (wanted, inbox) = mpsc::channel(WAITING_MAX);
        let evictions = Arc::<AtomicU64>::default();
        let rows_read = context.scan_metrics.summary_rows.clone();
        let task = InventoryTask {
            class,
            cache: SummaryCache::of_class(context.store.clone(), class, context.bugs, rows_read),
            full_scan: Duration::ZERO,
            context: context.clone(),
            metrics,
            latest: None,
            evictions: Arc::clone(&evictions),
            work: Duration::ZERO,
            assignment: VecDeque::new(),
        };
        context.env.spawn("heal.inventory", task.run(inbox));
        Self { class, wanted, evictions }
    }

    pub(super) const fn class(&self) -> StorageClass {
        self.class
    }

    /// Invalidates the cached summary after an eviction, so that deleted replicas are not reported.
    pub(super) fn invalidate(&self) {
        self.evictions.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns the local inventory and the desired placement for `scope`.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if this peer is at a different epoch, or the store's error.
    pub(super) async fn snapshot(
        &self,
        scope: Scope,
        age: SummaryAge,
    ) -> Result<InventorySnapshot, Fault> {
        let (reply, snapshot) = oneshot::channel();
        self.wanted.send(SnapshotRequest { scope, age, reply }).await.map_err(|_| stopping())?;
        snapshot.await.map_err(|_| stopping())?
    }
}

struct InventoryTask<E: Env> {
    context: RepairContext<E>,
    class: StorageClass,
    metrics: HealMetrics,
    cache: SummaryCache<E>,
    full_scan: Duration,
    /// The latest summary, with the time and eviction count at the start of its refresh.
    latest: Option<(Instant, u64, Arc<Summary>)>,
    evictions: Arc<AtomicU64>,
    work: Duration,
    /// The cached replica assignments, oldest first.
    assignment: VecDeque<Arc<ReplicaAssignment>>,
}

impl<E: Env> InventoryTask<E> {
    async fn run(mut self, mut inbox: mpsc::Receiver<SnapshotRequest>) {
        while let Some(SnapshotRequest { scope, age, reply }) = inbox.recv().await {
            let snapshot = self.snapshot(scope, age).await;
            // The requester may have timed out.
            drop(reply.send(snapshot));
        }
    }

    async fn snapshot(
        &mut self,
        scope: Scope,
        age: SummaryAge,
    ) -> Result<InventorySnapshot, Fault> {
        let assignment = self.assignment(scope).await?;
        self.context.pulls.set_assignment(self.class, &assignment);
        let summary = self.summary(age).await?;
        let own = self.context.peers.view().own();
        Ok(InventorySnapshot {
            own,
            class: self.class,
            assignment,
            summary,
            full_scan: self.full_scan,
            work: self.work,
        })
    }

    async fn assignment(&mut self, scope: Scope) -> Result<Arc<ReplicaAssignment>, Fault> {
        if let Some(found) = self.assignment.iter().find(|assignment| *assignment.scope() == scope)
        {
            return Ok(Arc::clone(found));
        }
        let placement = Arc::clone(self.context.peers.view().placement());
        let epoch = placement.topology().epoch();
        if epoch != scope.epoch {
            let detail = format!("this peer is at epoch {} instead of {}", epoch.0, scope.epoch.0);
            return Err(Fault::new(Kind::Conflict, detail));
        }
        let placement = placement_of(&self.context, placement, self.class).await;
        let made = self
            .context
            .env
            .compute(move || Arc::new(ReplicaAssignment::new(placement, scope)))
            .await;
        // Earlier epochs are no longer requested.
        self.assignment.retain(|assignment| assignment.epoch() == epoch);
        if self.assignment.len() >= ASSIGNMENTS_MAX {
            self.assignment.pop_front();
        }
        self.assignment.push_back(Arc::clone(&made));
        Ok(made)
    }

    async fn summary(&mut self, age: SummaryAge) -> Result<Arc<Summary>, Fault> {
        let started = self.context.env.now();
        let evictions = self.evictions.load(Ordering::Acquire);
        if let Some((at, after, summary)) = &self.latest
            && age == SummaryAge::Recent
            && *after == evictions
            && started.since(*at) <= AGE_MAX.max(self.work.min(SCAN_TIME_MAX) * AGE_SCANS)
        {
            return Ok(Arc::clone(summary));
        }
        let mut pacer = self.context.meta.walk_pacer().urgent();
        let refreshed = self.cache.refresh_paced(Some(&mut pacer)).await?;
        let summary = refreshed.summary;
        let took = self.context.env.now().since(started);
        if refreshed.is_full_scan {
            self.metrics.scans.inc();
            self.full_scan = took;
            debug!(
                partitions = summary.partitions().count(),
                elapsed_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
                "inventory scanned"
            );
        }
        self.work = took.saturating_sub(pacer.rested());
        self.latest = Some((started, evictions, Arc::clone(&summary)));
        Ok(summary)
    }
}

/// Returns the placement of a class, given that of the replicas.
pub(super) async fn placement_of<E: Env>(
    context: &RepairContext<E>,
    replicas: Arc<Placement>,
    class: StorageClass,
) -> Arc<Placement> {
    let Some(coding) = class.coding() else { return replicas };
    let placements = context.placements.clone();
    context.env.compute(move || placements.of(&replicas.coded_topology(coding))).await
}

/// Returns a page of local rows from the given partitions.
pub(super) async fn page<E: Env>(
    store: &Store<E>,
    class: StorageClass,
    partitions: Vec<Partition>,
    mut after: Option<RowKey>,
) -> Result<Page, Fault> {
    let partitions: Arc<[Partition]> = partitions.into();
    let mut found = Vec::new();
    // Read one extra row to detect whether more follow.
    while found.len() <= INVENTORY_ROWS_MAX {
        let limit = INVENTORY_ROWS_MAX + 1 - found.len();
        let wanted = InventoryQuery { partitions: Some(Arc::clone(&partitions)), after, limit };
        let InventoryPage { rows, next } = store.rows_in(class, wanted).await?;
        found.extend(rows);
        if next.is_none() {
            break;
        }
        after = next;
    }
    Ok(Page::of(found))
}
