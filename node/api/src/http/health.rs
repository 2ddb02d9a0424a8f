//! `/healthz`, `/readyz` and `/metrics`: probes and Prometheus metrics.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use prometheus_client::encoding::text::{encode, encode_registry};
use protocol_api::clock_error;
use protocol_base::topology::Topology;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::credential::{self, Scope};
use protocol_metadata::metadata::{Actor, FeatureLevel, Source, query};

use crate::common::auth::{Credential, unauthorized};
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

const NEEDS_TOKEN: &str = "metrics need a token from `shoal key create --metrics`, or an \
    administrator's; send Authorization: Bearer TOKEN";

/// Checks the credential in this peer's own metadata, because metrics matter most without a quorum.
async fn may_scrape(api: &Api, services: &Services, headers: &HeaderMap) -> Result<bool, Fault> {
    let Some(given) = Credential::of(services, &Method::GET, headers)? else { return Ok(false) };
    let meta = api.node.meta();
    if let Some(caller) = given.local_caller(api, services).await? {
        // Below that level, a restricted user's token is the narrowest that a scraper can have.
        let level = meta.read(Freshness::Local, query::level);
        return Ok(caller.is_admin() || level.await? < FeatureLevel::PRIVATE_DEFAULTS);
    }
    let (Credential::Token(hash), now) = (given, api.node.env().wall()) else { return Ok(false) };
    let read = move |state: &dyn Source| {
        let Some((user, token)) = query::user_of_token(state, &hash)? else { return Ok(false) };
        Ok(credential::scope(state, token)? == Some(Scope::Metrics)
            && query::token_expiry(state, token)?.is_none_or(|expires| now < expires)
            && query::is_valid(state, &Actor::Bearer { user: user.name, token })?)
    };
    meta.read(Freshness::Local, read).await
}

/// `GET /metrics`: in the OpenMetrics text format.
pub(super) async fn metrics(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    socket: Option<Extension<Credential>>,
    headers: HeaderMap,
) -> Response {
    if api.private_metrics && socket.is_none() {
        match may_scrape(&api, &services, &headers).await {
            Ok(true) => {}
            Ok(false) => return unauthorized(NEEDS_TOKEN),
            Err(fault) => return Failure(fault).into_response(),
        }
    }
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
