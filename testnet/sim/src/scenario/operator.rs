//! A simulated operator, who founds the cluster, invites machines, drains one and removes lost
//! ones.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node_peer::{Founding, StartMode};
use node_runtime::env::Env as _;
use protocol_base::invite::{Ticket, secret_hash};
use protocol_base::{Fault, Kind, PeerId, Prng};
use protocol_metadata::metadata::friends::Audience;
use protocol_metadata::metadata::voters::voter_count;
use protocol_metadata::metadata::{
    Actor, BucketName, BucketSetting, DisplayName, FeatureLevel, Label, MemberState, Op, SettingOp,
    UserName, query,
};

use super::cluster::{Cluster, Host};
use super::plan::Plan;
use node_services::meta::Freshness;

/// Virtual time allowed to form a cluster without faults. Each join and each voter promotion takes
/// a second or two.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The operator's polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Lifetime of a ticket. It exceeds any simulated clock error.
const TICKET_MILLIS: u64 = 7 * 24 * 3_600_000;

/// Returns the settings with which the first machine founds the cluster.
pub(super) fn founding_entry(plan: &Plan) -> StartMode {
    StartMode::Found(Founding {
        cluster_name: DisplayName::new("simulated").expect("the name is valid"),
        admin_token_hash: secret_hash(b"the administrator's token"),
        replicas: plan.replicas,
        grace_ms: plan.grace_ms,
    })
}

/// Starts the machines one at a time, without faults. Returns whether the cluster formed in time.
pub async fn form(cluster: &Arc<Cluster>) -> bool {
    let clock = cluster.world.clock();
    let end = clock.nanos() + u64::try_from(FORMATION_TIMEOUT.as_nanos()).unwrap_or(u64::MAX);
    while clock.nanos() < end {
        let hosts = cluster.hosts();
        match hosts.iter().find(|host| host.node().is_none()) {
            Some(next) if next.needs_invitation() => invite(cluster, &hosts[0], next).await,
            Some(next) => next.boot(),
            None if is_settled(&hosts) && open_to_everyone(&hosts[0]).await => return true,
            None => {}
        }
        clock.sleep(POLL_INTERVAL).await;
    }
    false
}

/// Returns the command that makes a bucket purge its trash after the grace period. With the 30 days
/// of a new bucket, no run would free a deleted object.
#[must_use]
pub const fn short_trash(name: BucketName) -> Op {
    Op::Setting(SettingOp::Bucket { name, setting: BucketSetting::KeepDeleted(None) })
}

/// Creates a bucket with a [`short_trash`]. Returns whether that succeeded.
pub async fn create_bucket(host: &Host, name: BucketName) -> bool {
    let Some(node) = host.node() else { return false };
    let propose = |op| node.meta().propose(op, Actor::User(UserName::admin()), TIMEOUT);
    propose(Op::CreateBucket { name: name.clone() }).await.is_ok()
        && propose(short_trash(name)).await.is_ok()
}

/// Chooses the audience, without which nothing can be published. Returns whether that is done.
async fn open_to_everyone(host: &Host) -> bool {
    let Some(node) = host.node() else { return false };
    let op = Op::Setting(SettingOp::Audience(Audience::Everyone));
    node.meta().supported_level() < FeatureLevel::PRIVATE_DEFAULTS
        || node.meta().propose(op, Actor::System, TIMEOUT).await.is_ok()
}

/// Returns whether the voter set is complete and every node's topology includes all peers.
fn is_settled(hosts: &[Arc<Host>]) -> bool {
    let nodes: Vec<_> = hosts.iter().filter_map(|host| host.node()).collect();
    let peers: BTreeSet<PeerId> = hosts.iter().map(|host| host.machine.peer()).collect();
    let has_full_topology = nodes.iter().all(|node| {
        let view = node.peers().view();
        let placed = view.placement().topology().peers().iter().map(|peer| peer.id);
        placed.collect::<BTreeSet<_>>() == peers
    });
    let votes = nodes.iter().map(|node| node.meta().status()).find(|status| status.is_leader);
    let votes = votes.is_some_and(|status| {
        !status.is_joint
            && status.is_membership_committed
            && status.voters().len() == voter_count(hosts.len())
    });
    has_full_topology && votes
}

