//! `/api/v1/cluster/options`: the cluster's URL, its audience, whether users can list each other, and
//! the copies that an upload waits for.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_metadata::metadata::address::parse_base_url;
use protocol_metadata::metadata::friends::{self, Audience};
use protocol_metadata::metadata::{Op, SettingOp, Source, query};

use super::friends::audience_document;
use super::{named, proposed};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

type Options = Result<Json<api::ClusterOptions>, Failure>;

/// Returns the cluster's URL, its audience, and its options for uploads and sharing.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/cluster/options", responses((status = 200, body = api::ClusterOptions)))]
pub(super) async fn show(State(api): State<Arc<Api>>) -> Options {
    describe(&api, Freshness::Local).await
}

/// Changes the cluster's URL, its audience, or its options for uploads and sharing.
///
/// Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/cluster/options", request_body = api::SetClusterOptions,
    responses((status = 200, body = api::ClusterOptions)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(change): Json<api::SetClusterOptions>,
) -> Options {
    caller.must_be_admin()?;
    let url = match change.url.as_deref() {
        None => None,
        Some("") => Some(SettingOp::ClusterUrl(None)),
        Some(url) => Some(SettingOp::ClusterUrl(Some(named(parse_base_url(url))?))),
    };
    let audience = change.audience.map(|audience| match audience {
        api::Audience::Friends => Audience::Friends,
        api::Audience::Everyone => Audience::Everyone,
    });
    for op in change
        .list_people
        .map(SettingOp::ListPeople)
        .into_iter()
        .chain(change.hold_deliveries.map(SettingOp::HoldDeliveries))
        .chain(audience.map(SettingOp::Audience))
        .chain(change.wait_for_zones.map(SettingOp::WaitForZones))
        .chain(url)
        .chain(change.degraded_writes.map(SettingOp::DegradedWrites))
    {
        proposed(&api, &caller, &headers, Op::Setting(op)).await?;
    }
    describe(&api, Freshness::Latest).await
}

async fn describe(api: &Api, freshness: Freshness) -> Options {
    let read = |state: &dyn Source| {
        Ok(api::ClusterOptions {
            url: query::cluster_url(state)?,
            degraded_writes: query::allows_degraded_writes(state)?,
            wait_for_zones: Some(query::waits_for_zones(state)?),
            audience: Some(audience_document(friends::query::audience(state)?)),
            audience_pending: friends::query::is_audience_pending(state)?,
            list_people: Some(query::lists_people(state)?),
            hold_deliveries: query::holds_deliveries(state)?,
        })
    };
    Ok(Json(api.node.meta().read(freshness, read).await?))
}
