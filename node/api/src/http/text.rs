//! `/api/v1/text`, `/api/v1/text-status` and `/api/v1/indexing`: the text of documents, and the
//! progress of indexing it.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::HeaderValue;
use axum::response::{IntoResponse, Response};
use node_peer::search::TextStatus;
use node_services::index::Visible;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, ObjectName, Refusal, SettingRefusal, Source};
use utoipa_axum::router::OpenApiRouter;

use super::objects::{find_version, name_of};
use super::{access, missing, named};
use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;

/// How long a client should wait before it asks again for a text that is still being extracted.
const PENDING_RETRY: Duration = Duration::from_secs(1);

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new().routes(routes!(read)).routes(routes!(status)).routes(routes!(indexing))
}

/// Returns the text of a document's current version, in UTF-8.
///
/// It needs the right to read the object. A form feed ends each page of a PDF. `X-Shoal-Truncated`
/// is present if the document has more text than was kept.
///
/// The status is 409 if the bucket lacks `index_contents` or the file was skipped, and 429 if the
/// text is still being extracted after a few seconds.
#[utoipa::path(get, path = "/api/v1/text/{bucket}/{*key}",
    responses((status = 200, body = String, content_type = "text/plain"), (status = 404, body = api::Problem),
        (status = 409, body = api::Problem), (status = 429, body = api::Problem)))]
async fn read(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
) -> Result<Response, Failure> {
    let name = name_of(&bucket, &key)?;
    let Some((version, info)) = find_version(&api, &caller, &name, None, GUARDED).await? else {
        return Err(missing::object(&api, &caller, &name, None).await);
    };
    if info.status.customer_key {
        return Err(Fault::from(Refusal::from(SettingRefusal::CustomerKey)).into());
    }
    let text = api.node.text(&name, &version).await?.map_err(|state| no_text(&name, state))?;
    // The default headers forbid caching and sniffing, so markup in the text stays text.
    let mut response = text.body.into_response();
    if text.is_truncated {
        response.headers_mut().insert(api::TRUNCATED_HEADER, HeaderValue::from_static("true"));
    }
    Ok(response)
}

fn no_text(ObjectName { bucket, key }: &ObjectName, state: TextStatus) -> Fault {
    match state {
        TextStatus::Off => {
            let detail = format!(
                "the contents of bucket {bucket} are not indexed; its owner can run \
                 `shoal bucket set {bucket} --index-contents true`"
            );
            Fault::new(Kind::Conflict, detail)
        }
        TextStatus::Skipped(reason) => {
            Fault::new(Kind::Conflict, format!("{bucket}/{key} was skipped: {reason}"))
        }
        TextStatus::Pending | TextStatus::Indexed { .. } => {
            let detail =
                format!("the text of {bucket}/{key} is not extracted yet; try again later");
            Fault::busy(detail, PENDING_RETRY)
        }
    }
}

/// Returns whether the text of a document's current version is indexed, or why it was skipped.
///
/// It needs the right to read the object.
#[utoipa::path(get, path = "/api/v1/text-status/{bucket}/{*key}",
    responses((status = 200, body = api::TextInfo), (status = 404, body = api::Problem)))]
async fn status(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Path((bucket, key)): Path<(String, String)>,
) -> Result<Json<api::TextInfo>, Failure> {
    let name = name_of(&bucket, &key)?;
    let Some((version, _)) = find_version(&api, &caller, &name, None, GUARDED).await? else {
        return Err(missing::object(&api, &caller, &name, None).await);
    };
    let in_state =
        |state: &str| api::TextInfo { state: state.to_owned(), ..api::TextInfo::default() };
    let info = match api.node.text_status(&name, &version).await? {
        TextStatus::Off => in_state("off"),
        TextStatus::Pending => in_state("pending"),
        TextStatus::Indexed { is_truncated } => {
            api::TextInfo { truncated: is_truncated, ..in_state("indexed") }
        }
        TextStatus::Skipped(reason) => api::TextInfo {
            reason: Some(reason.name().to_owned()),
            message: Some(reason.to_string()),
            ..in_state("skipped")
        },
    };
    Ok(Json(info))
}

/// Counts the objects whose text this peer has indexed, has yet to index, or has skipped.
///
/// It counts only the objects that the caller may find, in buckets that have `index_contents`.
#[utoipa::path(get, path = "/api/v1/indexing",
    params(("bucket" = Option<String>, Query, description = "Count only the objects of this bucket")),
    responses((status = 200, body = api::Indexing), (status = 404, body = api::Problem)))]
async fn indexing(
    State(api): State<Arc<Api>>,
    caller: Caller,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::Indexing>, Failure> {
    let mut params = Params::new(query);
    let bucket = params.take("bucket")?.map(|text| named(BucketName::new(&text))).transpose()?;
    if let Some(bucket) = &bucket {
        // A misspelt name must not look like a bucket without a backlog.
        let exists = |_: &dyn Source, _: &Rights| Ok(());
        access::in_bucket(&api, &caller, bucket, GUARDED, exists).await?;
    }
    let find_visible = move |state: &dyn Source| Visible::to(state, &caller.principal);
    let visible = api.node.meta().read(GUARDED, find_visible).await?;
    let progress = api.node.indexing_status(visible, bucket).await?;
    Ok(Json(api::Indexing {
        indexed: progress.counts.indexed,
        pending: progress.counts.pending,
        skipped: progress.counts.skipped,
        building: progress.building,
    }))
}
