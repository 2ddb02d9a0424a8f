//! The outermost middleware: request ids, request logs and request metrics.

use std::borrow::Cow;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use axum::body::{Body, HttpBody};
use axum::extract::{MatchedPath, Request, State};
use axum::http::HeaderName;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use node_runtime::env::Env;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use protocol_api::{COPIES_HEADER, ZONES_HEADER};
use protocol_base::Fault;
use tracing::{Instrument, debug, error_span, warn};

use super::disclosure::without_secrets;
use super::{headers, visitor};
use crate::common::headers::insert;
use crate::common::{Api, Services};
use crate::dav;
use crate::monitor::{RouteLabels, is_failure};
use crate::s3::{OperationName, RequestId};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

const S3_REQUEST_ID: HeaderName = HeaderName::from_static("x-amz-request-id");

const REQUEST_ID_BYTES_MAX: usize = 64;

const METHODS: [&str; 7] = ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"];

/// The routes on which a request can store content, besides those of WebDAV and drop boxes.
const CONTENT_ROUTES: [&str; 12] = [
    "/api/v1/blocks/{cid}",
    "/api/v1/content",
    "/api/v1/content/{cid}",
    "/api/v1/content/{cid}/import",
    "/api/v1/objects/{bucket}/{*key}",
    "/api/v1/uploads/{id}/join",
    "s3:CompleteMultipartUpload",
    "s3:CopyObject",
    "s3:PostObject",
    "s3:PutObject",
    "s3:UploadPart",
    "s3:UploadPartCopy",
];

type ObserverState = State<(Arc<Api>, Arc<Services>)>;

/// Observes a request to the native API.
pub(super) async fn observe(
    State((api, services)): ObserverState,
    request: Request,
    next: Next,
) -> Response {
    let mut response = measure(&api, &services, None, request, next).await;
    headers::add_defaults(&mut response);
    response
}

/// Observes a request to the S3 API. Its route label is `s3:OPERATION`.
pub(super) async fn observe_s3(
    State((api, services)): ObserverState,
    mut request: Request,
    next: Next,
) -> Response {
    let operation = OperationName::default();
    request.extensions_mut().insert(operation.clone());
    let mut response = measure(&api, &services, Some(operation), request, next).await;
    if let Some(id) = response.headers().get(REQUEST_ID).cloned() {
        response.headers_mut().insert(S3_REQUEST_ID, id);
    }
    // S3 clients would take a default `Cache-Control` for the object's own.
    headers::make_inert(&mut response);
    response
}

/// Observes a request to a website. Its route label is `s3:Website`.
pub(super) async fn observe_website(
    State((api, services)): ObserverState,
    request: Request,
    next: Next,
) -> Response {
    measure(&api, &services, Some(OperationName::of("Website")), request, next).await
}

async fn measure(
    api: &Api,
    services: &Services,
    s3_operation: Option<OperationName>,
    request: Request,
    next: Next,
) -> Response {
    let metrics = &services.monitor.requests;
    let _in_flight = InFlight::new(&metrics.in_flight);
    let started = api.now();
    let mut labels = labels(&request);
    let uri = request.uri().clone();
    let id =
        client_id(&request).unwrap_or_else(|| format!("{:016x}", api.node.env().prng().next_u64()));
    // At the error level, the span is enabled whenever any line is.
    let span = error_span!("http", request_id = %id);
    let mut request = request.map(|body| CountedBody::wrap(body, &metrics.received_bytes));
    if s3_operation.is_some() {
        request.extensions_mut().insert(RequestId(id.clone()));
    }
    let objects = api.node.objects();
    let degraded_before = objects.degraded_writes();
    let one_zone_before = objects.one_zone_writes();
    let mut response = next.run(request).instrument(span.clone()).await;

    if let Some(operation) = s3_operation {
        labels.route = format!("s3:{}", operation.get().unwrap_or("unmatched"));
    }
    let has_written = (response.status().is_success() || response.status().is_redirection())
        && writes_content(&labels);
    // The count includes concurrent requests, which errs on the safe side. It misses copies that
    // store no block and responses that start before their write ends, hence the second condition.
    if has_written
        && (objects.degraded_writes() != degraded_before
            || Box::pin(objects.writes_one_copy()).await)
    {
        insert(&mut response, HeaderName::from_static(COPIES_HEADER), "1");
    }
    if has_written && objects.one_zone_writes() != one_zone_before {
        insert(&mut response, HeaderName::from_static(ZONES_HEADER), "1");
    }
    let _entered = span.enter();
    let status = response.status().as_u16();
    let elapsed = api.now().since(started);
    let is_link = visitor::ROUTES.contains(&labels.route.as_str());
    // A link that is mistyped or sent to another listener still has its secret, and errors quote it.
    let may_have_secret = labels.route == "unmatched" || uri.path().contains("/s/");
    let for_log = |text| match may_have_secret {
        true => Cow::Owned(without_secrets(text)),
        false => Cow::Borrowed(text),
    };
    let method = labels.method;
    let path = for_log(if is_link { labels.route.as_str() } else { uri.path() });
    let path = &*path;
    let err = response.extensions().get::<Fault>().map(|fault| for_log(fault.detail.as_str()));
    let err = err.as_deref();
    if is_failure(status) && !labels.is_monitoring() && may_warn(api, services) {
        warn!(method, route = labels.route, status, ?elapsed, err, "request failed");
    } else {
        debug!(method, path, status, ?elapsed, err, "request served");
    }
    metrics.record(labels, status, elapsed);
    insert(&mut response, REQUEST_ID, &id);
    response.map(|body| CountedBody::wrap(body, &metrics.sent_bytes))
}

fn writes_content(labels: &RouteLabels) -> bool {
    let route = labels.route.as_str();
    matches!(labels.method, "PUT" | "POST" | "PATCH" | "COPY")
        && (CONTENT_ROUTES.contains(&route)
            || dav::ROUTES.contains(&route)
            || (labels.method == "PUT" && visitor::ROUTES.contains(&route)))
}

/// Allows one warning per second, so that an outage does not flood the log.
fn may_warn(api: &Api, services: &Services) -> bool {
    let second = api.now().as_nanos() / 1_000_000_000;
    services.next_warning_s.fetch_max(second + 1, Ordering::Relaxed) <= second
}

fn labels(request: &Request) -> RouteLabels {
    let method = METHODS
        .into_iter()
        .chain(dav::METHODS)
        .find(|method| request.method() == method)
        .unwrap_or("other");
    let route = request.extensions().get::<MatchedPath>().map_or("unmatched", MatchedPath::as_str);
    RouteLabels { method, route: route.to_owned() }
}

/// Returns the id that the client or a proxy chose, if it is safe to log.
fn client_id(request: &Request) -> Option<String> {
    let id = request.headers().get(REQUEST_ID)?.to_str().ok()?;
    let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    (is_plain && (1..=REQUEST_ID_BYTES_MAX).contains(&id.len())).then(|| id.to_owned())
}

/// Counts a request until it completes or is cancelled.
struct InFlight<'a>(&'a Gauge);

impl<'a> InFlight<'a> {
    fn new(gauge: &'a Gauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Counts the bytes of a body. Unlike a mapped stream, it preserves the body's known length.
struct CountedBody {
    inner: Body,
    bytes: Counter,
}

impl CountedBody {
    fn wrap(inner: Body, bytes: &Counter) -> Body {
        if inner.is_end_stream() { inner } else { Body::new(Self { inner, bytes: bytes.clone() }) }
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.inner).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.bytes.inc_by(frame.data_ref().map_or(0, Bytes::len) as u64);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
