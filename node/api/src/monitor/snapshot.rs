//! Builds a status snapshot by querying every online member. Needs no quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::calls::{GetRepairStatus, GetStats};
use node_services::meta::Freshness;
use node_services::peers::View;
use parking_lot::Mutex;
use protocol_api::doctor::FullDisks;
use protocol_api::{
    Attendance, Capacity, ClassFacts, Health, LastSpace, Peer, PeerDetails, PeerStatus,
    SafetyFacts, Status,
};
use protocol_base::wire::Class;
use protocol_base::{Fault, PeerId};
use protocol_metadata::metadata::{Source, query};

use super::{cluster, members};

/// How long a snapshot waits for a peer.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Client,
    /// Keeps the members' ledgers of alerts, and starts no count of copies, which reads every index.
    Alerts,
}

/// Returns a status without findings, and what the count of copies adds to it.
pub(super) async fn take(
    node: &Node<RealEnv>,
    purpose: Purpose,
    last_space: &Mutex<LastSpace>,
) -> Result<(Status, SafetyFacts), Fault> {
    let mut cluster = cluster(node).await?;
    let responses = join_all(cluster.peers.iter().map(|peer| query(node, peer))).await;
    let has_leader = node.meta().check_quorum_contact().is_ok();
    if !has_leader {
        let details = responses.iter().filter_map(|it| it.details.as_ref());
        members::show_newest_voters(node, &mut cluster.peers, details);
    }
    let mut peers = Vec::new();
    let mut peer_details = BTreeMap::new();
    for (peer, MemberResponse { status, details }) in cluster.peers.iter().zip(responses) {
        peer_details.extend(details.map(|details| (peer.peer_id.clone(), details)));
        peers.push(PeerStatus { peer: peer.clone(), ..status });
    }
    peers.sort_by(|a, b| a.peer.name.cmp(&b.peer.name));
    let reports = peers.iter().filter_map(|status| status.repair.clone());
    let mut repair = reports.reduce(|sum, report| sum.and(&report)).unwrap_or_default();
    repair.is_more |= peers.iter().any(|status| status.peer.is_online() && status.repair.is_none());
    let view = node.peers().view();
    let topology = view.placement().topology();
    // Several peers can know of the same loss, so their counts cannot be added.
    let lost = peers.iter().filter_map(|status| Some(status.stats.as_ref()?.lost_objects));
    let facts = node.meta().read(Freshness::Local, ClassFacts::read).await?;
    let copies = topology.copies();
    let mut classes = facts.assess(&peers);
    if classes.pending_versions > 0 && classes.waiting_for.is_none() {
        classes.waiting_for =
            node.env().within(PEER_TIMEOUT, node.conversion_shortage()).await.flatten();
    }
    let attendance = node.meta().read(Freshness::Local, Attendance::read).await?;
    let spaces = last_space.lock().complete(&peers);
    let mut capacity = Capacity::assess(&attendance, &spaces, copies)
        .map(|capacity| capacity.with_codings(&attendance, &spaces, facts.codings()));
    if let Some(capacity) = &mut capacity {
        for PeerStatus { peer, stats, .. } in &peers {
            let stats = stats.as_ref().filter(|_| capacity.limited_by.contains(&peer.name));
            let details = peer_details.get(&peer.peer_id);
            if let Some(full) = stats.and_then(|stats| FullDisks::of(&peer.name, stats, details)) {
                capacity.summary += &format!(" {}", full.sentence());
            }
        }
    }
    let read = move |state: &dyn Source| {
        let mut facts = SafetyFacts::new(copies);
        facts.degraded_writes = query::allows_degraded_writes(state)?;
        facts.sole_holders = query::single_copies(state)?.keys().map(PeerId::to_string).collect();
        Ok(facts)
    };
    let mut safety_facts = node.meta().read(Freshness::Local, read).await?;
    safety_facts.attendance = attendance.clone();
    safety_facts.is_verified = topology.peers().len() == peers.len()
        && peers
            .iter()
            .all(|member| has_verified(&view, member, peer_details.get(&member.peer.peer_id)));
    let mut copy_reports = BTreeMap::new();
    for (id, details) in &peer_details {
        safety_facts.machines.extend(details.machine.clone().map(|machine| (id.clone(), machine)));
        copy_reports.extend(id.parse::<PeerId>().ok().zip(details.copy_report.clone()));
    }
    if purpose == Purpose::Client {
        safety_facts.counted = Box::pin(node.count_copies(&copy_reports)).await;
        peer_details.values_mut().for_each(|details| details.alert_ledger = None);
    }
    let health = Health::assess(&cluster.peers, has_leader, &repair, &classes, &safety_facts)
        .with_disks(&peers)
        .with_clock(node.env().wall())
        .with_capacity(capacity.as_ref().unwrap_or(&Capacity::default()))
        .with_lost_objects(lost.fold(node.lost_objects(), u64::max));
    let read = |state: &dyn Source| Ok((query::level(state)?.0, query::gc_paused(state)?));
    let (feature_level, gc_paused) = node.meta().read(Freshness::Local, read).await?;
    let status = Status {
        feature_level,
        gc_paused,
        timeouts: node.meta().timeouts(),
        time_ms: node.env().wall().as_unix_millis(),
        cluster_id: cluster.id,
        cluster_name: cluster.name,
        peer_id: view.own().to_string(),
        leader: cluster.leader.filter(|_| health.quorum),
        replicas: topology.replicas().get() as u64,
        health,
        capacity,
        repair,
        peers,
        classes,
        peer_details,
        attendance,
        ..Status::default()
    };
    Ok((status, safety_facts))
}

