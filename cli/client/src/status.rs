//! Fetches the cluster status, including from peers that predate `GET /api/v1/status`.

use std::time::Duration;

pub use protocol_api::doctor::Snapshot;
use protocol_api::{
    Cluster, ClusterEncryption, Health, MemberEncryption, PeerStatus, RepairStatus, Status,
};
use protocol_base::topology::ReplicaCount;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;

use crate::endpoint::{Endpoint, Endpoints, Routing};
use crate::error::EndpointError;
use crate::request::ApiRequest;
use crate::response::json_body;

/// Shorter than the usual timeout: status requests do not wait for a leader.
const STATUS_TIMEOUT: Duration = Duration::from_secs(6);
/// The daemon's default replication factor, assumed for peers that do not report theirs.
const DEFAULT_REPLICAS: u8 = 3;

/// Returns the snapshot of the first endpoint that responds.
pub async fn fetch(endpoints: &Endpoints) -> Result<Snapshot, Fault> {
    endpoints
        .with_failover_within(Routing::InOrder, Duration::ZERO, async |peer| {
            fetch_from(endpoints, peer).await
        })
        .await
}

/// Returns the snapshot of one endpoint.
pub async fn fetch_from(endpoints: &Endpoints, peer: &Endpoint) -> Result<Snapshot, EndpointError> {
    let (status, is_legacy) = match get(endpoints, peer, "status").await {
        Err(EndpointError::Response(fault)) if fault.kind == Kind::NotFound => {
            (assemble(endpoints, peer).await?, true)
        }
        status => (status?, false),
    };
    Ok(Snapshot { endpoint: peer.to_string(), status, is_legacy })
}

/// Returns whether each member encrypts its data, or no members if the peer predates encryption.
pub async fn encryption(endpoints: &Endpoints) -> Result<Vec<MemberEncryption>, Fault> {
    let request = ApiRequest::get("cluster/encryption", "read which members encrypt");
    match request.no_unavailable_retries().send::<ClusterEncryption>(endpoints).await {
        Err(fault) if fault.kind == Kind::NotFound => Ok(Vec::new()),
        response => Ok(response?.members),
    }
}

async fn get<T: DeserializeOwned>(
    endpoints: &Endpoints,
    peer: &Endpoint,
    path: &str,
) -> Result<T, EndpointError> {
    let request = ApiRequest::get(path, "read the cluster status").timeout(STATUS_TIMEOUT);
    json_body(peer, &request.operation, request.send_to(endpoints, peer).await?).await
}

/// Builds a status from the routes that every version has.
async fn assemble(endpoints: &Endpoints, peer: &Endpoint) -> Result<Status, EndpointError> {
    let mut cluster: Cluster = get(endpoints, peer, "cluster").await?;
    // A peer keeps naming its last leader after losing quorum, but stops being ready.
    let is_ready = match endpoints.is_ready(peer).await {
        Err(failure @ EndpointError::Unreachable(_)) => return Err(failure),
        outcome => outcome.is_ok(),
    };
    let unknown = RepairStatus { is_more: true, ..RepairStatus::default() };
    let repair = get(endpoints, peer, "repair").await.unwrap_or(unknown);
    let storing = cluster.peers.iter().filter(|peer| peer.capacity > 0 && !peer.drained).count();
    let copies = u8::try_from(storing).unwrap_or(u8::MAX).clamp(1, DEFAULT_REPLICAS);
    let copies = ReplicaCount::new(copies).expect("clamped to a valid count");
    let mut health =
        Health::assess(&cluster.peers, is_ready && cluster.leader.is_some(), copies, &repair);
    if health.quorum {
        health.summary += " This assumes the default replication factor, because the peer is too old to report it.";
    }
    cluster.peers.sort_by(|a, b| a.name.cmp(&b.name));
    let peers = cluster.peers.into_iter().map(|peer| PeerStatus {
        reachable: peer.is_online(),
        peer,
        ..PeerStatus::default()
    });
    Ok(Status {
        cluster_id: cluster.id,
        cluster_name: cluster.name,
        leader: cluster.leader.filter(|_| health.quorum),
        replicas: DEFAULT_REPLICAS.into(),
        health,
        repair,
        peers: peers.collect(),
        ..Status::default()
    })
}
