//! Copies large blocks to this peer in the order of a source's disk.
//!
//! The job of a large block is reserved for its target. Before the target runs the job, it *pulls* the block's
//! [extent](protocol_blocks::repair::Extent): it fetches the `neighbours` in disk order, and writes them in groups,
//! in `file_order`. The jobs of those blocks then find nothing to do. A peer pulls one extent at a time, so that a
//! file stays contiguous.
//!
//! A pull may stop at any point. Each job still runs afterwards, and retries or reports its own block.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{BoxFuture, join};
use futures::stream::FuturesOrdered;
use node_runtime::env::Env;
use node_services::store::Store;
use parking_lot::Mutex;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{
    REPAIR_BATCH_BLOCKS_MAX, REPAIR_SMALL_BLOCK_BYTES, STORE_QUEUE_BYTES_MAX, UPLOAD_WINDOW_BYTES,
};
use protocol_base::wire::{BlockOutcome, OwnedBlock};
use protocol_base::{Cid, Fault, Instant, Kind, PeerId};
use protocol_blocks::repair::{ExtentBlock, Meter, ReplicaAssignment, Restore};
use protocol_blocks::work::{JobKind, JobSpec};
use tracing::debug;

use super::neighbours::{self, Neighbour};
use super::source::block_for;
use super::{BACKGROUND_SLOTS, BLOCK_JOB_TIMEOUT, RestoreOutcome};
use crate::objects::coded;
use crate::repair::{HealMetrics, RepairContext};

/// How long a pull goes on fetching. Meanwhile, jobs that wait for it occupy the queue's slots.
const PULL_TIME_MAX: Duration = Duration::from_secs(30);

/// Bytes that are fetched ahead of the writes, so that blocks can change places. An upload's window limits how far
/// from its place a block can be.
const REORDER_BYTES: u64 = UPLOAD_WINDOW_BYTES as u64;

/// Bytes per write, which shares one sync. A hard disk takes a quarter of the write's time for that sync.
const GROUP_BYTES: u64 = STORE_QUEUE_BYTES_MAX as u64;

/// Reserves a copy job for its target, if its block is large enough to be in a segment.
pub(in crate::repair) fn reserve_for_target(spec: &mut JobSpec) {
    if spec.bytes >= REPAIR_SMALL_BLOCK_BYTES {
        spec.holder = spec.target();
    }
}

/// Returns whether peer `own` pulls for a job. It also does for the rewrites that refill a failed disk.
pub(super) fn is_pulled<E: Env>(store: &Store<E>, own: PeerId, spec: &JobSpec) -> bool {
    let refills = || spec.kind == JobKind::Scrub && !store.absent_segments().is_empty();
    spec.kind.is_background()
        && spec.target() == Some(own)
        && (spec.holder == Some(own) || refills())
}

/// What pulls and anti-entropy know of each other, for each class. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct PullState(Arc<Mutex<BTreeMap<StorageClass, ClassState>>>);

#[derive(Debug, Default)]
struct ClassState {
    /// The assignment of the latest comparison.
    assignment: Weak<ReplicaAssignment>,
    pulled: Meter,
}

impl PullState {
    fn with<T>(&self, class: StorageClass, call: impl FnOnce(&mut ClassState) -> T) -> T {
        call(self.0.lock().entry(class).or_default())
    }

    pub(in crate::repair) fn set_assignment(
        &self,
        class: StorageClass,
        assignment: &Arc<ReplicaAssignment>,
    ) {
        self.with(class, |state| state.assignment = Arc::downgrade(assignment));
    }

    pub(super) fn assignment(&self, class: StorageClass) -> Option<Arc<ReplicaAssignment>> {
        self.with(class, |state| state.assignment.upgrade())
    }

    pub(in crate::repair) fn bytes_per_second(&self, class: StorageClass, now: Instant) -> u64 {
        self.with(class, |state| state.pulled.bytes_per_second(now))
    }
}

/// The pull in progress, if any, and what earlier ones have shown about their sources.
#[derive(Debug, Default)]
pub(super) struct Puller {
    wanted: VecDeque<Neighbour>,
    /// The blocks that wait to be written, by rank.
    fetched: BTreeMap<usize, OwnedBlock>,
    fetch_until: Instant,
    /// The binary logarithm of the nanoseconds per KiB that each source last took. Sources of a similar speed are
    /// equal, so that pulls stay with one of them and its extents fit together.
    slowness: BTreeMap<PeerId, u32>,
}

