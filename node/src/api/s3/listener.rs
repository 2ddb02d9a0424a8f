//! Connects the S3 service to the HTTP server, and handles what depends on the connection.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use percent_encoding::percent_decode_str;
use protocol::api::S3_REGION;
use protocol::metadata::BucketName;
use protocol::{Fault, Kind};
use s3s::region::Region;
use s3s::service::S3Service;
use time::format_description::well_known::{Rfc2822, Rfc3339};
use time::{OffsetDateTime, UtcOffset};
use tower_http::catch_panic::CatchPanicLayer;

use super::cross_origin;
use super::error::{Result, error};
use super::fields::Params;
use super::host::Domains;
use super::intake::{self, Backlog};
use crate::api::http::body;
use crate::env::real::RealEnv;
use crate::node::Node;

/// A request extension that receives the name of the S3 operation, for the request metrics.
#[derive(Clone, Debug, Default)]
pub(in crate::api) struct OperationName(Arc<OnceLock<String>>);

impl OperationName {
    pub(super) fn set(&self, name: &str) {
        self.0.get_or_init(|| name.to_owned());
    }

    /// Returns `None` if the request was rejected before its operation was known.
    pub(in crate::api) fn get(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }
}

/// A request extension with the id under which the request is logged.
#[derive(Clone, Debug)]
pub(in crate::api) struct RequestId(pub(in crate::api) String);

/// The longest lifetime of a presigned URL, as in S3: one week.
const PRESIGNED_SECONDS_MAX: u32 = 7 * 86_400;

struct Listener {
    node: Node<RealEnv>,
    service: S3Service,
    domains: Domains,
    /// The sum of all requests' backlogs.
    buffered: Arc<AtomicUsize>,
}

/// Returns a router that serves every request as an S3 request.
pub(in crate::api) fn router(node: &Node<RealEnv>, domains: &[String]) -> Router {
    let listener = Listener {
        node: node.clone(),
        service: super::service(node, domains),
        domains: Domains::new(domains),
        buffered: Arc::default(),
    };
    Router::new()
        .fallback(serve)
        .layer(axum::middleware::from_fn(super::render::finish))
        .layer(CatchPanicLayer::custom(|_| internal_error()))
        .with_state(Arc::new(listener))
}

