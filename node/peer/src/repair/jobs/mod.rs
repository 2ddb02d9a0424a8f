//! Connects the job queue to the rest of the peer: liveness, job affinity and execution.
//!
//! `executor` runs local and stolen jobs, `restore` writes one replica or fragment, `source` reads
//! the block for it, `batch` copies several small ones, and `pull` copies large ones in disk order.
//! Scheduling decisions are in `protocol_blocks::work`.

mod batch;
mod executor;
mod file_order;
mod neighbours;
mod pull;
mod restore;
mod source;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::{DiskError, Env};
use node_services::peers::Peers;
use node_services::work::{Inbox, SuitabilityFn, Work, run};
use protocol_base::PeerId;
use protocol_blocks::repair::BudgetSettings;
use protocol_blocks::work::{Affinity, JobAction, JobSpec, Policy, Subject};
use tracing::error;

use super::RepairContext;
use crate::objects::source_in_zone;

pub(crate) use executor::run_executor;
pub(crate) use pull::PullState;
pub(super) use pull::reserve_for_target;
pub(super) use restore::{NO_ROOM, RestoreOutcome, restore};
pub(crate) use source::read_block;

/// Concurrent foreground jobs. They are I/O-bound and hold one block each.
const FOREGROUND_SLOTS: usize = 8;
/// Concurrent background jobs: enough to saturate a link, and half the number that slows clients.
const BACKGROUND_SLOTS: usize = 4;
/// Concurrent background jobs on a fast peer without clients. Transfers then continue while the
/// targets sync.
const IDLE_BACKGROUND_SLOTS: usize = 8;
/// Timeout for a single-block job, longer than the timeouts of all its sources. Without it, a hung
/// disk would hold the job forever, because the lease is renewed while this peer runs.
const BLOCK_JOB_TIMEOUT: Duration = Duration::from_secs(120);
/// How often the queue's peer list is updated.
const PEER_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Job execution settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkSettings {
    /// The I/O budget for background jobs.
    pub budget: BudgetSettings,
    /// Whether this peer steals jobs, beyond those that only it can run.
    pub steals: bool,
}

impl Default for WorkSettings {
    fn default() -> Self {
        Self { budget: BudgetSettings::default(), steals: true }
    }
}

/// Runs the job queue. Without `steals`, it takes only those remote jobs that are addressed to it.
pub(crate) async fn run_queue<E: Env>(context: RepairContext<E>, inbox: Inbox, steals: bool) {
    let (peers, store) = (context.peers.clone(), context.store.clone());
    let suitability: SuitabilityFn = Arc::new(move |peer, spec| {
        let own = peers.view().own();
        if pull::is_pulled(&store, own, spec) {
            Affinity::Not
        } else {
            affinity(&peers, peer, spec)
        }
    });
    let mut policy =
        Policy { slots: FOREGROUND_SLOTS, background_slots: BACKGROUND_SLOTS, ..Policy::default() };
    if !steals {
        (policy.asked, policy.wait_after, policy.comparisons) = (0, 0, 0);
    }
    match run(context.env.clone(), policy, inbox, suitability).await {
        Ok(()) => {}
        // This peer can no longer repair its partitions, but other peers would keep relying on it.
        Err(err @ DiskError::Corrupt { .. }) => {
            error!(%err, "job queue stopped");
            // Keep serving until it is safe to stop. Just after startup, no other peer is known
            // yet.
            while !context.cluster().can_stop_safely() {
                context.env.sleep_until(context.env.now().after(PEER_POLL_INTERVAL)).await;
            }
            context.store.fail(format!("cannot read the job queue: {err}"));
        }
        Err(err) => error!(%err, "job queue stopped"),
    }
}

fn affinity(peers: &Peers, peer: PeerId, spec: &JobSpec) -> Affinity {
    match (JobAction::of(spec), spec.subject) {
        (Some(JobAction::Restore(cid, job)), _) => {
            let view = peers.view();
            let crosses_needlessly =
                !view.is_same_zone(peer, job.target) && source_in_zone(&view, &cid, &job).is_some();
            if crosses_needlessly { Affinity::Not } else { job.suits(peer) }
        }
        (Some(JobAction::Collect(job)), _) => job.suits(peer),
        _ if spec.kind.is_background() => Affinity::Not,
        (_, Subject::Block(cid)) => {
            let holds = peers.view().holders(&cid).iter().any(|candidate| candidate.peer == peer);
            if holds { Affinity::Well } else { Affinity::Enough }
        }
        (_, Subject::Partition(_) | Subject::Everything) => Affinity::Enough,
    }
}

/// Reports online peers to the queue, and those that lost stolen jobs by restarting or going
/// offline, until the peer stops.
pub(crate) async fn follow_peers<E: Env>(env: E, peers: Peers, work: Work) {
    // The incarnation of each peer.
    let mut reported: BTreeMap<PeerId, u64> = BTreeMap::new();
    loop {
        let online: BTreeMap<PeerId, u64> = {
            let view = peers.view();
            let others = view.peers().iter().filter(|(peer, _)| **peer != view.own());
            let online = others.filter(|(peer, _)| view.is_online(**peer));
            online.map(|(peer, info)| (*peer, info.incarnation)).collect()
        };
        if online != reported {
            work.set_peers(online.keys().copied().collect()).await;
            for (peer, start) in &reported {
                if online.get(peer) != Some(start) {
                    work.peer_gone(*peer).await;
                }
            }
            reported = online;
        }
        env.sleep_until(env.now().after(PEER_POLL_INTERVAL)).await;
    }
}