/// Returns whether the topology is up to date for a member, and the member has found nothing to
/// repair under the same view as this peer's.
fn has_verified(view: &View, member: &PeerStatus, details: Option<&PeerDetails>) -> bool {
    let placed =
        member.peer.peer_id.parse().ok().and_then(|id| view.placement().topology().peer(id));
    let (Some(placed), Some(details), Some(_)) = (placed, details, &member.repair) else {
        return false;
    };
    if placed.capacity_bytes != member.peer.capacity {
        return false;
    }
    details.verified_stamp.is_some() && details.verified_stamp == view.stamp()
}

#[derive(Default)]
struct MemberResponse {
    status: PeerStatus,
    details: Option<PeerDetails>,
}

async fn query(node: &Node<RealEnv>, peer: &Peer) -> MemberResponse {
    match peer.peer_id.parse::<PeerId>() {
        Ok(id) if id == node.peers().view().own() => query_local(node).await,
        Ok(id) if peer.is_online() => query_remote(node, id).await,
        Ok(_) | Err(_) => MemberResponse::default(),
    }
}

async fn query_local(node: &Node<RealEnv>) -> MemberResponse {
    let (report, repair) = tokio::join!(
        node.env().within(PEER_TIMEOUT, node.peers().stats().local()),
        node.env().in_time(PEER_TIMEOUT, node.repair_status()),
    );
    let (stats, details) = report.flatten().map(|report| (report.stats, report.details)).unzip();
    let status = PeerStatus {
        reachable: true,
        rtt_ms: Some(0),
        clock_offset_ms: Some(0),
        repair: repair.ok(),
        stats,
        ..PeerStatus::default()
    };
    MemberResponse { status, details }
}

async fn query_remote(node: &Node<RealEnv>, peer: PeerId) -> MemberResponse {
    let env = node.env();
    let rpc = &node.objects().rpc;
    let sent = env.now();
    let sent_ms = env.wall().as_unix_millis();
    let ((report, rtt), repair) = tokio::join!(
        async {
            (rpc.call(peer, Class::Control, GetStats, PEER_TIMEOUT).await, env.now().since(sent))
        },
        rpc.call(peer, Class::Control, GetRepairStatus, PEER_TIMEOUT),
    );
    let repair = repair.ok();
    let Ok(report) = report else {
        return MemberResponse {
            status: PeerStatus { repair, ..PeerStatus::default() },
            details: None,
        };
    };
    let rtt_ms = u64::try_from(rtt.as_millis()).unwrap_or(u64::MAX);
    let midpoint_ms = sent_ms.saturating_add(rtt_ms / 2);
    let status = PeerStatus {
        reachable: true,
        rtt_ms: Some(rtt_ms),
        clock_offset_ms: report.stats.time_ms.checked_signed_diff(midpoint_ms),
        repair,
        stats: Some(report.stats),
        ..PeerStatus::default()
    };
    MemberResponse { status, details: Some(report.details) }
}