async fn serve(State(listener): State<Arc<Listener>>, request: Request) -> Response {
    let expects_continue = request.headers().contains_key(header::EXPECT);
    let is_empty = request.body().is_end_stream();
    let id = request.extensions().get::<RequestId>().cloned();
    let operation = request.extensions().get::<OperationName>().cloned().unwrap_or_default();
    let mut cors = HeaderMap::new();
    let mut response = if has_invalid_region(request.headers()) {
        drop(body::pieces(listener.node.env().clone(), request.into_body()));
        wrong_region()
    } else {
        let response = match Box::pin(listener.handle(request, &mut cors)).await {
            Ok(response) => Ok(response),
            Err(error) => error.0.to_http_response(),
        };
        response.map_or_else(|_| internal_error(), |response| amend(response, operation.get(), id))
    };
    response.headers_mut().extend(cors);
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
    // In these cases the client may get no `100 Continue`. botocore then misreads the next response
    // on the connection, and the server could take the next request for this one's body.
    if expects_continue && (is_empty || !response.status().is_success()) {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

impl Listener {
    async fn handle(&self, request: Request, cors: &mut HeaderMap) -> Result<s3s::HttpResponse> {
        let (mut request, body) = request.into_parts();
        let (params, (bucket, has_key)) = (Params::of(&request.uri), self.target(&request));
        let backlog = Backlog::new(&self.buffered);
        let body =
            intake::prepare(self.node.env(), &mut request, (&params, has_key), body, &backlog)
                .await;
        *cors = cross_origin::response_headers(&self.node, bucket, &request).await?;
        if request.method == Method::OPTIONS {
            return Ok(s3s::HttpResponse::default());
        }
        if let Some(seconds) = params.get("X-Amz-Expires")
            && !seconds.parse().is_ok_and(|seconds: u32| seconds <= PRESIGNED_SECONDS_MAX)
        {
            return Err(error!(
                AccessDenied,
                "X-Amz-Expires must be from 1 to {PRESIGNED_SECONDS_MAX}"
            ));
        }
        if let Some(date) = missing_amz_date(&request.headers) {
            request.headers.insert("x-amz-date", date);
        }
        let response = self.service.call(s3s::HttpRequest::from_parts(request, body?)).await;
        response.map_err(|cause| error!(InternalError, "{cause:?}"))
    }

    /// Returns the bucket that a request addresses, and whether it names a key.
    fn target(&self, request: &Parts) -> (Option<BucketName>, bool) {
        let host = request.headers.get(header::HOST).and_then(|host| host.to_str().ok());
        let hosted = host.and_then(|host| self.domains.bucket(host));
        let path = percent_decode_str(request.uri.path()).decode_utf8_lossy();
        let path = path.strip_prefix('/').unwrap_or(&path);
        let (bucket, key) = match &hosted {
            Some(bucket) => (bucket.as_str(), path),
            None => path.split_once('/').unwrap_or((path, "")),
        };
        (BucketName::new(bucket).ok(), !key.is_empty())
    }
}

/// A version 4 signature can take its time from `Date`, but `s3s` reads only `x-amz-date`.
fn missing_amz_date(headers: &HeaderMap) -> Option<HeaderValue> {
    let is_v4 = headers.get(header::AUTHORIZATION)?.as_bytes().starts_with(b"AWS4-");
    if !is_v4 || headers.contains_key("x-amz-date") {
        return None;
    }
    let date = OffsetDateTime::parse(headers.get(header::DATE)?.to_str().ok()?, &Rfc2822).ok()?;
    let text =
        date.checked_to_offset(UtcOffset::UTC)?.format(&Rfc3339).ok()?.replace(['-', ':'], "");
    HeaderValue::try_from(text).ok()
}

/// Sets what the output types of `s3s` cannot express.
fn amend(
    mut response: s3s::HttpResponse,
    operation: Option<&str>,
    id: Option<RequestId>,
) -> Response {
    let status = response.status();
    let document = |response: &s3s::HttpResponse| {
        String::from_utf8_lossy(&response.body().bytes().unwrap_or_default()).into_owned()
    };
    if status.is_client_error() || status.is_server_error() {
        let text = document(&response);
        let id = id.map(|id| format!("<RequestId>{}</RequestId>", id.0)).unwrap_or_default();
        *response.body_mut() = text.replace("</Error>", &format!("{id}</Error>")).into();
        let headers = response.headers_mut();
        headers.remove(header::CONTENT_LENGTH);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        if status.is_server_error() {
            // For the request log.
            response.extensions_mut().insert(Fault::new(Kind::Internal, text));
        }
    } else if status == StatusCode::NOT_MODIFIED {
        *response.body_mut() = s3s::Body::empty();
    } else if response.headers().contains_key(header::CONTENT_RANGE) {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    } else if operation == Some("GetObjectAttributes") {
        // This is the only ETag that S3 does not quote.
        let text =
            document(&response).replace("<ETag>\"", "<ETag>").replace("\"</ETag>", "</ETag>");
        *response.body_mut() = text.into();
    }
    response.map(Body::new)
}

/// Returns whether a request is signed for a region name that `s3s` rejects, such as s3cmd's
/// default, `US`.
fn has_invalid_region(headers: &HeaderMap) -> bool {
    let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let scope = authorization.and_then(|value| value.split_once("Credential="));
    let region = scope.and_then(|(_, scope)| scope.split('/').nth(2));
    region.is_some_and(|region| !region.is_empty() && region.parse::<Region>().is_err())
}

/// Clients sign again for the region in this response.
fn wrong_region() -> Response {
    let document = format!(
        "<Error><Code>AuthorizationHeaderMalformed</Code><Message>the region may contain only \
         lower-case letters, digits and dashes</Message><Region>{S3_REGION}</Region></Error>"
    );
    xml(StatusCode::BAD_REQUEST, document)
}

fn internal_error() -> Response {
    let document = error_document("InternalError", "internal error; see the peer's log");
    xml(StatusCode::INTERNAL_SERVER_ERROR, document)
}

fn xml(status: StatusCode, document: String) -> Response {
    (status, [(header::CONTENT_TYPE, "application/xml")], document).into_response()
}

/// Returns the body of an S3 error response.
pub(in crate::api) fn error_document(code: &'static str, message: &str) -> String {
    let message = message.replace('&', "&amp;").replace('<', "&lt;");
    format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>")
}
