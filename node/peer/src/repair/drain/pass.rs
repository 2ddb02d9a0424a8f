//! One pass over the blocks of a draining peer.
//!
//! For each owner, the pass ensures that every assigned peer references each block, using fallback
//! peers where one is offline or full. Missing replicas become queue jobs, so that other holders
//! share the copying. The caller decides when the peer is drained.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use node_services::calls::Claim;
use protocol_base::limits::{BLOCK_REQUEST_TIMEOUT, HAS_CIDS_MAX, OWNERS_MAX, WORK_JOBS_MAX};
use protocol_base::topology::Epoch;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId, PeerId};
use protocol_blocks::repair::Restore;
use protocol_blocks::work::{JobKind, JobSpec};
use tracing::warn;

use crate::objects::replica::mismatched_response;
use crate::repair::jobs::{reserve_for_target, restore};
use crate::repair::recovered;
use crate::repair::{RepairContext, gc};

/// Queued copy jobs: a quarter of the queue, leaving room for other work.
const JOBS_MAX: usize = WORK_JOBS_MAX / 4;

/// Concurrent claim requests. A peer may have a million blocks with as many owners, and concurrent
/// claims share syncs.
const CLAIMS_MAX: usize = 64;

/// Assumed replica count, which sets job priority: this peer's, and usually one more.
const ASSUMED_COPIES: u8 = 2;

/// Runs one pass and returns the number of replicas that were missing. `full` holds the peers that
/// earlier passes found full. Fallback peers replace them while enough remain.
pub(super) async fn pass<E: Env>(
    context: &RepairContext<E>,
    full: &mut BTreeSet<PeerId>,
) -> Result<u64, Fault> {
    if context.store.has_unknown_references() {
        let detail = "block references are still being restored after an index rebuild";
        return Err(Fault::new(Kind::Unavailable, detail));
    }
    if context.store.is_held() {
        let detail = "a disk may have newer names than the cluster; run `shoal doctor`";
        return Err(Fault::new(Kind::Unavailable, detail));
    }
    if !recovered::may_hand_over(context).await? {
        return Err(Fault::new(Kind::Unavailable, recovered::PENDING));
    }
    let has_only_copies = context.peers.view().placement().topology().copies().get() == 1;
    if has_only_copies && context.store.has_gaps().await? {
        let detail = "part of a segment is unreadable and may hold the only copy of a block; after \
                      a power cut this ends within two hours, and otherwise check the disk";
        return Err(Fault::new(Kind::Unavailable, detail));
    }
    let returns_before = context.store.returns();
    let mut drain = DrainPass {
        context,
        epoch: context.peers.view().placement().topology().epoch(),
        full,
        refused: BTreeSet::new(),
        is_short: false,
        claims: FuturesUnordered::new(),
        missing: Vec::new(),
        jobs: FuturesUnordered::new(),
        probes: FuturesUnordered::new(),
        probed: BTreeSet::new(),
        copied: 0,
        fault: None,
    };
    let mut after = None;
    loop {
        let owners = context.store.owners_after(after, OWNERS_MAX).await?;
        let Some(last) = owners.last().copied() else { break };
        // Skip dead owners, whose blocks are being freed elsewhere, and the placeholder owner that
        // an index rebuild adds to every block.
        let dead = gc::dead_owners(context, owners.clone()).await?;
        let live = |owner: &OwnerId| *owner != OwnerId::REPAIR && !dead.contains(owner);
        for owner in owners.into_iter().filter(live) {
            drain.hand_off_owner(owner).await?;
        }
        after = Some(last);
    }
    while !drain.is_idle() {
        drain.wait_for_one().await;
    }
    let PassResult { refused, is_short, outcome } = drain.end();
    if is_short {
        // Some peers may have freed space since.
        full.clear();
    }
    full.extend(refused);
    if context.store.returns() != returns_before {
        return Err(Fault::new(Kind::Unavailable, "blocks became readable during the pass"));
    }
    outcome
}

/// The result of an operation on a target peer.
type PeerResult<T> = (PeerId, Result<T, Fault>);

/// A finished copy job.
struct FinishedJob {
    peer: PeerId,
    spec: JobSpec,
    ended: Result<(), Fault>,
}