impl Puller {
    pub(super) fn is_done(&self) -> bool {
        self.wanted.is_empty() && self.fetched.is_empty()
    }

    fn fetched_bytes(&self) -> u64 {
        self.fetched.values().map(|block| block.bytes.len() as u64).sum()
    }

    /// Returns how many blocks the next step fetches, and how many bytes that reads. Only a single block can exceed
    /// `bytes_max`.
    pub(super) fn next_step(&self, bytes_max: u64) -> (usize, u64) {
        let (mut count, mut read, mut written) = (0, 0, 0);
        if self.fetched_bytes() > REORDER_BYTES + GROUP_BYTES {
            return (count, read);
        }
        let written_max = GROUP_BYTES + REORDER_BYTES.saturating_sub(self.fetched_bytes());
        for Neighbour { block, .. } in self.wanted.iter().take(REPAIR_BATCH_BLOCKS_MAX) {
            let more = bytes_read(&block.cid, block.bytes.into());
            written += u64::from(block.bytes);
            if count > 0 && (read + more > bytes_max || written > written_max) {
                break;
            }
            (count, read) = (count + 1, read + more);
        }
        (count, read)
    }

    /// Removes the blocks that the next step writes. Only the last can exceed `bytes_max`.
    fn next_group(&mut self, bytes_max: u64) -> Vec<OwnedBlock> {
        let kept = if self.wanted.is_empty() { 0 } else { REORDER_BYTES };
        let due = self.fetched_bytes().saturating_sub(kept).min(bytes_max);
        let (mut group, mut bytes) = (Vec::new(), 0);
        while bytes < due
            && group.len() < REPAIR_BATCH_BLOCKS_MAX
            && let Some(next) = self.fetched.first_entry()
            && bytes + next.get().bytes.len() as u64 <= GROUP_BYTES
        {
            let block = next.remove();
            bytes += block.bytes.len() as u64;
            group.push(block);
        }
        group
    }

    /// Starts a pull for a job. It is done at once if there is nothing to gain.
    pub(super) async fn start<E: Env>(&mut self, context: &RepairContext<E>, spec: &JobSpec) {
        let Some((key, job)) = Restore::of(spec) else { return };
        let timeout = context.rpc.timeouts().scale(BLOCK_JOB_TIMEOUT);
        match context.env.in_time(timeout, self.neighbours_of(context, key, &job)).await {
            // Blocks without neighbours are copied concurrently.
            Ok(wanted) if wanted.len() < 2 => {}
            Ok(wanted) => self.wanted = wanted,
            Err(fault) => debug!(cid = %key, err = %fault, "cannot list an extent"),
        }
        self.fetch_until = context.env.now().after(PULL_TIME_MAX);
    }

    async fn neighbours_of<E: Env>(
        &mut self,
        context: &RepairContext<E>,
        key: Cid,
        job: &Restore,
    ) -> Result<VecDeque<Neighbour>, Fault> {
        if context.is_full(job.target) || context.store.has(vec![key]).await? == [true] {
            return Ok(VecDeque::new());
        }
        for source in self.ranked_sources(context, &key, job) {
            let extent = neighbours::extent_of(context, source, key).await;
            let extent = extent.inspect_err(|_| _ = self.slowness.insert(source, u32::MAX))?;
            if !extent.blocks.is_empty() {
                return neighbours::select(context, (key, job), source, extent).await;
            }
        }
        Ok(VecDeque::new())
    }

    /// Returns the online sources of a job: those in this peer's zone first, then the assigned ones, then by speed.
    fn ranked_sources<E: Env>(
        &mut self,
        context: &RepairContext<E>,
        key: &Cid,
        job: &Restore,
    ) -> Vec<PeerId> {
        let view = context.peers.view();
        self.slowness.retain(|peer, _| view.is_online(*peer));
        let assigned = view.assigned(key);
        let mut sources = job.sources.clone();
        sources.retain(|peer| *peer != view.own() && view.is_online(*peer));
        sources.sort_by_key(|peer| {
            let is_far = !view.is_same_zone(*peer, view.own());
            (is_far, !assigned.contains(peer), self.slowness.get(peer).copied(), *peer)
        });
        sources
    }

