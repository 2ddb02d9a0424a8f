//! Gives the blocks of degraded writes their second copy.
//!
//! While the metadata marks this peer as a holder of single copies, it compares all its partitions
//! with their other assigned peers and copies what they lack. It clears the mark once another peer
//! has confirmed each partition. Unlike a round, it does not wait for differences to settle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::fault_injection::Bug;
use protocol_base::limits::INVENTORY_PARTITIONS_MAX;
use protocol_base::placement::Partition;
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::repair::{Findings, Restore, Scope};
use protocol_blocks::work::JobKind;
use protocol_metadata::metadata::{Actor, Effect, Op, SettingOp, query};
use tracing::{debug, info};

use super::compare::PeerComparison;
use super::inventory::{Inventory, SummaryAge};
use crate::repair::{RepairContext, recovered};

/// The pause between passes.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The limit of the pause, which doubles after each failed pass, as when the other peer is full.
const PAUSE_MAX: Duration = Duration::from_secs(32);

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The most copy jobs that one comparison queues.
const JOBS_MAX: usize = 4096;

/// The progress towards clearing one mark.
#[derive(Default)]
struct MarkProgress {
    /// The log index of the mark.
    index: u64,
    /// Partitions that another peer held completely after the mark. Later uploads cannot undo that.
    confirmed: BTreeSet<Partition>,
}

/// Runs until the peer stops.
pub(super) async fn run<E: Env>(context: RepairContext<E>, inventory: Inventory) {
    let own = context.peers.view().own();
    let mut effects = context.meta.effects(|effect| matches!(effect, Effect::MembersChanged));
    let mut progress = MarkProgress::default();
    let mut pause = PAUSE_MIN;
    loop {
        if let Ok(marks) = context.meta.read(Freshness::Local, query::single_copies).await {
            context.holds_single_copies.store(marks.contains_key(&own), Ordering::Relaxed);
            let Some(index) = marks.get(&own).copied() else {
                progress = MarkProgress::default();
                if effects.next().await.is_none() {
                    return;
                }
                continue;
            };
            if progress.index != index {
                progress = MarkProgress { index, confirmed: BTreeSet::new() };
            }
            pause = match Box::pin(try_to_clear(&context, &inventory, &mut progress)).await {
                Ok(()) => PAUSE_MIN,
                Err(err) => {
                    debug!(%err, "single copies remain; will retry");
                    (pause * 2).min(PAUSE_MAX)
                }
            };
        }
        context.env.sleep_until(context.env.now().after(pause)).await;
    }
}

async fn try_to_clear<E: Env>(
    context: &RepairContext<E>,
    inventory: &Inventory,
    progress: &mut MarkProgress,
) -> Result<(), Fault> {
    if context.bugs.has(Bug::ForgetSingleCopies)
        || pass(context, inventory, &mut progress.confirmed).await?
    {
        let holder = context.peers.view().own();
        let op = Op::Setting(SettingOp::ClearSingleCopies { holder, index: progress.index });
        context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
        info!("the blocks of degraded writes are replicated");
    }
    Ok(())
}

/// Returns whether the inventory lists every block of this peer, with all its references.
async fn is_inventory_complete<E: Env>(context: &RepairContext<E>) -> Result<bool, Fault> {
    Ok(!context.store.has_unknown_references()
        && context.store.disk_report().await.missing_bytes == 0
        && context.store.next_suspect(None).await?.is_none()
        && recovered::may_hand_over(context).await?)
}

/// Compares the unconfirmed partitions once. Returns whether none is left.
async fn pass<E: Env>(
    context: &RepairContext<E>,
    inventory: &Inventory,
    confirmed: &mut BTreeSet<Partition>,
) -> Result<bool, Fault> {
    let view = context.peers.view();
    let topology = view.placement().topology();
    let others: Vec<PeerId> = topology
        .peers()
        .iter()
        .filter(|peer| peer.id != view.own() && peer.capacity_bytes > 0)
        .map(|peer| peer.id)
        .collect();
    let online: Vec<PeerId> = others.iter().copied().filter(|peer| view.is_online(*peer)).collect();
    if online.is_empty() && !others.is_empty() {
        return Ok(false);
    }
    // A peer that has just started may still use a topology in which it is alone.
    let committed = context.meta.read(Freshness::Latest, query::topologies).await?;
    let epoch = topology.epoch();
    let is_current = committed.first().is_some_and(|newest| newest.epoch() == epoch);
    let store = &context.store;
    let disk_events = || (store.absent_segments().len(), store.corrupt_found(), store.returns());
    let events_before = disk_events();
    if !is_current || !is_inventory_complete(context).await? {
        return Ok(false);
    }
    let scope = Scope { epoch, absent: BTreeMap::new() };
    let snapshot = inventory.snapshot(scope, SummaryAge::Fresh).await?;
    let mut unconfirmed: BTreeSet<Partition> =
        snapshot.summary.partitions().map(|(partition, _)| partition).collect();
    // After a removal, or with one replica, no second copy is expected.
    unconfirmed.retain(|partition| {
        !confirmed.contains(partition)
            && snapshot.assignment.peers(*partition).any(|peer| peer != snapshot.own)
    });
    let mut failure = None;
    for peer in online {
        let shared: Vec<Partition> = unconfirmed
            .iter()
            .copied()
            .filter(|partition| snapshot.assignment.should_hold(*partition, peer))
            .collect();
        for part in shared.chunks(INVENTORY_PARTITIONS_MAX) {
            let comparison = PeerComparison { context, snapshot: &snapshot, peer };
            let lacking = match copy_missing(comparison, part).await {
                Ok(lacking) => lacking,
                Err(fault) => {
                    failure = Some(fault);
                    break;
                }
            };
            // Blocks that were unreadable during the pass were not compared.
            if disk_events() != events_before {
                return Ok(false);
            }
            for partition in part.iter().filter(|partition| !lacking.contains(partition)) {
                unconfirmed.remove(partition);
                confirmed.insert(*partition);
            }
        }
    }
    if unconfirmed.is_empty() {
        return is_inventory_complete(context).await;
    }
    failure.map_or(Ok(false), Err)
}

/// Copies the rows that a peer lacks, and returns their partitions for the next pass to verify.
async fn copy_missing<E: Env>(
    comparison: PeerComparison<'_, E>,
    partitions: &[Partition],
) -> Result<BTreeSet<Partition>, Fault> {
    let context = comparison.context;
    let target = comparison.peer;
    let mut findings = Findings::new(JOBS_MAX);
    let differing = comparison.checked(partitions).await?;
    let lacking = comparison.rows(&differing, &mut findings).await?;
    if !lacking.is_empty() && context.is_full(target) {
        return Err(Fault::new(Kind::Full, format!("peer {target} is full")));
    }
    let mut jobs = Vec::new();
    for row in findings.missing_elsewhere() {
        let restore = Restore { owner: row.owner, target, sources: vec![comparison.snapshot.own] };
        let spec = restore.job(JobKind::Repair, row.cid, row.bytes, 1);
        jobs.push(context.work.submit_and_wait(spec));
    }
    for outcome in join_all(jobs).await {
        outcome?;
    }
    Ok(lacking)
}
