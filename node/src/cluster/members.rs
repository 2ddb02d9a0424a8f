//! Applies the committed member list and topology to the network and the peer table.
//!
//! On the leader, this task also proposes a new topology when the members change. Liveness is
//! tracked separately by the peer table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use protocol::limits::CLUSTER_PEERS_MAX;
use protocol::membership::MemberFacts;
use protocol::metadata::{self, Actor, Effect, Member, MemberState, Op, SourceError, query};
use protocol::placement::Placement;
use protocol::topology::{Epoch, ReplicaCount, Topology};
use protocol::{ClusterId, Fault, PeerId};
use tracing::{debug, info, warn};

use super::ClusterContext;
use crate::env::{Env, Membership, Net};
use crate::meta::{Freshness, Meta, RaftId};
use crate::peers::Roster;

/// Poll interval for the member list, in case a change event is lost.
const LOOK: Duration = Duration::from_secs(2);

/// Time without a leader before requesting other peers' member lists. It exceeds an election.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// Peers queried per round, and the timeout for each.
const ASKED_MAX: usize = 3;
/// See [`ASKED_MAX`].
const ASK_PATIENCE: Duration = Duration::from_secs(1);

/// Timeout for committing a topology or an address change.
const PATIENCE: Duration = Duration::from_secs(10);

/// Members and topologies in the local metadata. Empty on a peer that has only just joined.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Agreed {
    members: Vec<Member>,
    replicas: ReplicaCount,
    topology: Option<Topology>,
    earlier: Vec<Topology>,
    /// Raft members from the local log or reported by other peers, excluding known removals. A
    /// lagging peer must admit them, or it could lock out the leader and never catch up.
    seated: BTreeSet<PeerId>,
}

impl Agreed {
    /// Returns the peers to admit. These include `first` until this peer has applied its own join.
    fn admitted(&self, own: u64, first: &BTreeSet<PeerId>) -> BTreeSet<PeerId> {
        let is_behind = self.members.iter().all(|member| member.raft_id != own);
        let first = first.iter().filter(|_| is_behind);
        let members = self.members.iter().map(|member| &member.peer);
        members.chain(&self.seated).chain(first).copied().collect()
    }
}

async fn agreed<E: Env>(meta: &Meta<E>, told: &BTreeMap<RaftId, PeerId>) -> Result<Agreed, Fault> {
    let seats = meta.status().members.into_iter().map(|seat| (seat.raft_id, seat.peer));
    let seats: BTreeMap<RaftId, PeerId> =
        told.iter().map(|(id, peer)| (*id, *peer)).chain(seats).collect();
    let read = move |state: &dyn metadata::Source| {
        let mut seated = BTreeSet::new();
        for (RaftId(id), peer) in &seats {
            if !query::is_removed(state, *id)? {
                seated.insert(*peer);
            }
        }
        let settings = query::settings(state)?;
        // Newest first.
        let mut topologies = query::topologies(state)?.into_iter();
        Ok(Agreed {
            members: all_members(state)?,
            replicas: settings.map_or(ReplicaCount::MIN, |settings| settings.replicas),
            topology: topologies.next(),
            earlier: topologies.collect(),
            seated,
        })
    };
    meta.read(Freshness::Local, read).await
}

