//! `/api/v1/repair`: repair progress, scrubbing and garbage collection.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use node_services::calls::ResetDiskErrors;
use protocol_api as api;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};

use crate::common::auth::Caller;
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::{Api, Services};

const PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns repair and scrub progress, and known data loss.
///
/// Covers the whole cluster, or only this peer if `own` is set. If a peer does not respond within
/// two seconds, it is left out and `is_more` is true.
#[utoipa::path(get, path = "/api/v1/repair", params(("own" = Option<bool>, Query)),
    responses((status = 200, body = api::RepairReport)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::RepairReport>, Failure> {
    let own = Params::new(query).flag("own")?.unwrap_or(false);
    if own {
        let (status, lost_objects) = (api.node.repair_status().await?, api.node.lost_objects());
        return Ok(Json(api::RepairReport { status, lost_objects, incomplete_files: 0 }));
    }
    let (status, cluster) =
        tokio::join!(api.node.repair_status_of_all(), services.monitor.status());
    let cluster = cluster?;
    let counted = cluster.safety.as_ref().and_then(|it| it.counted.as_ref());
    Ok(Json(api::RepairReport {
        status: status?,
        lost_objects: cluster.health.lost_objects,
        incomplete_files: counted.map_or(0, |it| it.incomplete_files),
    }))
}

/// Starts verifying all blocks on this peer at the maximum scrub rate.
///
/// Restarts a pass that is in progress. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/repair/scrub", responses((status = 202, description = "The scrub has started")))]
pub(super) async fn scrub(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    api.node.begin_scrub().await?;
    Ok(StatusCode::ACCEPTED)
}

/// Acknowledges the errors of a disk, which resets their counts.
///
/// `peer` is a member's id, by default this peer's. `disk` is the path of one of its disks, by default
/// its data directory. Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/repair/disk-errors",
    params(("peer" = Option<String>, Query), ("disk" = Option<String>, Query)),
    responses((status = 204), (status = 404, body = api::Problem)))]
pub(super) async fn acknowledge(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    let mut params = Params::new(query);
    let view = api.node.peers().view();
    let peer: PeerId = params.parse("peer", "a peer id")?.unwrap_or(view.own());
    let path = params.take("disk")?.unwrap_or_default();
    let objects = api.node.objects();
    if peer == view.own() {
        objects.store.reset_disk_errors(&path)?;
    } else if view.peers().contains_key(&peer) {
        objects.rpc.call(peer, Class::Control, ResetDiskErrors { path }, PEER_TIMEOUT).await?;
    } else {
        return Err(Fault::new(Kind::NotFound, format!("{peer} is not a member")).into());
    }
    services.monitor.expire().await;
    Ok(StatusCode::NO_CONTENT)
}

/// Starts garbage collection on every online peer.
///
/// Collection also runs automatically. Deleted data is still kept for the grace period. Requires an
/// administrator.
#[utoipa::path(post, path = "/api/v1/repair/collect", responses((status = 202, description = "Collection is queued")))]
pub(super) async fn collect(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    api.node.collect().await?;
    Ok(StatusCode::ACCEPTED)
}
