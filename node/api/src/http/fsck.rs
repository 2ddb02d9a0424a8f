//! `/api/v1/fsck`: finds the objects that have missing or under-replicated blocks.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use protocol_api as api;
use protocol_metadata::metadata::BucketName;

use super::{limit_of, named};
use crate::common::Api;
use crate::common::auth::Caller;
use crate::common::params::Params;
use crate::common::problem::Failure;

/// Checks one page of object versions and pins against the blocks on all members.
///
/// Repeat the request with `after` until `next` is null. With `bucket`, pins are not checked.
/// Deleted objects are skipped. Requires an administrator.
#[utoipa::path(get, path = "/api/v1/fsck",
    params(("bucket" = Option<String>, Query), ("after" = Option<String>, Query), ("limit" = Option<usize>, Query),
        ("contents" = Option<bool>, Query, description = "Also list every checked entry")),
    responses((status = 200, body = api::FsckPage), (status = 404, body = api::Problem)))]
pub(super) async fn check(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::FsckPage>, Failure> {
    caller.must_be_admin()?;
    let mut params = Params::new(query);
    let bucket =
        params.take("bucket")?.map(|name| named(BucketName::try_from(name))).transpose()?;
    let after = params.parse("after", "the \"next\" value of the previous page")?;
    let lists_contents = params.flag("contents")?.unwrap_or(false);
    let page = api.node.fsck(bucket, after, limit_of(&mut params)?).await?;
    Ok(Json(api::FsckPage { contents: page.contents.filter(|_| lists_contents), ..page }))
}
