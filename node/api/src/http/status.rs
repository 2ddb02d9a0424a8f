//! `/api/v1/status` and `/api/v1/events`: the health and load of the cluster.

use std::sync::Arc;

use axum::extract::State;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures::stream;
use node_runtime::env::Env;
use protocol_api as api;
use protocol_base::Fault;

use crate::common::allowance::Holder;
use crate::common::auth::{Caller, Credential};
use crate::common::problem::Failure;
use crate::common::{Api, Services};
use crate::monitor::INTERVAL;

/// Returns the health of the cluster and the load of every peer.
///
/// Works without quorum. A snapshot is reused for one second. Only administrators get the text of
/// findings that can name files, accounts or receivers.
#[utoipa::path(get, path = "/api/v1/status", responses((status = 200, body = api::Status)))]
pub(super) async fn show(
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
) -> Result<Response, Failure> {
    Ok(Json(&*status_for(&services, &caller).await?).into_response())
}

async fn status_for(services: &Services, caller: &Caller) -> Result<Arc<api::Status>, Fault> {
    let mut status = services.monitor.status().await?;
    if !caller.is_admin() {
        api::doctor::redact(Arc::make_mut(&mut status), caller.user().name.as_str());
    }
    Ok(status)
}

/// Streams the cluster status as server-sent events.
///
/// Sends a `status` event about once a second, with the JSON of `GET /api/v1/status`. Works without
/// quorum. The stream ends when the peer stops, the session ends or the token is revoked or expires.
#[utoipa::path(get, path = "/api/v1/events",
    responses((status = 200, body = String, content_type = "text/event-stream"), (status = 429, body = api::Problem)))]
pub(super) async fn events(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(credential): Extension<Credential>,
    caller: Caller,
) -> Result<Response, Failure> {
    let user = Holder::User(caller.user().name.clone());
    let slot = services.event_streams.try_claim(&[user], 1).ok_or_else(|| {
        let detail = "too many event streams are open; close one or use another peer";
        Fault::busy(detail, 5 * INTERVAL)
    })?;
    // An event is built only when the connection can take it, so a slow client queues nothing here.
    let events = stream::unfold((api.node.env().now(), slot), move |(due, slot)| {
        let api = Arc::clone(&api);
        let services = Arc::clone(&services);
        async move {
            api.node.env().sleep_until(due).await;
            if api.is_stopping() {
                return None;
            }
            let caller = credential.local_caller(&api, &services).await.ok()??;
            let status = status_for(&services, &caller).await.ok()?;
            let event = Event::default().event("status").json_data(&*status);
            Some((event, (api.node.env().now().after(INTERVAL), slot)))
        }
    });
    // nginx would otherwise hold events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], Sse::new(events)).into_response())
}