/// Invites new machines and removes lost ones, for as long as the run lasts.
pub(super) async fn operate(cluster: Arc<Cluster>, mut prng: Prng) {
    loop {
        cluster.world.clock().sleep(POLL_INTERVAL + Duration::from_millis(prng.below(1_000))).await;
        let hosts = cluster.hosts();
        let running: Vec<_> = hosts.iter().filter(|host| host.node().is_some()).collect();
        let Some(via) = prng.index(running.len()).map(|index| running[index]) else { continue };
        for host in &hosts {
            if host.needs_invitation() {
                invite(&cluster, via, host).await;
            }
            // Sometimes the operator is slow to react.
            if host.needs_removal() && prng.chance(1, 3) {
                remove(&cluster, via, host).await;
            }
        }
        let drained = cluster.plan.drained.and_then(|number| hosts.get(number));
        if let Some(host) = drained.filter(|host| !host.is_retired())
            && !cluster.faults_stopped.load(Ordering::Relaxed)
            && drain(via, host).await
            && !cluster.faults_stopped.load(Ordering::Relaxed)
        {
            cluster.retire(host);
        }
    }
}

/// Starts or polls the drain of `host`. Returns whether it can be shut down.
pub async fn drain(via: &Host, host: &Host) -> bool {
    let peer = host.machine.peer();
    let drained = via.call(TIMEOUT, async move |node| -> Result<bool, Fault> {
        let read =
            move |state: &dyn protocol_metadata::metadata::Source| query::member_of(state, peer);
        let Some(member) = node.meta().read(Freshness::Latest, read).await? else {
            return Ok(false);
        };
        if member.state == MemberState::Active {
            let op = Op::Drain { raft_id: member.raft_id };
            node.meta().propose(op, Actor::System, TIMEOUT).await?;
        }
        // Shutting down a peer that is still a voter would reduce fault tolerance.
        let votes = node.meta().status().voters().iter().any(|voter| voter.0 == member.raft_id);
        Ok(member.state == MemberState::Drained && !votes)
    });
    matches!(drained.await, Some(Ok(true)))
}

/// Creates a ticket on `via` and gives it to `host`.
pub async fn invite(cluster: &Cluster, via: &Host, host: &Host) {
    let ticket = via.call(TIMEOUT, async move |node| -> Result<Ticket, Fault> {
        let expires = node.env().wall().after_millis(TICKET_MILLIS);
        let (secret, ticket) = node.new_ticket(expires)?;
        let label = Label::default();
        let op = Op::Invite { secret_hash: secret_hash(&secret), expires, label };
        node.meta().propose(op, Actor::System, TIMEOUT).await?;
        Ok(ticket)
    });
    match ticket.await {
        Some(Ok(ticket)) => host.invite(StartMode::Join(ticket)),
        Some(Err(fault)) => {
            cluster.world.record(format_args!("no ticket for {}: {fault}", host.number), &[]);
        }
        None => {}
    }
}

/// Removes a retired machine from the membership.
pub async fn remove(cluster: &Cluster, via: &Host, host: &Host) {
    let peer = host.machine.peer();
    let removed = via.call(TIMEOUT, async move |node| -> Result<(), Fault> {
        let read =
            move |state: &dyn protocol_metadata::metadata::Source| query::member_of(state, peer);
        let Some(member) = node.meta().read(Freshness::Latest, read).await? else { return Ok(()) };
        let op = Op::RemoveMember { raft_id: member.raft_id };
        match node.meta().propose(op, Actor::System, TIMEOUT).await {
            Ok(_) => Ok(()),
            Err(fault) if fault.kind == Kind::NotFound => Ok(()),
            Err(fault) => Err(fault),
        }
    });
    if let Some(Ok(())) = removed.await {
        cluster.world.record(format_args!("removed {}", host.number), &[]);
        host.mark_removed();
    }
}
