//! Applies the committed member list and topology to the network and the peer table.
//!
//! On the leader, this task also proposes a new topology when the members change, and records their
//! absences. Liveness is tracked separately by the peer table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::{Env, Membership, Net};
use node_services::meta::{Freshness, Meta, RaftId};
use node_services::peers::Roster;
use protocol_base::limits::CLUSTER_PEERS_MAX;
use protocol_base::membership::MemberFacts;
use protocol_base::placement::Placement;
use protocol_base::topology::{Epoch, ReplicaCount, Topology};
use protocol_base::{ClusterId, Fault, PeerId};
use protocol_metadata::metadata::attendance::{self, Attendance};
use protocol_metadata::metadata::{
    self, Actor, Effect, Member, MemberState, Op, SourceError, query,
};
use tracing::{debug, info, warn};

use super::ClusterContext;

/// Poll interval for the member list, in case a change event is lost.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Time without a leader before requesting other peers' member lists. It exceeds an election.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// The most peers that are asked for their member list in one round.
const FANOUT_MAX: usize = 3;
/// The timeout for requesting one peer's member list.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for committing a topology or an address change.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Members and topologies in the local metadata. Empty on a peer that has only just joined.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MemberSnapshot {
    members: Vec<Member>,
    replicas: ReplicaCount,
    topology: Option<Topology>,
    earlier: Vec<Topology>,
    attendance: BTreeMap<PeerId, Attendance>,
    /// Raft members from the local log or reported by other peers, excluding known removals. A
    /// lagging peer must admit them, or it could lock out the leader and never catch up.
    raft_peers: BTreeSet<PeerId>,
}

impl MemberSnapshot {
    /// Returns the peers to admit. These include `first` until this peer has applied its own join.
    fn admitted(&self, own: u64, first: &BTreeSet<PeerId>) -> BTreeSet<PeerId> {
        let is_behind = self.members.iter().all(|member| member.raft_id != own);
        let first = first.iter().filter(|_| is_behind);
        let members = self.members.iter().map(|member| &member.peer);
        members.chain(&self.raft_peers).chain(first).copied().collect()
    }
}

async fn read_members<E: Env>(
    meta: &Meta<E>,
    reported: &BTreeMap<RaftId, PeerId>,
) -> Result<MemberSnapshot, Fault> {
    let raft_members =
        meta.status().members.into_iter().map(|member| (member.raft_id, member.peer));
    let raft_members: BTreeMap<RaftId, PeerId> =
        reported.iter().map(|(id, peer)| (*id, *peer)).chain(raft_members).collect();
    let read = move |state: &dyn metadata::Source| {
        let mut raft_peers = BTreeSet::new();
        for (RaftId(id), peer) in &raft_members {
            if !query::is_removed(state, *id)? {
                raft_peers.insert(*peer);
            }
        }
        let settings = query::settings(state)?;
        // Newest first.
        let mut topologies = query::topologies(state)?.into_iter();
        Ok(MemberSnapshot {
            members: all_members(state)?,
            replicas: settings.map_or(ReplicaCount::MIN, |settings| settings.replicas),
            topology: topologies.next(),
            earlier: topologies.collect(),
            attendance: attendance::all(state)?,
            raft_peers,
        })
    };
    meta.read(Freshness::Local, read).await
}

/// Returns every member.
pub fn all_members(state: &dyn metadata::Source) -> Result<Vec<Member>, SourceError> {
    let mut members: Vec<Member> = Vec::new();
    while members.len() < CLUSTER_PEERS_MAX {
        let after = members.last().map(|member| member.raft_id);
        let page = query::members(state, after, CLUSTER_PEERS_MAX)?;
        if page.is_empty() {
            break;
        }
        members.extend(page);
    }
    Ok(members)
}

/// Returns whether an event may affect membership or placement.
fn is_relevant(effect: &Effect) -> bool {
    matches!(effect, Effect::MembersChanged | Effect::TopologyChanged | Effect::SettingsChanged)
}

