//! Fetches the cluster status.

use std::time::Duration;

pub use protocol_api::doctor::Snapshot;
use protocol_api::{ClusterEncryption, MemberEncryption};
use protocol_base::Fault;

use crate::endpoint::{Endpoint, Endpoints, Routing};
use crate::error::EndpointError;
use crate::request::ApiRequest;
use crate::response::json_body;

/// Shorter than the usual timeout: status requests do not wait for a leader.
const STATUS_TIMEOUT: Duration = Duration::from_secs(6);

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
    let request = ApiRequest::get("status", "read the cluster status").timeout(STATUS_TIMEOUT);
    let status =
        json_body(peer, &request.operation, request.send_to(endpoints, peer).await?).await?;
    Ok(Snapshot { endpoint: peer.to_string(), status })
}

/// Returns whether each member encrypts its data.
pub async fn encryption(endpoints: &Endpoints) -> Result<Vec<MemberEncryption>, Fault> {
    let request = ApiRequest::get("cluster/encryption", "read which members encrypt");
    Ok(request.no_unavailable_retries().send::<ClusterEncryption>(endpoints).await?.members)
}
