//! `/api/v1/text-failures`: lists the files whose text could not be read, and tries them again.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use node_peer::search::{UnreadablePage, UnreadableQuery};
use node_services::index::Visible;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, ObjectName, Source, query};
use utoipa_axum::router::OpenApiRouter;

use super::objects::{find_version, name_of};
use super::search::own_and_shared;
use super::{access, missing, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

const LIMIT_DEFAULT: usize = 100;
/// The files of a page fit in one request to each member.
const LIMIT_MAX: usize = 200;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(list_text_failures)).routes(routes!(retry_text_failures))
}

/// Lists the files in indexed buckets whose text could not be read, with the reasons.
///
/// It lists only files that the caller may find, and leaves out videos, archives, empty files and
/// photos without text.
#[utoipa::path(get, path = "/api/v1/text-failures",
    params(("bucket" = Option<String>, Query, description = "Only this bucket"),
        ("key" = Option<String>, Query, description = "Only this file of `bucket`"),
        ("homes" = Option<String>, Query, description = "`all` includes other people's homes for an administrator"),
        ("after" = Option<String>, Query, description = "The `next` of the previous page"),
        ("limit" = Option<usize>, Query, description = "Files per page, from 1 to 200; 100 by default")),
    responses((status = 200, body = api::UnreadablePage), (status = 404, body = api::Problem)))]
async fn list_text_failures(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::UnreadablePage>, Failure> {
    let UnreadablePage { files, next, building } = page(&api, caller, Params::new(query)).await?;
    let files = files.into_iter().map(|file| api::UnreadableFile {
        bucket: file.name.bucket.to_string(),
        key: file.name.key.as_str().to_owned(),
        reason: file.reason.name().to_owned(),
        message: file.reason.to_string(),
        can_retry: file.retry_root.is_some(),
    });
    Ok(Json(api::UnreadablePage { files: files.collect(), next: next.map(cursor), building }))
}

/// Has the cluster read the files with `can_retry` on one page of `GET text-failures` again.
///
/// The files are pending until that is done.
#[utoipa::path(post, path = "/api/v1/text-failures/retry",
    params(("bucket" = Option<String>, Query, description = "Only this bucket"),
        ("key" = Option<String>, Query, description = "Only this file of `bucket`"),
        ("homes" = Option<String>, Query, description = "`all` includes other people's homes for an administrator"),
        ("after" = Option<String>, Query, description = "The `next` of the previous page"),
        ("limit" = Option<usize>, Query, description = "Files per page, from 1 to 200; 100 by default")),
    responses((status = 200, body = api::RetriedPage), (status = 404, body = api::Problem),
        (status = 409, body = api::Problem)))]
async fn retry_text_failures(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(params): Query<Vec<(String, String)>>,
) -> Result<Json<api::RetriedPage>, Failure> {
    // The guard checks a write against local state, and no command follows that would check it again.
    let actor = caller.actor();
    let is_valid = move |state: &dyn Source| query::is_valid(state, &actor);
    if !api.node.meta().read(Freshness::Latest, is_valid).await? {
        return Err(Fault::new(Kind::Denied, "the credential was revoked; sign in again").into());
    }
    let page = page(&api, caller, Params::new(params)).await?;
    let roots: Vec<Cid> = page.files.iter().filter_map(|file| file.retry_root).collect();
    api.node.texts().retry(&roots).await?;
    Ok(Json(api::RetriedPage { retried: roots.len() as u64, next: page.next.map(cursor) }))
}

async fn page(api: &Api, caller: Caller, mut params: Params) -> Result<UnreadablePage, Failure> {
    let limit = params.parse("limit", "a number")?.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(Failure::invalid(format!("limit must be between 1 and {LIMIT_MAX}")));
    }
    let after = params.take("after")?.as_deref().map(parse_cursor).transpose()?;
    let bucket = params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?;
    let has_all_homes = match params.take("homes")?.as_deref() {
        None => bucket.is_some(),
        Some("all") => true,
        Some(text) => return Err(Failure::invalid(format!("homes={text:?} must be all"))),
    };
    let mut only = None;
    match (&bucket, params.take("key")?) {
        (None, None) => {}
        (None, Some(_)) => return Err(Failure::invalid("key needs bucket")),
        (Some(bucket), None) => {
            let exists = |_: &dyn Source, _: &Rights| Ok(());
            access::in_bucket(api, &caller, bucket, GUARDED, exists).await?;
        }
        (Some(bucket), Some(key)) => {
            let name = only.insert(name_of(bucket.as_str(), &key)?);
            if find_version(api, &caller, name, None, GUARDED).await?.is_none() {
                return Err(missing::object(api, &caller, name, None).await);
            }
        }
    }
    let find_visible = move |state: &dyn Source| match has_all_homes {
        true => Visible::to(state, &caller.principal),
        false => own_and_shared(state, &caller.principal).map(|(visible, _)| visible),
    };
    let visible = api.node.meta().read(GUARDED, find_visible).await?;
    Ok(api.node.unreadable(UnreadableQuery { visible, bucket, only, after, limit }).await?)
}

fn cursor(name: ObjectName) -> String {
    format!("{}/{}", name.bucket, name.key.as_str())
}

fn parse_cursor(text: &str) -> Result<ObjectName, Failure> {
    let name = text.split_once('/').and_then(|(bucket, key)| name_of(bucket, key).ok());
    name.ok_or_else(|| Failure::invalid(format!("after={text:?} is not the `next` of a page")))
}
