//! Connects the S3 service to the HTTP server, and handles what depends on the connection.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use protocol::api::S3_REGION;
use protocol::{Fault, Kind};
use s3s::region::Region;
use s3s::service::S3Service;
use tower_http::catch_panic::CatchPanicLayer;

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

/// Returns a router that serves every request as an S3 request.
pub(in crate::api) fn router(node: &Node<RealEnv>, domains: &[String]) -> Router {
    Router::new()
        .fallback(serve)
        .layer(CatchPanicLayer::custom(|_| internal_error()))
        .with_state((super::service(node, domains), node.env().clone()))
}

async fn serve(State((service, env)): State<(S3Service, RealEnv)>, request: Request) -> Response {
    let expects_continue = request.headers().contains_key(header::EXPECT);
    let is_empty = request.body().is_end_stream();
    let request = request.map(|body| match is_empty {
        true => s3s::Body::empty(),
        // Fails if the client stalls, and is drained if the request is rejected.
        false => s3s::Body::http_body_unsync(Body::from_stream(body::pieces(env, body))),
    });
    let mut response = if has_invalid_region(request.headers()) {
        wrong_region()
    } else {
        Box::pin(service.call(request)).await.map_or_else(|_| internal_error(), convert)
    };
    // In these cases the client may get no `100 Continue`. botocore then misreads the next response
    // on the connection, and the server could take the next request for this one's body.
    if expects_continue && (is_empty || !response.status().is_success()) {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// Attaches the document of an error response for the request log.
fn convert(mut response: s3s::HttpResponse) -> Response {
    if response.status().is_server_error()
        && let Some(document) = response.body().bytes()
    {
        let fault = Fault::new(Kind::Internal, String::from_utf8_lossy(&document).into_owned());
        response.extensions_mut().insert(fault);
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
