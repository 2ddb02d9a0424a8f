//! `/api/v1/alerts`: the receivers of alerts about the cluster's health.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use protocol_api::alerts::{AlertReceiver, AlertReceivers, LONE_MACHINE, NewAlertReceiver};
use protocol_api::doctor::text::name;
use protocol_api::{PeerStatus, Status};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::SettingRefusal;
use protocol_metadata::metadata::alerts::{AlertOp, Receiver};
use utoipa_axum::router::OpenApiRouter;

use super::{id_of, named, proposed};
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, Services};
use crate::monitor::alerts::{classify, new_receiver, stored, test_everywhere};

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(list_alerts, add_alert))
        .routes(routes!(remove_alert))
        .routes(routes!(test_alert))
}

/// Lists the receivers of alerts.
///
/// Requires an administrator. Works without quorum.
#[utoipa::path(get, path = "/api/v1/alerts", responses((status = 200, body = AlertReceivers)))]
async fn list_alerts(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
) -> Result<Json<AlertReceivers>, Failure> {
    caller.must_be_admin()?;
    let all = stored(&api.node).await?;
    let status = services.monitor.status().await?;
    let describe = |(id, receiver): &(u64, Receiver)| {
        let failures = status.peers.iter().filter_map(|PeerStatus { peer, .. }| {
            let problems = &status.peer_details.get(&peer.peer_id)?.alert_problems;
            Some((name(peer), problems.get(&id.to_string())?.as_str()))
        });
        AlertReceiver { error: summarize(failures), ..document(*id, receiver, &all, &status) }
    };
    let receivers = all.iter().map(describe).collect();
    Ok(Json(AlertReceivers { receivers }))
}

/// Adds a receiver of alerts.
///
/// Requires an administrator.
#[utoipa::path(post, path = "/api/v1/alerts", request_body = NewAlertReceiver,
    responses((status = 201, body = AlertReceiver)))]
async fn add_alert(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    headers: HeaderMap,
    Json(new): Json<NewAlertReceiver>,
) -> Result<(StatusCode, Json<AlertReceiver>), Failure> {
    caller.must_be_admin()?;
    let receiver = named(new_receiver(new))?;
    let op = AlertOp::Add(Box::new(receiver.clone()));
    let Some(id) = proposed(&api, &caller, &headers, op.into()).await?.created_id() else {
        return Err(Fault::new(Kind::Internal, "unexpected result of adding a receiver").into());
    };
    let (all, status) = (stored(&api.node).await?, services.monitor.fresh_status().await?);
    Ok((StatusCode::CREATED, Json(document(id, &receiver, &all, &status))))
}

/// Removes a receiver of alerts.
///
/// Requires an administrator.
#[utoipa::path(delete, path = "/api/v1/alerts/{id}", responses((status = 204)))]
async fn remove_alert(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, Failure> {
    caller.must_be_admin()?;
    let op = AlertOp::Remove { id: id_of(&id, "a receiver")? };
    proposed(&api, &caller, &headers, op.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sends a test message from every peer. `error` in the response says which of them failed, and why.
///
/// Requires an administrator. Works without quorum.
#[utoipa::path(post, path = "/api/v1/alerts/{id}/test", responses((status = 200, body = AlertReceiver)))]
async fn test_alert(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<Json<AlertReceiver>, Failure> {
    caller.must_be_admin()?;
    let id = id_of(&id, "a receiver")?;
    let all = stored(&api.node).await?;
    let Some((_, receiver)) = all.iter().find(|(it, _)| *it == id) else {
        return Err(
            Fault::new(Kind::NotFound, SettingRefusal::NoAlertReceiver(id).to_string()).into()
        );
    };
    let status = services.monitor.fresh_status().await?;
    let tests = test_everywhere(&api.node, &status, id).await;
    services.monitor.expire().await;
    let failed = tests.iter().filter(|test| test.is_sent == Some(false));
    let error = summarize(failed.filter_map(|it| Some((&*it.machine, it.reason.as_deref()?))));
    Ok(Json(AlertReceiver { error, tests, ..document(id, receiver, &all, &status) }))
}

/// Describes the failures of several machines, with each reason once.
fn summarize<'a>(failures: impl Iterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let mut machines_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (machine, reason) in failures {
        machines_by_reason.entry(reason).or_default().push(machine);
    }
    let describe =
        |(reason, machines): (_, Vec<_>)| format!("{reason} (from {})", machines.join(", "));
    let parts: Vec<_> = machines_by_reason.into_iter().map(describe).collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

fn document(
    id: u64,
    receiver: &Receiver,
    all: &[(u64, Receiver)],
    status: &Status,
) -> AlertReceiver {
    let is_unwatched = status.peers.len() == 1 && classify(all).heartbeats.is_empty();
    AlertReceiver {
        id: id.to_string(),
        format: receiver.format.clone(),
        label: receiver.label.clone(),
        error: None,
        notice: is_unwatched.then(|| LONE_MACHINE.to_owned()),
        tests: Vec::new(),
    }
}
