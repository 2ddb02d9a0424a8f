//! Renders errors as problem documents (RFC 9457). `protocol_base::error` maps each kind to its status.

use std::any::Any;

use axum::Json;
use axum::http::{HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use protocol_api::Problem;
use protocol_base::{Fault, Kind};
use tracing::error;

/// The longest axum rejection message that is passed on.
const REFUSAL_BYTES_MAX: usize = 4096;

/// An error that a handler returns to the client.
#[derive(Debug)]
pub(crate) struct Failure(pub(crate) Fault);

impl Failure {
    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self(Fault::new(Kind::Invalid, detail))
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self(fault)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let problem = Problem::from(&self.0);
        let status =
            StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let retry_after = self.0.retry_after;
        let mut response =
            respond(status, &problem, retry_after.map(|after| after.as_secs().max(1)));
        // Attach the fault for the middleware that logs and explains failures.
        response.extensions_mut().insert(self.0);
        response
    }
}

fn respond(status: StatusCode, problem: &Problem, retry_after_s: Option<u64>) -> Response {
    let mut response = (status, Json(problem)).into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    if let Some(seconds) = retry_after_s {
        headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

/// Converts axum's plain-text rejections, such as an invalid path or JSON body, to problem
/// documents.
pub(crate) async fn documented(response: Response) -> Response {
    let status = response.status();
    let is_text = response
        .headers()
        .get(header::CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    if !status.is_client_error() || !is_text {
        return response;
    }
    let text = axum::body::to_bytes(response.into_body(), REFUSAL_BYTES_MAX).await;
    let detail = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
    at_status(status, &Fault::new(Kind::Invalid, detail))
}

pub(crate) async fn no_such_path(uri: Uri) -> Response {
    let path: String = uri.path().chars().take(200).collect();
    Failure(Fault::new(Kind::NotFound, format!("no route matches {path}"))).into_response()
}

pub(crate) async fn no_such_method(method: Method, uri: Uri) -> Response {
    let path: String = uri.path().chars().take(200).collect();
    let fault = Fault::new(Kind::Invalid, format!("{path} does not support {method}"));
    at_status(StatusCode::METHOD_NOT_ALLOWED, &fault)
}

/// Returns a problem document with a more specific status than that of the fault's kind.
pub(crate) fn at_status(status: StatusCode, fault: &Fault) -> Response {
    let problem = Problem { status: status.as_u16(), ..Problem::from(fault) };
    respond(status, &problem, None)
}

pub(crate) fn panicked(_payload: Box<dyn Any + Send + 'static>) -> Response {
    error!("a request handler panicked");
    let detail = "internal error; search this peer's log for the X-Request-Id of this response";
    Failure(Fault::new(Kind::Internal, detail)).into_response()
}
