//! `/api/v1/freeze`: stores a folder as an immutable tree.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use node_peer::objects::{self, Frozen};
use protocol_api as api;
use protocol_metadata::metadata::folders::Folder;
use protocol_metadata::metadata::{BucketName, Precondition};

use super::objects::name_of;
use super::{disclosure, missing, named, request_id};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::problem::Failure;

/// Stores the files that a folder has at this moment as one tree, without copying their content.
///
/// The caller must be allowed to read every file. The tree counts towards the quota like a copy.
#[utoipa::path(post, path = "/api/v1/freeze", request_body = api::FreezeRequest,
    responses((status = 201, body = api::Frozen), (status = 412, body = api::Problem)))]
pub(super) async fn freeze(
    State(api): State<Arc<Api>>,
    caller: Caller,
    headers: HeaderMap,
    Json(api::FreezeRequest { folder, to }): Json<api::FreezeRequest>,
) -> Result<(StatusCode, Json<api::Frozen>), Failure> {
    if !folder.prefix.is_empty() && !folder.prefix.ends_with('/') {
        return Err(Failure::invalid("prefix must be empty or end in a slash"));
    }
    let bucket = named(BucketName::new(&folder.bucket))?;
    let to = to.as_deref().map(|name| name.split_once('/').unwrap_or((name, "")));
    let to = to.map(|(bucket, key)| name_of(bucket, key)).transpose()?;
    if let Some(name) = &to {
        disclosure::check_precondition(&api, &caller, name, &Precondition::absent()).await?;
    }
    let folder = Folder { bucket: bucket.clone(), prefix: folder.prefix };
    let (context, request) = (caller.objects(&api), request_id(&api, &headers)?);
    let frozen = Box::pin(objects::freeze(&context, &caller.actor(), request, folder, to)).await;
    let Frozen { root, files } =
        missing::check_bucket(&api, &caller, &bucket, frozen.map_err(Failure)).await?;
    let document = api::Frozen { cid: root.cid.to_string(), files, dag_bytes: root.dag_bytes };
    Ok((StatusCode::CREATED, Json(document)))
}
