//! `/api/v1/zip`: streams a folder or a selection as a ZIP archive. Folder links use it too.
//!
//! The whole archive is planned before the response starts, so its length is known and a file that
//! cannot be read is an error status. If a read fails later, the response ends short of that length.

mod deflate;
mod format;
mod names;
mod plan;
mod stream;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderMap, Method, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, middleware};
use protocol_api as api;
use protocol_api::s3::parse_query;
use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, Source};
use utoipa_axum::router::OpenApiRouter;

use super::{access, described, named};
use crate::common::allowance::Holder;
use crate::common::auth::{self, Caller, GUARDED};
use crate::common::entity::{attachment, disposition};
use crate::common::headers::insert;
use crate::common::params::Params;
use crate::common::problem::Failure;
use crate::common::route::routes;
use crate::common::{Api, body};

pub(super) use plan::{Budget, Plan, Selection, obstacle};

/// The largest form with selected names.
const FORM_BYTES_MAX: usize = 4 << 20;

/// Returns the routes, with their own authentication.
pub(super) fn routes(api: &Arc<Api>) -> OpenApiRouter<Arc<Api>> {
    described(OpenApiRouter::new().routes(routes!(download, download_selection)))
        .route_layer(middleware::from_fn_with_state(Arc::clone(api), auth::guard))
        .route_layer(middleware::map_request(as_read))
        .route_layer(Extension(Budget::default()))
}

/// A `POST` here only reads. As a `GET`, it is checked against the latest metadata, and needs no
/// CSRF header, which a browser cannot add to a form.
async fn as_read(mut request: Request) -> Request {
    if request.method() == Method::POST {
        *request.method_mut() = Method::GET;
    }
    request
}

/// Downloads a folder, or some of its files and folders, as a ZIP archive.
#[utoipa::path(get, path = "/api/v1/zip/{bucket}",
    params(("prefix" = Option<String>, Query), ("download" = Option<String>, Query),
        ("name" = Option<Vec<String>>, Query, description = "A file or `folder/` below `prefix`; can be repeated. The default is all of them"),
        ("check" = Option<bool>, Query, description = "Check the request and return the archive's size as JSON")),
    responses((status = 200, body = Vec<u8>), (status = 404, body = api::Problem)))]
async fn download(
    State(api): State<Arc<Api>>,
    Extension(budget): Extension<Budget>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    method: Method,
) -> Result<Response, Failure> {
    serve(&api, &budget, &caller, &bucket, &method, Params::new(query)).await
}

/// Like `GET`, for more names than fit in a URL.
///
/// The body is a form with further `name` fields. The request changes nothing and needs no CSRF header.
#[utoipa::path(post, path = "/api/v1/zip/{bucket}",
    request_body(content = String, content_type = "application/x-www-form-urlencoded"),
    params(("prefix" = Option<String>, Query), ("download" = Option<String>, Query),
        ("name" = Option<Vec<String>>, Query), ("check" = Option<bool>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 404, body = api::Problem)))]
async fn download_selection(
    State(api): State<Arc<Api>>,
    Extension(budget): Extension<Budget>,
    caller: Caller,
    Path(bucket): Path<String>,
    Query(mut query): Query<Vec<(String, String)>>,
    headers: HeaderMap,
    form: Body,
) -> Result<Response, Failure> {
    let form = body::whole(body::pieces(api.node.env().clone(), form), FORM_BYTES_MAX).await?;
    query.extend(names_in(&headers, &form).ok_or_else(|| {
        Failure::invalid(format!(
            "the body must be application/x-www-form-urlencoded, with up to {} fields called name",
            plan::NAMES_MAX
        ))
    })?);
    serve(&api, &budget, &caller, &bucket, &Method::GET, Params::new(query)).await
}

fn names_in(headers: &HeaderMap, form: &[u8]) -> Option<Vec<(String, String)>> {
    let content_type = headers.get(header::CONTENT_TYPE)?.as_bytes();
    let form = str::from_utf8(form).ok()?;
    // Parsed fields take far more memory than their text, so they are counted first.
    if !content_type.starts_with(b"application/x-www-form-urlencoded")
        || form.matches('&').count() >= plan::NAMES_MAX
    {
        return None;
    }
    parse_query(form).filter(|fields| fields.iter().all(|(name, _)| name == "name"))
}

async fn serve(
    api: &Arc<Api>,
    budget: &Budget,
    caller: &Caller,
    bucket: &str,
    method: &Method,
    mut params: Params,
) -> Result<Response, Failure> {
    let bucket = named(BucketName::new(bucket))?;
    let prefix = params.take("prefix")?.unwrap_or_default();
    let selection = Selection::new(prefix, params.take_all("name"))?;
    let disposition = match params.take("download")?.filter(|name| !name.is_empty()) {
        Some(name) => attachment("download", &name)?,
        None => default_disposition(&bucket, &selection.prefix),
    };
    let is_check = params.flag("check")?.unwrap_or(false);
    let load = |_: &dyn Source, rights: &Rights| Ok(rights.clone());
    let rights = access::in_bucket(api, caller, &bucket, GUARDED, load).await?;
    let reserved = budget.reserve(&[Holder::User(caller.user().name.clone())])?;
    let plan = Plan::build(api, reserved, rights, selection).await?;
    if is_check {
        let entries = plan.entries.len() as u64;
        let bytes = format::length(&plan.entries);
        return Ok(Json(api::ZipSummary { entries, bytes }).into_response());
    }
    Ok(respond(api, plan, &disposition, method))
}

/// Returns the `Content-Disposition` that names an archive after its folder.
pub(super) fn default_disposition(bucket: &BucketName, prefix: &str) -> String {
    let folder = prefix.rsplit('/').find(|name| !name.is_empty()).unwrap_or(bucket.as_str());
    disposition(&names::portable(&format!("{folder}.zip")))
}

/// Responds to a `GET` or `HEAD` request with a planned archive.
pub(super) fn respond(api: &Arc<Api>, plan: Plan, disposition: &str, method: &Method) -> Response {
    let length = format::length(&plan.entries);
    let body = match method == Method::HEAD {
        true => Body::empty(),
        false => body::of_download(stream::start(api, plan, length)),
    };
    let mut response = ([(header::CONTENT_LENGTH, length)], body).into_response();
    insert(&mut response, header::CONTENT_TYPE, "application/zip");
    insert(&mut response, header::CONTENT_DISPOSITION, disposition);
    insert(&mut response, header::ACCEPT_RANGES, "none");
    response
}