/// Returns every member.
///
/// # Errors
/// Fails if the metadata cannot be read.
pub(crate) fn all_members(state: &dyn metadata::Source) -> Result<Vec<Member>, SourceError> {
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
fn concerns(effect: &Effect) -> bool {
    matches!(effect, Effect::MembersChanged | Effect::TopologyChanged | Effect::SettingsChanged)
}

/// Tracks the member list until the peer stops. `first` holds the peers from the join response.
pub(crate) async fn follow_members<E: Env>(
    context: ClusterContext<E>,
    cluster: ClusterId,
    first: BTreeSet<PeerId>,
) {
    let own = context.meta.raft_id().0;
    let mut effects = context.meta.effects(concerns);
    let mut known: Option<Agreed> = None;
    let mut admitted = first.clone();
    let mut told: BTreeMap<RaftId, PeerId> = BTreeMap::new();
    let mut round: usize = 0;
    loop {
        match agreed(&context.meta, &told).await {
            Ok(now) if known.as_ref() != Some(&now) => {
                let members = now.admitted(own, &first);
                if members != admitted {
                    debug!(members = members.len(), "members changed");
                    admitted = members.clone();
                    context.env.net().set_membership(Some(Membership { cluster, members }));
                }
                if !now.members.is_empty() {
                    tell_peers(&context, &now).await;
                }
                known = Some(now);
            }
            Ok(_) => {}
            Err(fault) => warn!(err = %fault, "members not read"),
        }
        if let Some(known) = &known {
            tell_addresses(&context, known).await;
        }
        if let Some(known) = &known
            && context.meta.status().is_leader
        {
            keep_topology(&context, known).await;
        }
        // Keep the reported members until the leader appears in the local log.
        let is_seated = matches!(context.meta.status().leader, Some((_, Some(_))));
        if context.meta.silent_for() < SILENCE_MAX {
            if is_seated {
                told.clear();
            }
        } else {
            round += 1;
            ask_members(&context, &admitted, round, &mut told).await;
        }
        let until = context.env.now().after(LOOK);
        tokio::select! {
            biased; // prefer events to the timer
            told = effects.next() => if told.is_none() { return },
            () = context.env.sleep_until(until) => {}
        }
    }
}

/// Requests the Raft member list from a few peers. A peer that was offline while the leader joined
/// would otherwise reject its connections. `members` is the admitted set, because the local
/// metadata may still be empty.
async fn ask_members<E: Env>(
    context: &ClusterContext<E>,
    members: &BTreeSet<PeerId>,
    round: usize,
    told: &mut BTreeMap<RaftId, PeerId>,
) {
    let own = context.env.net().local_peer();
    let others: Vec<PeerId> = members.iter().copied().filter(|peer| *peer != own).collect();
    let asked = others.iter().cycle().skip(round.wrapping_mul(ASKED_MAX) % others.len().max(1));
    let asked = asked
        .take(ASKED_MAX.min(others.len()))
        .map(|peer| context.meta.ask_seats(*peer, ASK_PATIENCE));
    for seats in join_all(asked).await.into_iter().flatten() {
        let room = CLUSTER_PEERS_MAX.saturating_sub(told.len());
        told.extend(seats.into_iter().take(room));
    }
}

async fn tell_peers<E: Env>(context: &ClusterContext<E>, agreed: &Agreed) {
    let own = context.env.net().local_peer();
    let view = context.peers.view();
    for member in agreed.members.iter().filter(|member| member.peer != own) {
        if !view.peers().contains_key(&member.peer) {
            context.env.net().dial(member.peer, member.addresses.clone());
        }
    }
    let facts = agreed.members.iter().map(|member| MemberFacts {
        peer: member.peer,
        name: member.name.to_string(),
        zone: member.zone.clone(),
        capacity_bytes: member.capacity_bytes,
        addresses: member.addresses.clone(),
        draining: member.state != MemberState::Active,
    });
    let topology = agreed
        .topology
        .clone()
        .unwrap_or_else(|| Topology::new(Epoch(0), agreed.replicas, Vec::new()));
    let roster = Roster { members: facts.collect(), topology, earlier: agreed.earlier.clone() };
    context.peers.set_members(roster).await;
}

/// Commits this peer's addresses if they have changed.
async fn tell_addresses<E: Env>(context: &ClusterContext<E>, agreed: &Agreed) {
    let raft_id = context.meta.raft_id().0;
    let view = context.peers.view();
    let Some(info) = view.peers().get(&view.own()) else { return };
    let own = agreed.members.iter().find(|member| member.raft_id == raft_id);
    if info.addresses.is_empty() || own.is_none_or(|own| own.addresses == info.addresses) {
        return;
    }
    let op = Op::SetAddresses { raft_id, addresses: info.addresses.clone() };
    if let Err(fault) = context.meta.propose(op, Actor::System, PATIENCE).await {
        debug!(err = %fault, "addresses not told yet");
    }
}

/// Proposes a new topology if the members require one.
async fn keep_topology<E: Env>(context: &ClusterContext<E>, agreed: &Agreed) {
    let (members, replicas) = (agreed.members.clone(), agreed.replicas);
    let current = agreed.topology.clone();
    let base = current.as_ref().map_or(Epoch(0), Topology::epoch);
    let placements = context.peers.placements();
    let desired = context.env.compute(move || {
        let current: Option<Arc<Placement>> = current.map(|topology| placements.of(&topology));
        metadata::desired_topology(&members, replicas, current.as_deref())
    });
    let Some(topology) = desired.await else { return };
    let epoch = topology.epoch().0;
    match context.meta.propose(Op::SetTopology { base, topology }, Actor::System, PATIENCE).await {
        Ok(_) => info!(epoch, "topology proposed"),
        // Another proposal won, or leadership changed.
        Err(fault) => debug!(epoch, err = %fault, "topology not replaced"),
    }
}
