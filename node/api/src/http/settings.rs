//! `/api/v1/cluster`: settings, upgrades and pausing garbage collection.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use futures::future::join_all;
use node_peer::cluster::all_members;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::Fault;
use protocol_base::limits::{GRACE_MS_MAX, REPLICAS_MAX};
use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::{ControlOp, FeatureLevel, Member, Op, Refusal, Source, query};

use super::{gc, propose, proposed, request_id};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::params::Params;
use crate::common::problem::Failure;

type Settings = Result<Json<api::ClusterSettings>, Failure>;

/// Returns the cluster's settings, its feature level and the version of each member.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/cluster/settings", responses((status = 200, body = api::ClusterSettings)))]
pub(super) async fn show(State(api): State<Arc<Api>>) -> Settings {
    describe(&api, Freshness::Local).await
}

/// Changes the replication factor, the grace period or the timeout preset.
///
/// Existing blocks gain or lose replicas in the background. Requires an administrator.
#[utoipa::path(patch, path = "/api/v1/cluster/settings", request_body = api::SetClusterSettings,
    responses((status = 200, body = api::ClusterSettings)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(api::SetClusterSettings { replicas, grace_ms, timeouts }): Json<api::SetClusterSettings>,
) -> Settings {
    caller.must_be_admin()?;
    let out_of_range = || Failure::invalid(format!("replicas must be from 1 to {REPLICAS_MAX}"));
    let replicas = replicas.map(|count| ReplicaCount::new(count).ok_or_else(out_of_range));
    if grace_ms.is_some_and(|grace_ms| grace_ms > GRACE_MS_MAX) {
        let days = GRACE_MS_MAX / 86_400_000;
        return Err(Failure::invalid(format!("the grace period must be at most {days} days")));
    }
    let replicas = replicas.transpose()?;
    let mut request = request_id(&api, &headers)?;
    if let Some(preset) = timeouts {
        let op = Op::Control(ControlOp::SetTimeouts { preset });
        propose(api.node.meta(), request, op, caller.actor()).await?;
        // The second command needs its own id, and a retry must derive the same one.
        request.0 = request.0.map(|byte| !byte);
    }
    if timeouts.is_none() || replicas.is_some() || grace_ms.is_some() {
        let op = Op::SetCluster { name: None, replicas, grace_ms };
        propose(api.node.meta(), request, op, caller.actor()).await?;
    }
    describe(&api, Freshness::Latest).await
}

/// Raises the feature level to the highest that this peer supports.
///
/// Fails with 409 unless every member is online and supports that level. Peers cannot be downgraded
/// afterwards. Requires an administrator.
#[utoipa::path(post, path = "/api/v1/cluster/upgrade", responses((status = 200, body = api::ClusterSettings)))]
pub(super) async fn upgrade(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
) -> Settings {
    caller.must_be_admin()?;
    if let Some(op) = api.node.meta().plan_upgrade().await? {
        proposed(&api, &caller, &headers, op).await?;
    }
    describe(&api, Freshness::Latest).await
}

/// Pauses or resumes garbage collection on every peer.
///
/// Resuming fails with 409 while a disk names files that the cluster lacks, unless
/// `give_up_newer_names` gives those up for good. Requires an administrator.
#[utoipa::path(put, path = "/api/v1/cluster/gc", request_body = api::SetGc,
    params(("give_up_newer_names" = Option<bool>, Query)),
    responses((status = 200, body = api::ClusterSettings)))]
pub(super) async fn set_gc(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Query(query): Query<Vec<(String, String)>>,
    Json(api::SetGc { paused }): Json<api::SetGc>,
) -> Settings {
    caller.must_be_admin()?;
    match (paused, Params::new(query).flag("give_up_newer_names")?.unwrap_or(false)) {
        (true, true) => return Err(Failure::invalid("give_up_newer_names applies when resuming")),
        (true, false) => {}
        (false, true) => gc::give_up_newer_names(&api).await?,
        (false, false) => gc::check_resume(&api).await?,
    }
    proposed(&api, &caller, &headers, Op::Control(ControlOp::PauseGc { paused })).await?;
    describe(&api, Freshness::Latest).await
}

async fn describe(api: &Api, freshness: Freshness) -> Settings {
    let read = |state: &dyn Source| {
        let Some(stored) = query::settings(state)? else { return Ok(None) };
        let settings = api::ClusterSettings {
            replicas: u8::try_from(stored.replicas.get()).unwrap_or(u8::MAX),
            grace_ms: stored.grace_ms,
            timeouts: query::timeouts(state)?,
            gc_paused: query::gc_paused(state)?,
            recoveries: query::recovery(state)?.map_or(0, |recovery| recovery.generation),
            feature_level: query::level(state)?.0,
            latest_feature_level: FeatureLevel::LATEST.0,
            members: Vec::new(),
        };
        Ok(Some((settings, all_members(state)?)))
    };
    let found = api.node.meta().read(freshness, read).await?;
    let (mut settings, members) = found.ok_or_else(|| Fault::from(Refusal::NotFounded))?;
    settings.members = join_all(members.iter().map(|member| version_of(api, member))).await;
    settings.members.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Json(settings))
}

async fn version_of(api: &Api, member: &Member) -> api::MemberVersion {
    let view = api.node.peers().view();
    let is_online = member.peer == view.own() || view.is_online(member.peer);
    let build = if is_online { api.node.meta().build_of(member).await } else { None };
    api::MemberVersion {
        peer_id: member.peer.to_string(),
        name: member.name.to_string(),
        feature_level: build.as_ref().map(|build| build.level.0),
        version: build.map(|build| build.version),
    }
}
