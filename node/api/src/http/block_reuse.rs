//! Lets an upload leave out blocks that the cluster has, without giving a restricted user access to
//! other users' content or revealing that it exists.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use node_peer::objects::{Base, held_blocks};
use protocol_api as api;
use protocol_base::limits::HAS_CIDS_MAX;
use protocol_base::{Cid, Kind};

use super::blocks::object_of;
use super::named;
use super::objects::find_version;
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

/// Finds the blocks that an upload need not send.
///
/// A user who may read any CID gets those that the cluster stores. Any other user gets only those
/// that they sent in an upload that has not ended. Nothing is reserved, so a commit can still fail
/// with 409.
#[utoipa::path(post, path = "/api/v1/block-lookup", request_body = api::BlockLookup,
    responses((status = 200, body = api::HeldBlocks)))]
pub(super) async fn look_up(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Json(request): Json<api::BlockLookup>,
) -> Result<Json<api::HeldBlocks>, Failure> {
    if request.cids.len() > HAS_CIDS_MAX {
        return Err(Failure::invalid(format!("cids must list at most {HAS_CIDS_MAX} CIDs")));
    }
    let cids: Vec<Cid> =
        request.cids.iter().map(|cid| named(cid.parse::<Cid>())).collect::<Result<_, _>>()?;
    let confined = (!caller.principal.may_read_any_cid()).then(|| caller.user().name.clone());
    let held = Box::pin(held_blocks(api.node.objects(), confined.as_ref(), &cids)).await?;
    Ok(Json(api::HeldBlocks { held: held.iter().map(Cid::to_string).collect() }))
}

/// Returns the content of the object that `X-Shoal-Object` names, if the caller may download it. A
/// missing object and a hidden one give the same result.
pub(super) async fn base_of(
    api: &Api,
    caller: &Caller,
    headers: &HeaderMap,
) -> Result<Option<Base>, Failure> {
    let Some((name, version)) = object_of(headers)? else { return Ok(None) };
    let found = match find_version(api, caller, &name, version, GUARDED).await {
        Err(Failure(fault)) if matches!(fault.kind, Kind::Denied | Kind::NotFound) => None,
        found => found?,
    };
    let found = found.filter(|(_, info)| !info.status.customer_key);
    let content = found.and_then(|(version, _)| version.content);
    Ok(content.map(|content| Base { root: content.root, size: content.size }))
}
