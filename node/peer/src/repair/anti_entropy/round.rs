//! One anti-entropy round: compares inventories with all peers, lists the replicas to copy, and
//! evicts confirmed surplus replicas. The copying happens elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _};
use node_runtime::env::Env;
use node_services::store::DeletedPartitions;
use protocol_base::limits::{INVENTORY_PARTITIONS_MAX, REPAIR_ROWS_MAX, REPAIR_SURVEYED_MAX};
use protocol_base::placement::Partition;
use protocol_base::{Fault, OwnerId, PeerId};
use protocol_blocks::repair::{
    Findings, Repair, ReplicaAssignment, RoundTimeout, Scope, SurveyOrder, SurveyPosition,
    SurveyRemainder,
};
use tracing::debug;

use super::compare::PeerComparison;
use super::evict::{
    CorruptBefore, EvictionContext, EvictionOutcome, SurplusPartitions, incarnation,
};
use super::inventory::{InventorySnapshot, SummaryAge};
use crate::repair::RepairContext;

/// Peers compared concurrently, so that a slow one does not delay the rest.
const COMPARED_MAX: usize = 8;

/// A peer that fails after this long is skipped for the rest of the round. A quick rejection (busy,
/// or a different epoch) may not recur, so that peer is tried again.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(10);

/// How long handoffs may delay the repairs that a survey found. The rest wait for a later round.
const HANDOFF_DELAY_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(super) struct RoundParams {
    /// The epoch and the offline peers.
    pub(super) scope: Scope,
    /// Time allowed per peer for each phase: partition comparison, row comparison and handoff.
    pub(super) timeout: RoundTimeout,
    /// Where the previous survey of this scope stopped, at its row limit or after a peer failed.
    pub(super) from: Option<SurveyPosition>,
    /// Whether to survey. False while the plan has no room for more repairs.
    pub(super) should_survey: bool,
}

/// The remaining time allowed for each peer.
struct PeerTimeouts<'a, E: Env> {
    env: &'a E,
    each: Duration,
    taken: BTreeMap<PeerId, Duration>,
}

impl<'a, E: Env> PeerTimeouts<'a, E> {
    const fn new(env: &'a E, each: Duration) -> Self {
        Self { env, each, taken: BTreeMap::new() }
    }

    fn is_over(&self, peer: PeerId) -> bool {
        self.taken.get(&peer).is_some_and(|taken| *taken >= self.each)
    }

    /// Awaits a request within the peer's remaining time. Findings recorded before a timeout
    /// remain.
    async fn wait<T: Send>(
        &mut self,
        peer: PeerId,
        request: impl Future<Output = Result<T, Fault>> + Send,
    ) -> Result<T, Fault> {
        let started = self.env.now();
        let taken = self.taken.entry(peer).or_default();
        let response = self.env.in_time(self.each.saturating_sub(*taken), request).await;
        *taken += self.env.now().since(started);
        response
    }
}

/// The result of a round.
#[derive(Debug)]
pub(super) struct RoundReport {
    /// The placement that the round used.
    pub(super) assignment: Arc<ReplicaAssignment>,
    /// Missing replicas in the partitions that this peer coordinates.
    pub(super) repairs: Vec<Repair>,
    /// The owners in `repairs` whose uploads have yet to be committed.
    pub(super) uncommitted: BTreeSet<OwnerId>,
    /// Partitions stored here but assigned elsewhere, sorted.
    pub(super) strays: Vec<Partition>,
    /// The surplus partitions that were compared.
    pub(super) checked_surplus: BTreeSet<Partition>,
    /// Replicas to copy out of the surplus partitions.
    pub(super) hand_overs: Vec<Repair>,
    /// Whether every online peer was compared.
    pub(super) is_complete: bool,
    /// Peers that did not respond for [`UNRESPONSIVE_AFTER`].
    pub(super) silent: BTreeSet<PeerId>,
    /// Whether the findings exceeded the row limit.
    pub(super) is_cut: bool,
    /// Coordinated partitions that were not fully examined.
    pub(super) rest: SurveyRemainder,
    /// Duration of the local scan: the round's cost, excluding its rests and time spent waiting for peers.
    pub(super) scan: Duration,
    /// What was evicted.
    pub(super) deleted: DeletedPartitions,
    /// Whether more may be evicted soon.
    pub(super) is_open: bool,
}

