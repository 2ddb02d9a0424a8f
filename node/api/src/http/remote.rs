//! `/api/v1/remote`: lists what another cluster publishes, from this peer's copy of its catalog.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use protocol_api as api;
use protocol_base::WallTime;
use protocol_metadata::metadata::BucketName;

use super::documents::time_text;
use super::listings::list_query;
use super::named;
use crate::common::Api;
use crate::common::params::Params;
use crate::common::problem::Failure;

type Listed = Result<Json<api::RemoteListing>, Failure>;

/// Lists the buckets in which another cluster publishes, as prefixes.
///
/// `cluster` is a friend's local name or a cluster id.
#[utoipa::path(get, path = "/api/v1/remote/{cluster}",
    params(("prefix" = Option<String>, Query), ("delimiter" = Option<String>, Query),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::RemoteListing)))]
pub(super) async fn buckets(
    State(api): State<Arc<Api>>,
    Path(cluster): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Listed {
    list(&api, &cluster, None, Params::new(query)).await
}

/// Lists the published objects and folders in another cluster's bucket.
///
/// Download an object by its CID, with `GET content/{cid}`.
#[utoipa::path(get, path = "/api/v1/remote/{cluster}/{bucket}",
    params(("prefix" = Option<String>, Query), ("delimiter" = Option<String>, Query),
        ("after" = Option<String>, Query), ("limit" = Option<usize>, Query)),
    responses((status = 200, body = api::RemoteListing)))]
pub(super) async fn objects(
    State(api): State<Arc<Api>>,
    Path((cluster, bucket)): Path<(String, String)>,
    Query(query): Query<Vec<(String, String)>>,
) -> Listed {
    list(&api, &cluster, Some(named(BucketName::new(&bucket))?), Params::new(query)).await
}

async fn list(api: &Api, cluster: &str, bucket: Option<BucketName>, mut params: Params) -> Listed {
    let found = Box::pin(api.node.browse(cluster, bucket, list_query(&mut params)?)).await?;
    let objects = found.entries.into_iter().map(|entry| api::Object {
        bucket: Some(entry.bucket),
        key: Some(entry.key),
        cid: Some(entry.cid),
        size: entry.size,
        content_type: entry.content_type,
        tags: entry.tags,
        modified: time_text(WallTime::from_unix_millis(entry.modified_ms)),
        current: true,
        ..api::Object::default()
    });
    Ok(Json(api::RemoteListing {
        listing: api::Listing {
            objects: objects.collect(),
            prefixes: found.prefixes,
            next: found.next,
        },
        cluster: found.name,
        cluster_id: found.cluster.to_string(),
        complete: found.is_complete,
        warning: found.warning,
    }))
}