    /// Performs [`Self::next_step`] while it writes earlier blocks. Returns the bytes read.
    pub(super) async fn step<E: Env>(
        &mut self,
        context: &RepairContext<E>,
        metrics: &HealMetrics,
        bytes_max: u64,
    ) -> u64 {
        let env = &context.env;
        let timeout = context.rpc.timeouts().scale(BLOCK_JOB_TIMEOUT);
        let (count, read) = self.next_step(bytes_max);
        let write = write(context, metrics, self.next_group(bytes_max));
        let fetch = self.fetch(context, count, timeout);
        let (written, fetched) = join(env.in_time(timeout, write), fetch).await;
        if let Err(fault) = written.as_ref().and(fetched.as_ref()) {
            debug!(err = %fault, "cannot pull an extent");
        }
        if written.is_err() {
            self.fetched.clear();
        }
        if written.is_err() || fetched.is_err() || env.now() >= self.fetch_until {
            self.wanted.clear();
        }
        read
    }

    /// Fetches the next `count` blocks up to the first failure, and records the speed of their source.
    async fn fetch<E: Env>(
        &mut self,
        context: &RepairContext<E>,
        count: usize,
        timeout: Duration,
    ) -> Result<(), Fault> {
        let wanted: Vec<Neighbour> = self.wanted.drain(..count).collect();
        let Some(source) = wanted.first().and_then(|it| it.sources.first()).copied() else {
            return Ok(());
        };
        let (started, bytes_before) = (context.env.now(), self.fetched_bytes());
        let fetching = fetch_in_order(context, wanted, &mut self.fetched);
        let outcome = context.env.in_time(timeout, fetching).await;
        let kibibytes = u128::from((self.fetched_bytes() - bytes_before) >> 10);
        let nanos = context.env.now().since(started).as_nanos() / kibibytes.max(1);
        self.slowness.insert(source, nanos.max(1).ilog2());
        outcome
    }
}

/// Returns the bytes that are read to write `bytes` of `key`. A fragment takes its whole block.
fn bytes_read(key: &Cid, bytes: u64) -> u64 {
    bytes * key.class().coding().map_or(1, Coding::needed) as u64
}

async fn fetch_in_order<E: Env>(
    context: &RepairContext<E>,
    wanted: Vec<Neighbour>,
    fetched: &mut BTreeMap<usize, OwnedBlock>,
) -> Result<(), Fault> {
    let mut wanted = wanted.into_iter();
    let mut requests: FuturesOrdered<BoxFuture<'_, _>> = FuturesOrdered::new();
    loop {
        for neighbour in wanted.by_ref().take(BACKGROUND_SLOTS - requests.len()) {
            requests.push_back(Box::pin(fetch_one(context, neighbour)));
        }
        let Some(response) = requests.next().await else { return Ok(()) };
        let (rank, block) = response?;
        fetched.insert(rank, block);
    }
}

/// Returns a verified block, or this peer's fragment of one, with its rank.
async fn fetch_one<E: Env>(
    context: &RepairContext<E>,
    Neighbour { block: ExtentBlock { cid, owner, .. }, sources, rank }: Neighbour,
) -> Result<(usize, OwnedBlock), Fault> {
    let mut bytes = block_for(context, cid, &sources).await?;
    if cid.is_fragment() {
        let own = context.peers.view().own();
        bytes = coded::derive(&context.env, cid, bytes, own).await?;
    }
    Ok((rank, OwnedBlock { cid, owner, bytes }))
}

async fn write<E: Env>(
    context: &RepairContext<E>,
    metrics: &HealMetrics,
    blocks: Vec<OwnedBlock>,
) -> Result<(), Fault> {
    let lengths: Vec<(Cid, u64)> =
        blocks.iter().map(|it| (it.cid, it.bytes.len() as u64)).collect();
    let outcomes = context.store.put_in_order(blocks).await?;
    let mut result = Ok(());
    for ((key, bytes), outcome) in lengths.into_iter().zip(outcomes) {
        match outcome.map_err(Fault::from) {
            Ok(BlockOutcome::Stored) => {
                metrics.note(RestoreOutcome::Block, bytes);
                context.objects.state.coding.built_fragments.inc_by(key.is_fragment().into());
                let now = context.env.now();
                context.pulls.with(key.class(), |state| state.pulled.copied(now, bytes));
            }
            Ok(BlockOutcome::AlreadyHeld) => metrics.note(RestoreOutcome::Reference, bytes),
            Err(fault) => {
                if fault.kind == Kind::Full {
                    context.note_full(context.peers.view().own());
                }
                result = Err(fault);
            }
        }
    }
    result
}