/// Runs a round. Each peer first rereads the partitions that changed since its last summary.
pub(super) async fn round<E: Env>(
    context: RepairContext<E>,
    eviction: EvictionContext,
    RoundParams { scope, timeout, from, should_survey }: RoundParams,
) -> Result<RoundReport, Fault> {
    let corrupt_before = CorruptBefore(context.store.corrupt_found());
    let started = context.env.now();
    let snapshot = eviction.inventory.snapshot(scope, SummaryAge::Fresh).await?;
    let scan = context.env.now().since(started);
    let timeout = context.rpc.timeouts().scale(timeout.beside(scan.max(snapshot.full_scan)));
    let mut round = RoundReport {
        assignment: Arc::clone(&snapshot.assignment),
        repairs: Vec::new(),
        uncommitted: BTreeSet::new(),
        strays: Vec::new(),
        checked_surplus: BTreeSet::new(),
        hand_overs: Vec::new(),
        is_complete: true,
        silent: BTreeSet::new(),
        is_cut: false,
        rest: if should_survey { SurveyRemainder::new(from) } else { SurveyRemainder::all(from) },
        scan: snapshot.work,
        deleted: DeletedPartitions::default(),
        is_open: false,
    };
    if should_survey {
        survey(&context, &snapshot, from, timeout, &mut round).await;
    }
    round.is_cut = !round.rest.is_empty();
    let timeout = PeerTimeouts::new(&context.env, timeout);
    hand_off(&context, &snapshot, &eviction, corrupt_before, timeout, &mut round).await;
    Ok(round)
}

/// Compares the coordinated partitions with every online peer and examines the differences, least
/// redundant first.
async fn survey<E: Env>(
    context: &RepairContext<E>,
    snapshot: &InventorySnapshot,
    from: Option<SurveyPosition>,
    timeout: Duration,
    round: &mut RoundReport,
) {
    let topology = snapshot.assignment.placement().topology();
    if topology.peer(snapshot.own).is_none() {
        return;
    }
    let others = topology.peers().iter().map(|member| member.id);
    let others = others.filter(|peer| *peer != snapshot.own && snapshot.assignment.is_live(*peer));
    let compare = |peer| -> BoxFuture<'_, _> {
        Box::pin(async move {
            let request = context.env.now();
            let comparison = PeerComparison { context, snapshot, peer };
            let differing = context.env.in_time(timeout, comparison.differing()).await;
            (peer, differing, context.env.now().since(request))
        })
    };
    let request: Vec<_> = others.map(compare).collect();
    let mut request = stream::iter(request).buffer_unordered(COMPARED_MAX);
    let mut order = SurveyOrder::default();
    let mut compared = Vec::new();
    while let Some((peer, differing, took)) = request.next().await {
        match differing {
            Ok(differing) => {
                order.differs(peer, &differing);
                compared.push(peer);
            }
            Err(fault) => record_failure(round, peer, &fault, took),
        }
        if is_outdated(context, snapshot) {
            round.is_complete = false;
            return;
        }
    }
    let mut timeout = PeerTimeouts::new(&context.env, timeout);
    // The earlier placement only refines priorities, which is not worth another table for each coding.
    let before = context.peers.view().earlier().first().cloned();
    let before = before.filter(|_| snapshot.class.coding().is_none());
    let parts = order.parts(&snapshot.assignment, before.as_deref(), from);
    for part in parts {
        if round.repairs.len() >= REPAIR_SURVEYED_MAX {
            round.rest.pass_over(&part);
            continue;
        }
        let mut findings = Findings::new(REPAIR_SURVEYED_MAX - round.repairs.len());
        let mut refused = BTreeSet::new();
        for peer in &compared {
            if is_outdated(context, snapshot) {
                round.is_complete = false;
                return;
            }
            let differing = part.differing.get(peer).map_or(&[][..], Vec::as_slice);
            let comparison = PeerComparison { context, snapshot, peer: *peer };
            let request = context.env.now();
            let rows =
                timeout.wait(*peer, comparison.rows_until_full(differing, &mut findings)).await;
            // Skip a failed peer for the rest of the survey.
            refused.extend(rows.is_err().then_some(*peer));
            note(round, &mut findings, *peer, rows, context.env.now().since(request));
        }
        compared.retain(|peer| !refused.contains(peer));
        let is_covered = |partition| findings.covers(partition);
        round.rest.look_into(&part, !refused.is_empty(), is_covered);
        round.uncommitted.extend(findings.uncommitted());
        round.repairs.extend(findings.repairs(&snapshot.view(), before.as_deref()));
    }
}

