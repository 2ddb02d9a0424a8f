//! Names the right port to an S3 client that reaches the console's, and to a browser that reaches
//! the S3 API's.

use axum::extract::{MatchedPath, Request, State};
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};

use super::RouterOptions;
use crate::common::headers::list;
use crate::s3::error_document;

/// Headers that only S3 clients send. Proxies add others that start with `x-amz-`.
const S3_HEADERS: [&str; 2] = ["x-amz-content-sha256", "amz-sdk-invocation-id"];

/// Answers an S3 request with an S3 error. The client would otherwise read the console's page as an
/// empty list of buckets, and an unknown route as a missing bucket.
pub(super) async fn on_native_port(
    State(s3_port): State<Option<u16>>,
    request: Request,
    next: Next,
) -> Response {
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let headers = request.headers();
    let is_s3 = S3_HEADERS.iter().any(|name| headers.contains_key(*name))
        || headers.get(header::AUTHORIZATION).is_some_and(|it| it.as_bytes().starts_with(b"AWS"));
    if !is_s3 || route.is_some_and(|route| route != "/") || wants_page(&request) {
        return next.run(request).await;
    }
    let advice = match s3_port {
        Some(port) => format!("use port {port} in the endpoint"),
        None => "the s3 setting of this machine turns it on".to_owned(),
    };
    let message = format!("this port serves Shoal's console and not the S3 API; {advice}");
    let document = error_document("InvalidRequest", &message);
    (StatusCode::BAD_REQUEST, [(header::CONTENT_TYPE, "application/xml")], document).into_response()
}

/// Replaces the refusal of a browser's request for the front page with a link to the console.
pub(super) async fn on_s3_port(
    State(options): State<RouterOptions>,
    request: Request,
    next: Next,
) -> Response {
    let is_front_page = request.uri().path_and_query().is_some_and(|target| *target == "/");
    let address = options.native_address.filter(|_| is_front_page && wants_page(&request));
    let Some(port) = address.map(|address| address.port()) else { return next.run(request).await };
    // An authority has no quotes or angle brackets, so it needs no escaping.
    let host = request.headers().get(header::HOST).map(|host| Authority::try_from(host.as_bytes()));
    let host = host.and_then(Result::ok).or_else(|| request.uri().authority().cloned());
    let response = next.run(request).await;
    let Some(host) = host.filter(|_| response.status() == StatusCode::FORBIDDEN) else {
        return response;
    };
    let url =
        format!("{}://{}:{port}/", if options.is_tls { "https" } else { "http" }, host.host());
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>Shoal</title><p>This port is for S3 programs. Your files are at \
         <a href=\"{url}\">{url}</a>.</p></html>\n"
    );
    (StatusCode::FORBIDDEN, Html(page)).into_response()
}

fn wants_page(request: &Request) -> bool {
    request.method() == Method::GET && list(request.headers(), "accept").any(|it| it == "text/html")
}
