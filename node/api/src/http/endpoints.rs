//! `/api/v1/endpoints`: the addresses at which clients reach the cluster.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_metadata::metadata::{Source, https, query};

use crate::common::problem::Failure;
use crate::common::{Api, Services};

/// Returns the cluster's URL, the fingerprint of its CA and the endpoint of each member.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/endpoints", responses((status = 200, body = api::Endpoints)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
) -> Result<Json<api::Endpoints>, Failure> {
    let read = |state: &dyn Source| Ok((query::cluster_url(state)?, https::authority(state)?));
    let (url, authority) = api.node.meta().read(Freshness::Local, read).await?;
    let snapshot = services.monitor.status().await?;
    let mut endpoints = api::Endpoints {
        cluster_id: api.node.cluster().to_string(),
        url,
        local_name: api.node.peers().stats().details().local_name,
        ca_fingerprint: authority.map(|it| api::certificate_fingerprint(&it.certificate)),
        ..api::Endpoints::default()
    };
    for api::PeerStatus { peer, .. } in &snapshot.peers {
        let mut endpoint = api::PeerEndpoint::default();
        endpoint.peer_id.clone_from(&peer.peer_id);
        endpoint.name.clone_from(&peer.name);
        endpoint.url = snapshot.peer_details.get(&peer.peer_id).and_then(|it| it.endpoint.clone());
        endpoints.peers.push(endpoint);
    }
    Ok(Json(endpoints))
}