/// Tracks the member list until the peer stops. `first` holds the peers from the join response.
pub(crate) async fn follow_members<E: Env>(
    context: ClusterContext<E>,
    cluster: ClusterId,
    first: BTreeSet<PeerId>,
) {
    let own = context.meta.raft_id().0;
    let mut effects = context.meta.effects(is_relevant);
    let mut known: Option<MemberSnapshot> = None;
    let mut admitted = first.clone();
    let mut reported: BTreeMap<RaftId, PeerId> = BTreeMap::new();
    let mut round: usize = 0;
    loop {
        match read_members(&context.meta, &reported).await {
            Ok(now) if known.as_ref() != Some(&now) => {
                let members = now.admitted(own, &first);
                if members != admitted {
                    debug!(members = members.len(), "members changed");
                    admitted = members.clone();
                    context.env.net().set_membership(Some(Membership { cluster, members }));
                }
                if !now.members.is_empty() {
                    update_peer_table(&context, &now).await;
                }
                known = Some(now);
            }
            Ok(_) => {}
            Err(fault) => warn!(err = %fault, "cannot read the member list"),
        }
        if let Some(known) = &known {
            publish_addresses(&context, known).await;
        }
        if let Some(known) = &known
            && context.meta.status().is_leader
        {
            update_topology(&context, known).await;
            if let Err(err) = super::attendance::record(&context, &known.attendance).await {
                debug!(%err, "cannot record which members are offline; will retry");
            }
        }
        // Keep the reported members until the leader appears in the local log.
        let leader_in_log = matches!(context.meta.status().leader, Some((_, Some(_))));
        if context.meta.silent_for() < context.meta.timeouts().scale(SILENCE_MAX) {
            if leader_in_log {
                reported.clear();
            }
        } else {
            round += 1;
            discover_members(&context, &admitted, round, &mut reported).await;
        }
        let until = context.env.now().after(POLL_INTERVAL);
        tokio::select! {
            biased; // prefer events to the timer
            reported = effects.next() => if reported.is_none() { return },
            () = context.env.sleep_until(until) => {}
        }
    }
}

/// Requests the Raft member list from a few peers. A peer that was offline while the leader joined
/// would otherwise reject its connections. `members` is the admitted set, because the local
/// metadata may still be empty.
async fn discover_members<E: Env>(
    context: &ClusterContext<E>,
    members: &BTreeSet<PeerId>,
    round: usize,
    reported: &mut BTreeMap<RaftId, PeerId>,
) {
    let own = context.env.net().local_peer();
    let others: Vec<PeerId> = members.iter().copied().filter(|peer| *peer != own).collect();
    let targets = others.iter().cycle().skip(round.wrapping_mul(FANOUT_MAX) % others.len().max(1));
    let targets = targets
        .take(FANOUT_MAX.min(others.len()))
        .map(|peer| context.meta.fetch_members(*peer, DISCOVERY_TIMEOUT));
    for raft_members in join_all(targets).await.into_iter().flatten() {
        let room = CLUSTER_PEERS_MAX.saturating_sub(reported.len());
        reported.extend(raft_members.into_iter().take(room));
    }
}

async fn update_peer_table<E: Env>(context: &ClusterContext<E>, snapshot: &MemberSnapshot) {
    let own = context.env.net().local_peer();
    let view = context.peers.view();
    for member in snapshot.members.iter().filter(|member| member.peer != own) {
        if !view.peers().contains_key(&member.peer) {
            context.env.net().dial(member.peer, member.addresses.clone());
        }
    }
    let facts = snapshot.members.iter().map(|member| MemberFacts {
        peer: member.peer,
        name: member.name.to_string(),
        zone: member.zone.clone(),
        capacity_bytes: member.capacity_bytes,
        addresses: member.addresses.clone(),
        draining: member.state != MemberState::Active,
    });
    let topology = snapshot
        .topology
        .clone()
        .unwrap_or_else(|| Topology::new(Epoch(0), snapshot.replicas, Vec::new()));
    let roster = Roster { members: facts.collect(), topology, earlier: snapshot.earlier.clone() };
    let excused = snapshot.attendance.iter().filter(|(_, record)| record.is_excused());
    let excused = excused.map(|(peer, _)| *peer).collect();
    context.peers.set_excused(excused).await;
    context.peers.set_members(roster).await;
}

/// Commits this peer's addresses if they have changed.
async fn publish_addresses<E: Env>(context: &ClusterContext<E>, snapshot: &MemberSnapshot) {
    let raft_id = context.meta.raft_id().0;
    let view = context.peers.view();
    let Some(info) = view.peers().get(&view.own()) else { return };
    let own = snapshot.members.iter().find(|member| member.raft_id == raft_id);
    if info.addresses.is_empty() || own.is_none_or(|own| own.addresses == info.addresses) {
        return;
    }
    let op = Op::SetAddresses { raft_id, addresses: info.addresses.clone() };
    if let Err(fault) = context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await {
        debug!(err = %fault, "cannot update this peer's addresses; will retry");
    }
}

/// Proposes a new topology if the members require one.
async fn update_topology<E: Env>(context: &ClusterContext<E>, snapshot: &MemberSnapshot) {
    let members = snapshot.members.clone();
    let replicas = snapshot.replicas;
    let current = snapshot.topology.clone();
    let base = current.as_ref().map_or(Epoch(0), Topology::epoch);
    let placements = context.peers.placements();
    let desired = context.env.compute(move || {
        let current: Option<Arc<Placement>> = current.map(|topology| placements.of(&topology));
        metadata::desired_topology(&members, replicas, current.as_deref())
    });
    let Some(topology) = desired.await else { return };
    let epoch = topology.epoch().0;
    match context
        .meta
        .propose(Op::SetTopology { base, topology }, Actor::System, COMMIT_TIMEOUT)
        .await
    {
        Ok(_) => info!(epoch, "topology proposed"),
        // Another proposal won, or leadership changed.
        Err(fault) => debug!(epoch, err = %fault, "topology proposal failed"),
    }
}