/// The state of one pass: outstanding claims, and copy jobs that any holder may run.
struct DrainPass<'a, E: Env> {
    context: &'a RepairContext<E>,
    epoch: Epoch,
    full: &'a BTreeSet<PeerId>,
    /// Peers found full during this pass.
    refused: BTreeSet<PeerId>,
    /// Whether some block had too few available targets.
    is_short: bool,
    claims: FuturesUnordered<BoxFuture<'a, PeerResult<Vec<JobSpec>>>>,
    /// Copy jobs waiting for room in the queue.
    missing: Vec<(PeerId, JobSpec)>,
    jobs: FuturesUnordered<BoxFuture<'a, FinishedJob>>,
    /// Direct retries of failed jobs, at most one per target.
    probes: FuturesUnordered<BoxFuture<'a, PeerResult<()>>>,
    probed: BTreeSet<PeerId>,
    copied: u64,
    /// The most recent failure.
    fault: Option<Fault>,
}

struct PassResult {
    refused: BTreeSet<PeerId>,
    is_short: bool,
    outcome: Result<u64, Fault>,
}

impl<E: Env> DrainPass<'_, E> {
    fn end(self) -> PassResult {
        let outcome = self.fault.map_or(Ok(self.copied), Err);
        PassResult { refused: self.refused, is_short: self.is_short, outcome }
    }

    fn is_idle(&self) -> bool {
        self.claims.is_empty()
            && self.missing.is_empty()
            && self.jobs.is_empty()
            && self.probes.is_empty()
    }

    /// Hands off the blocks of one owner.
    async fn hand_off_owner(&mut self, owner: OwnerId) -> Result<(), Fault> {
        let mut after = None;
        loop {
            let cids = self.context.store.owned_after(owner, after, HAS_CIDS_MAX).await?;
            let Some(last) = cids.last().copied() else { return Ok(()) };
            let is_full = |peer| self.full.contains(&peer) || self.refused.contains(&peer);
            let (targets, short) = targets(self.context, &cids, self.epoch, is_full)?;
            self.is_short |= short.is_some();
            self.fault = short.or(self.fault.take());
            for (peer, cids) in targets {
                while self.claims.len() >= CLAIMS_MAX || !self.missing.is_empty() {
                    self.wait_for_one().await;
                }
                let claim = claim(self.context, peer, owner, cids);
                self.claims.push(Box::pin(async move { (peer, claim.await) }));
            }
            after = Some(last);
        }
    }

    /// Waits for one claim or copy to finish.
    async fn wait_for_one(&mut self) {
        while self.jobs.len() < JOBS_MAX
            && let Some((peer, spec)) = self.missing.pop()
        {
            let job = self.context.work.submit_and_wait(spec.clone());
            self.jobs.push(Box::pin(async move { FinishedJob { peer, spec, ended: job.await } }));
        }
        tokio::select! {
            biased; // finished jobs make room for those that claims create
            Some(FinishedJob { peer, spec, ended }) = self.jobs.next(), if !self.jobs.is_empty() => match ended {
                Ok(()) => self.copied += 1,
                Err(fault) => self.on_job_failed(peer, &spec, fault).await,
            },
            Some((peer, response)) = self.claims.next(), if !self.claims.is_empty() => match response {
                Ok(missing) => self.missing.extend(missing.into_iter().map(|spec| (peer, spec))),
                Err(fault) => self.refused(peer, fault),
            },
            Some((peer, ended)) = self.probes.next(), if !self.probes.is_empty() => match ended {
                Ok(()) => self.copied += 1,
                // The target is not at fault, and the failed job has already recorded what to do.
                Err(fault) if fault.kind == Kind::NotFound => {}
                Err(fault) => self.refused(peer, fault),
            },
            else => {}
        }
    }

    /// Records a failed job. The peer that ran it may be at fault, so this peer retries directly,
    /// once per target and pass, to learn whether the target is full.
    async fn on_job_failed(&mut self, peer: PeerId, spec: &JobSpec, mut fault: Fault) {
        let context = self.context;
        let job = Restore::of(spec);
        if let Some((cid, job)) = &job
            && !job.sources.contains(&context.peers.view().own())
        {
            let lost_files = context.store.lost_files();
            let remedy = if lost_files > 0 {
                format!(
                    "{lost_files} segment files are missing: mount their disk and restart this peer"
                )
            } else if context.store.is_suspect(*cid).await.unwrap_or(true) {
                "this peer cannot read its own copy: check its disk, or run `shoal fsck`".to_owned()
            } else {
                // This peer has no bytes of the block, so removing it loses nothing.
                warn!(%cid, %peer, err = %fault, "drain skipped a block that is corrupt locally and could not be copied from another peer");
                return;
            };
            fault.detail = format!(
                "{}; {remedy}, or remove it with --force, which loses the blocks that only it has",
                fault.detail
            );
        }
        self.fault = Some(fault);
        if self.probed.insert(peer)
            && let Some((cid, job)) = job
        {
            let probe = async move { (peer, restore(context, cid, &job).await.map(drop)) };
            self.probes.push(Box::pin(probe));
        }
    }

    /// Records that a target rejected a request.
    fn refused(&mut self, peer: PeerId, fault: Fault) {
        self.refused.extend((fault.kind == Kind::Full).then_some(peer));
        self.fault = Some(fault);
    }
}

