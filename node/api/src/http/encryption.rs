//! `/api/v1/cluster/encryption`: whether members encrypt their data, and must.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use node_peer::cluster::all_members;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::Fault;
use protocol_metadata::metadata::{Op, SettingOp, Source, query};

use super::proposed;
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

type Encryption = Result<Json<api::ClusterEncryption>, Failure>;

/// Returns whether encryption at rest is required, and which members encrypt.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/cluster/encryption", responses((status = 200, body = api::ClusterEncryption)))]
pub(super) async fn show(State(api): State<Arc<Api>>) -> Encryption {
    Ok(Json(describe(&api, Freshness::Local).await?))
}

/// Sets whether every member must encrypt its data.
///
/// Fails with 409 if a member does not encrypt, or when lifting it while a bucket has default
/// encryption. Requires an administrator.
#[utoipa::path(put, path = "/api/v1/cluster/encryption", request_body = api::SetEncryption,
    responses((status = 200, body = api::ClusterEncryption)))]
pub(super) async fn set(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(api::SetEncryption { required }): Json<api::SetEncryption>,
) -> Encryption {
    caller.must_be_admin()?;
    proposed(&api, &caller, &headers, Op::Setting(SettingOp::RequireEncryption(required))).await?;
    Ok(Json(describe(&api, Freshness::Latest).await?))
}

pub(super) async fn describe(
    api: &Api,
    freshness: Freshness,
) -> Result<api::ClusterEncryption, Fault> {
    let read = |state: &dyn Source| {
        let mut members = Vec::new();
        for member in all_members(state)? {
            members.push(api::MemberEncryption {
                peer_id: member.peer.to_string(),
                name: member.name.to_string(),
                encrypts: query::encrypts(state, member.raft_id)?,
            });
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(api::ClusterEncryption { required: query::requires_encryption(state)?, members })
    };
    api.node.meta().read(freshness, read).await
}
