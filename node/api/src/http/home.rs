//! `/api/v1/home`: the caller's private bucket.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::Kind;
use protocol_metadata::metadata::{BucketName, Op, SettingOp, Source, home};

use super::{access, new_bucket, proposed};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use protocol_metadata::metadata::policy::Rights;

/// Returns the name of the caller's home: a bucket that other unrestricted users cannot see.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/home", responses((status = 200, body = api::Home)))]
pub(super) async fn show(
    State(api): State<Arc<Api>>,
    caller: Caller,
) -> Result<Json<api::Home>, Failure> {
    let local = find(&api, &caller, Freshness::Local).await?;
    if local.bucket.is_some() || api.node.meta().check_quorum_contact().is_err() {
        return Ok(Json(local));
    }
    // The home may just have been created through another peer.
    match find(&api, &caller, Freshness::Latest).await {
        Err(Failure(fault)) if fault.kind == Kind::Unavailable => Ok(Json(local)),
        latest => latest.map(Json),
    }
}

/// Creates the caller's home, unless they have one.
#[utoipa::path(post, path = "/api/v1/home", responses((status = 200, body = api::Home)))]
pub(super) async fn create(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let had_home = find(&api, &caller, Freshness::Latest).await?.bucket.is_some();
    proposed(&api, &caller, &headers, Op::Setting(SettingOp::CreateHome)).await?;
    let home = find(&api, &caller, Freshness::Latest).await?;
    let name = home.bucket.as_deref().and_then(|name| BucketName::new(name).ok());
    let response = Json(home).into_response();
    Ok(match name.filter(|_| !had_home) {
        Some(name) => new_bucket::announce(&api, &caller, name, response).await,
        None => response,
    })
}

async fn find(api: &Api, caller: &Caller, freshness: Freshness) -> Result<api::Home, Failure> {
    let user = caller.user().name.clone();
    let read = move |state: &dyn Source| home::of(state, &user);
    Ok(api::Home { bucket: api.node.meta().read(freshness, read).await?.map(String::from) })
}

/// Refuses to `verb` a whole bucket if it is a home. A script with an unset variable asks for that.
pub(super) async fn refuse_whole(
    api: &Api,
    caller: &Caller,
    bucket: &BucketName,
    verb: &str,
) -> Result<(), Failure> {
    let is_home = |state: &dyn Source, rights: &Rights| {
        Ok(rights.base_access().is_some() && home::is_home(state, rights.bucket())?)
    };
    match access::in_bucket(api, caller, bucket, Freshness::Latest, is_home).await? {
        true => Err(Failure::invalid(api::whole_home_refusal(verb, bucket.as_str()))),
        false => Ok(()),
    }
}