/// Adds the owner's references on `peer` and returns copy jobs for the blocks that it lacks.
async fn claim<E: Env>(
    context: &RepairContext<E>,
    peer: PeerId,
    owner: OwnerId,
    cids: Vec<Cid>,
) -> Result<Vec<JobSpec>, Fault> {
    let claim = Claim { cids: cids.clone(), owner };
    let held = context.rpc.call(peer, Class::Background, claim, BLOCK_REQUEST_TIMEOUT).await?.held;
    if held.len() != cids.len() {
        return Err(mismatched_response(peer));
    }
    let missing = cids.into_iter().zip(held).filter(|(_, is_held)| !is_held);
    let missing: Vec<Cid> = missing.map(|(cid, _)| cid).collect();
    let lengths = context.store.lengths(missing.clone()).await?;
    let job = |(cid, length): (Cid, Option<u32>)| {
        // If the local replica is corrupt, other holders supply the block.
        let sources = sources(context, &cid, length.is_some());
        let restore = Restore { owner, target: peer, sources };
        let mut spec = restore.job(JobKind::Rebalance, cid, length.unwrap_or(0), ASSUMED_COPIES);
        reserve_for_target(&mut spec);
        spec
    };
    Ok(missing.into_iter().zip(lengths).map(job).collect())
}

/// Returns the sources for a block: this peer if it has a good replica, then the other holders.
fn sources<E: Env>(context: &RepairContext<E>, cid: &Cid, is_here: bool) -> Vec<PeerId> {
    let view = context.peers.view();
    let own = view.own();
    let holders = view.holders(cid).into_iter().map(|holder| holder.peer);
    is_here.then_some(own).into_iter().chain(holders.filter(|holder| *holder != own)).collect()
}

/// The blocks assigned to each peer.
type BlocksByPeer = BTreeMap<PeerId, Vec<Cid>>;

/// Assigns blocks to peers that are not full. Also returns an error if some block has too few.
fn targets<E: Env>(
    context: &RepairContext<E>,
    cids: &[Cid],
    epoch: Epoch,
    is_full: impl Fn(PeerId) -> bool,
) -> Result<(BlocksByPeer, Option<Fault>), Fault> {
    let view = context.peers.view();
    let topology = view.placement().topology();
    if topology.epoch() != epoch {
        return Err(Fault::new(Kind::Conflict, "the topology changed; restarting the drain pass"));
    }
    let mut targets = BlocksByPeer::new();
    let mut short = None;
    for cid in cids {
        let wanted = view.holders_wanted(cid);
        // Unlike a majority of the replicas, a majority of the fragments may have no redundancy.
        let required = if cid.is_fragment() { wanted } else { topology.copies().write_quorum() };
        // Replace offline and full peers with the next candidates.
        let others = view.candidates(cid).into_iter().filter(|other| other.peer != view.own());
        let available = others.filter(|other| other.usable && !is_full(other.peer));
        let available: Vec<PeerId> =
            available.take(wanted).map(|candidate| candidate.peer).collect();
        if available.len() < required {
            let detail = format!(
                "only {} of the {wanted} peers for block {cid} are online with free space, and a \
                 drain needs {required}; start or add peers, or free space",
                available.len(),
            );
            short = Some(Fault::new(Kind::Unavailable, detail));
        }
        for peer in available {
            targets.entry(peer).or_default().push(*cid);
        }
    }
    Ok((targets, short))
}
