//! `/healthz`, `/readyz` and `/metrics`: probes and Prometheus metrics.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use prometheus_client::encoding::text::{encode, encode_registry};
use protocol_api::clock_error;
use protocol_base::topology::Topology;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Source, query};

use crate::common::problem::Failure;
use crate::common::{Api, Services};
use crate::monitor::removal_reason;

/// `GET /healthz`: the process serves HTTP.
pub(super) async fn healthz() -> &'static str {
    "ok\n"
}

/// `GET /readyz`: this peer is a member, uses the committed topology, can write its metadata and
/// has recently reached a quorum. It waits for no other peer.
pub(super) async fn readyz(State(api): State<Arc<Api>>) -> Result<&'static str, Failure> {
    if api.is_stopping() {
        return Err(Failure(Fault::new(Kind::Unavailable, "this peer is shutting down")));
    }
    if let Some(reason) = removal_reason(&api.node) {
        return Err(Failure(Fault::new(Kind::Unavailable, reason)));
    }
    // Check the disk before the read below, which could wait for the same disk.
    api.node.meta().check_disk_progress()?;
    let own = api.node.meta().raft_id().0;
    let read = move |state: &dyn Source| {
        let is_member = query::member(state, own)?.is_some();
        Ok((is_member, query::topologies(state)?.first().map(Topology::epoch)))
    };
    let found = api.node.meta().read(Freshness::Local, read).await;
    let unready = |detail: &str| Err(Failure(Fault::new(Kind::Unavailable, detail)));
    if api.node.meta().corruption().is_some() {
        return unready("this peer's metadata is corrupt; restart it with --rejoin TICKET");
    }
    let (is_member, committed) = found?;
    if !is_member {
        return unready("this peer is still joining the cluster");
    }
    if committed
        .is_some_and(|epoch| epoch != api.node.peers().view().placement().topology().epoch())
    {
        return unready("this peer has not applied the current topology yet");
    }
    if let Err(reason) = api.node.meta().check_quorum_contact() {
        return unready(&clock_error(api.node.env().wall()).unwrap_or_else(|| reason.to_string()));
    }
    Ok("ready\n")
}

/// Returns whether `/readyz` would succeed.
pub async fn is_ready(api: &Arc<Api>) -> bool {
    readyz(State(Arc::clone(api))).await.is_ok()
}

/// `GET /metrics`: in the OpenMetrics text format.
pub(super) async fn metrics(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
) -> Response {
    let measured = services.monitor.scrape().await;
    let mut text = String::new();
    if encode_registry(&mut text, &api.registry)
        .and_then(|()| encode(&mut text, &measured))
        .is_err()
    {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    }
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, content_type)], text).into_response()
}
