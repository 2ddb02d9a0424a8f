//! `/api/v1/catalog`: the other clusters that this peer knows, and the state of their catalogs.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use node_peer::search::{Part, QueryOutcome};
use node_runtime::env::Env;
use protocol_api as api;
use protocol_federation::catalog::{ClusterStatus, Reachability};
use protocol_metadata::metadata::{Source, query};

use super::search::{millis, state_of};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Lists the known clusters and the state of their catalogs.
#[utoipa::path(get, path = "/api/v1/catalog/clusters",
    responses((status = 200, body = api::Clusters)))]
pub(super) async fn clusters(
    State(api): State<Arc<Api>>,
    _caller: Caller,
) -> Result<Json<api::Clusters>, Failure> {
    let read = |state: &dyn Source| Ok((query::settings(state)?, query::catalog(state)?));
    let (settings, catalog) = api.node.meta().read(GUARDED, read).await?;
    let own = api::OwnCatalog {
        id: api.node.cluster().to_string(),
        name: settings.map(|settings| settings.name.to_string()).unwrap_or_default(),
        entries: catalog.entries,
        told: catalog.sequence > 0,
    };
    let wall = api.node.env().wall();
    let known = api.node.catalogs().known();
    let part = |known: &ClusterStatus| {
        // Only a summary of this catalog is stored, so searches query its cluster if it may match.
        let is_queried = api.node.catalogs().is_summed(known.cluster);
        let asked = is_queried.then_some(QueryOutcome::Answered);
        Part { asked, ..Part::of(known.clone(), wall) }
    };
    let mut clusters: Vec<api::KnownCluster> =
        known.iter().map(|known| document(known, &part(known))).collect();
    clusters.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    Ok(Json(api::Clusters { own, clusters }))
}

fn document(known: &ClusterStatus, part: &Part) -> api::KnownCluster {
    api::KnownCluster {
        id: known.cluster.to_string(),
        name: known.name.to_string(),
        peers: known.peers,
        entries: known.entries,
        held: known.held,
        age_ms: part.age.map(millis),
        reachable: known.reach == Reachability::Reached,
        state: state_of(part),
        contacts: known.contacts.clone(),
    }
}