/// Checks surplus partitions with their assigned peers and evicts those that all of them hold.
async fn hand_off<E: Env>(
    context: &RepairContext<E>,
    snapshot: &InventorySnapshot,
    eviction: &EvictionContext,
    corrupt_before: CorruptBefore,
    mut timeout: PeerTimeouts<'_, E>,
    round: &mut RoundReport,
) {
    let assignment = &snapshot.assignment;
    let held = snapshot.summary.partitions().map(|(partition, _)| partition);
    let is_stray = |partition: &Partition| !assignment.should_hold(*partition, snapshot.own);
    let strays: Vec<Partition> = held.filter(is_stray).collect();
    // Shuffle, so that partitions stuck on a slow peer do not use up the time in every round.
    let mut parts: Vec<&[Partition]> = strays.chunks(INVENTORY_PARTITIONS_MAX).collect();
    context.env.prng().shuffle(&mut parts);
    let started = context.env.now();
    for part in parts {
        if round.hand_overs.len() >= REPAIR_ROWS_MAX {
            round.is_cut = true;
            break;
        }
        let is_late = context.env.now().since(started) >= HANDOFF_DELAY_MAX;
        if is_late && !round.repairs.is_empty() {
            round.is_open = true;
            break;
        }
        if is_outdated(context, snapshot) {
            round.is_complete = false;
            break;
        }
        let holders = part.iter().flat_map(|partition| assignment.live(*partition));
        let holders: BTreeSet<PeerId> =
            holders.filter(|peer| !round.silent.contains(peer)).collect();
        let mut findings = Findings::default();
        let mut surplus = SurplusPartitions::new(snapshot, part, corrupt_before);
        for peer in holders {
            if timeout.is_over(peer) {
                round.is_complete = false;
                continue;
            }
            let shared = part.iter().filter(|partition| assignment.should_hold(**partition, peer));
            let shared: Vec<Partition> = shared.copied().collect();
            let comparison = PeerComparison { context, snapshot, peer };
            let request = context.env.now();
            let incarnation = incarnation(&context.peers.view(), peer);
            let compared = timeout.wait(peer, async {
                let differing = comparison.checked(&shared).await?;
                comparison.rows(&differing, &mut findings).await
            });
            let compared = compared.await;
            if let Ok(lacking) = &compared {
                surplus.confirm(request, peer, incarnation, &shared, lacking);
            }
            note(round, &mut findings, peer, compared.map(drop), context.env.now().since(request));
        }
        round.is_cut |= findings.is_cut();
        round.hand_overs.extend(findings.hand_overs(&snapshot.view()));
        round.checked_surplus.extend(part);
        match surplus.evict(context, eviction).await {
            Ok(EvictionOutcome { deleted, is_open }) => {
                round.deleted.partitions += deleted.partitions;
                round.deleted.blocks += deleted.blocks;
                round.deleted.bytes += deleted.bytes;
                round.is_open |= is_open;
            }
            Err(fault) => {
                round.is_complete = false;
                debug!(err = %fault, "cannot delete surplus partitions");
            }
        }
    }
    round.strays = strays;
}

/// Returns whether the topology has changed. Peers reject requests for the old epoch, and waiting
/// for unresponsive ones would only delay the next round.
fn is_outdated<E: Env>(context: &RepairContext<E>, snapshot: &InventorySnapshot) -> bool {
    context.peers.view().placement().topology().epoch() != snapshot.assignment.epoch()
}

fn note(
    round: &mut RoundReport,
    findings: &mut Findings,
    peer: PeerId,
    compared: Result<(), Fault>,
    took: Duration,
) {
    match compared {
        Ok(()) => findings.compared(peer),
        Err(fault) => record_failure(round, peer, &fault, took),
    }
}

fn record_failure(round: &mut RoundReport, peer: PeerId, fault: &Fault, took: Duration) {
    round.is_complete = false;
    round.silent.extend((took >= UNRESPONSIVE_AFTER).then_some(peer));
    debug!(%peer, err = %fault, "inventory comparison failed");
}
