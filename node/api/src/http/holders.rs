//! `/api/v1/holders`: the members that hold a file.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use protocol_api as api;

use super::missing;
use super::objects::{find_version, name_of, version_of};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Lists the members that hold the blocks of an object, and says how many of them it can lose.
///
/// It asks every online member, for about the first 16,384 blocks. It needs the right to read the object.
#[utoipa::path(get, path = "/api/v1/holders/{bucket}/{*key}",
    params(("version" = Option<String>, Query)),
    responses((status = 200, body = api::FileHolders), (status = 404, body = api::Problem)))]
pub(super) async fn holders(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::FileHolders>, Failure> {
    let name = name_of(&bucket, &key)?;
    let mut params = Params::new(query);
    let version = params.take("version")?.map(|text| version_of(&text)).transpose()?;
    let found = find_version(&api, &caller, &name, version, GUARDED).await?;
    let Some(content) = found.and_then(|(version, _)| version.content) else {
        return Err(missing::object(&api, &caller, &name, version).await);
    };
    Ok(Json(api.node.holders_of(content.root).await?))
}
