//! Takes a request from the HTTP server through parsing and authentication to its operation.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use protocol_api::s3::{BodyDecoder, Domains, FormReader, Head, Signature};
use protocol_base::{Fault, Kind};
use s3s::service::S3Service;
use tower_http::catch_panic::CatchPanicLayer;
use tracing::warn;

use super::error::{Error, ErrorDocument, Result, error, error_document};
use super::handoff::{self, Received};
use super::intake::{self, Reservation};
use super::{auth, call, cross_origin, events, form, render, wanted};
use crate::common::allowance::Claim;
use crate::common::guests::Guest;
use crate::common::transfers::UserRequest;
use crate::common::{Api, Services, body};

/// The shortest time between two warnings about signatures, so that clients cannot flood the log.
const WARNING_INTERVAL_S: u64 = 10;

/// A request extension that receives the name of the S3 operation, for the request metrics.
#[derive(Clone, Debug, Default)]
pub(crate) struct OperationName(Arc<OnceLock<String>>);

impl OperationName {
    pub(crate) fn of(name: &str) -> Self {
        Self(Arc::new(name.to_owned().into()))
    }

    pub(super) fn set(&self, name: &str) {
        self.0.get_or_init(|| name.to_owned());
    }

    /// Returns `None` if the request was rejected before its operation was known.
    pub(crate) fn get(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }
}

/// A request extension with the id under which the request is logged.
#[derive(Clone, Debug)]
pub(crate) struct RequestId(pub(crate) String);

struct Listener {
    node: Node<RealEnv>,
    /// Holds the limits on anonymous traffic, which anonymous S3 reads share with public links.
    services: Arc<Services>,
    service: S3Service,
    streams: events::Streams,
    domains: Domains,
    /// The total bytes of XML that all requests currently hold in memory.
    buffered: AtomicUsize,
    /// The earliest uptime, in seconds, at which the next warning about a wrong signature may be
    /// logged.
    next_warning_s: AtomicU64,
}

/// State that is collected while a request is handled and then attached to its response, whether
/// that is a success or an error.
#[derive(Default)]
struct Exchange {
    cors: HeaderMap,
    /// The slot of an anonymous request.
    guest_slot: Option<Claim>,
    /// A signed request's place among its user's transfers.
    admitted: Option<UserRequest>,
}

/// A response extension with the download slot of an anonymous read.
#[derive(Clone)]
struct GuestSlot(Arc<Claim>);

/// Returns a router that serves every request as an S3 request. Subdomains of `domains` and of
/// `localhost` name buckets.
pub(crate) fn router(api: &Arc<Api>, services: &Arc<Services>, domains: &[String]) -> Router {
    let node = &api.node;
    let listener = Arc::new(Listener {
        node: node.clone(),
        services: Arc::clone(services),
        service: super::service(node),
        streams: events::Streams::new(api),
        domains: Domains::new(domains),
        buffered: AtomicUsize::new(0),
        next_warning_s: AtomicU64::new(0),
    });
    Router::new()
        .fallback(serve)
        .layer(middleware::from_fn(render::finish))
        .layer(middleware::from_fn_with_state(Arc::clone(&listener), pace))
        .layer(CatchPanicLayer::custom(|_| internal_error()))
        .with_state(listener)
}

/// Throttles the response to an anonymous read to the guest rate. This splits the body into smaller
/// frames, so it must run after any middleware that rewrites the body.
async fn pace(State(listener): State<Arc<Listener>>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    match response.extensions_mut().remove().and_then(|GuestSlot(slot)| Arc::into_inner(slot)) {
        Some(slot) => {
            response.map(|body| listener.services.guests.pace(listener.node.env(), body, slot))
        }
        None => response,
    }
}

async fn serve(State(listener): State<Arc<Listener>>, request: Request) -> Response {
    let expects_continue = request.headers().contains_key(header::EXPECT);
    let is_empty = request.body().is_end_stream();
    let id = request.extensions().get::<RequestId>().cloned();
    let operation = request.extensions().get::<OperationName>().cloned().unwrap_or_default();
    let mut exchange = Exchange::default();
    let mut response = Box::pin(listener.handle(request, &mut exchange)).await;
    // The other responses are documents, which `amend` may rewrite.
    if let Some(admitted) = exchange.admitted.filter(|_| operation.get() == Some("GetObject")) {
        response = response.and_then(|response| match response.status().is_success() {
            true => Ok(admitted.respond(response.map(Body::new))?.map(s3s::Body::http_body_unsync)),
            false => Ok(response),
        });
    }
    let mut response = match response.or_else(|error| error.0.to_http_response()) {
        Ok(response) if response.status().as_u16() >= 400 => {
            listener.amend_error(response, id, exchange.guest_slot.take().is_some())
        }
        Ok(response) => amend(response, operation.get()),
        Err(_) => internal_error(),
    };
    if let Some(slot) = exchange.guest_slot {
        response.extensions_mut().insert(GuestSlot(Arc::new(slot)));
    }
    response.headers_mut().extend(exchange.cors);
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
    // The client may get no `100 Continue` if the body is empty or the request fails, so close the
    // connection. Otherwise botocore misreads the next response on it, and the server could mistake
    // the next request for this request's body.
    if expects_continue && (is_empty || !response.status().is_success()) {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

impl Listener {
    async fn handle(&self, request: Request, exchange: &mut Exchange) -> Result<s3s::HttpResponse> {
        let (env, (mut parts, body)) = (self.node.env(), request.into_parts());
        let pieces = body::pieces(env.clone(), body).boxed();
        let mut head = self.parse(&parts)?;
        let signature = Signature::of_request(&head, env.wall());
        let is_anonymous = matches!(signature, Ok(None));
        let is_open_write = is_anonymous
            && ["PUT", "POST", "DELETE"].contains(&head.method.as_str())
            && auth::is_open(&self.node, head.bucket.clone()).await?;
        if is_open_write || (is_anonymous && auth::is_read(&head)) {
            let bucket = head.bucket.as_ref().map_or("", |bucket| bucket.as_str());
            let slot = self.services.guests.admit(env, &Guest::of(&parts.extensions, bucket)).await;
            exchange.guest_slot = Some(slot.map_err(|_| Error::too_many_guests())?);
        }
        exchange.cors =
            cross_origin::response_headers(&self.node, head.bucket.clone(), &parts).await?;
        if parts.method == Method::OPTIONS {
            return Ok(s3s::HttpResponse::default());
        }
        if let Some(reader) = FormReader::of_request(&head)? {
            return Box::pin(form::post(&self.node, parts, &head, reader, pieces)).await;
        }
        let signature = signature?;
        head.adopt_query_headers(signature.as_ref())?;
        let received = Received::of(&head, &parts.extensions)?;
        let mut reservation = Reservation::new(&self.buffered);
        let (body, length) = match signature {
            Some(signature) => {
                let (caller, signer) = auth::authenticate(&self.node, &head, &signature).await?;
                wanted::add_signature(&mut parts.extensions, &signature, &head, env.wall());
                if events::is_requested(&head) {
                    return self.streams.open(&parts, received, signature.access_key()).await;
                }
                let user = &caller.principal.user().name;
                exchange.admitted =
                    Some(self.services.transfers.admit(user, &parts.method, &parts.headers)?);
                parts.extensions.insert(caller);
                let decoder = BodyDecoder::of_request(&head, signer)?;
                intake::prepare(env, &head, &received, pieces, decoder, &mut reservation).await?
            }
            None if events::is_requested(&head) => return Err(call::unsigned()),
            None if is_open_write => {
                let decoder = BodyDecoder::of_request(&head, None)?;
                intake::prepare(env, &head, &received, pieces, decoder, &mut reservation).await?
            }
            // The request is a read or will be refused, so its body is not buffered.
            None => (s3s::Body::empty(), None),
        };
        parts.extensions.insert(received);
        let response = self.service.call(handoff::request(parts, &head, body, length)?).await;
        response.map_err(|cause| error!(InternalError, "{cause:?}"))
    }

    fn parse(&self, parts: &Parts) -> Result<Head> {
        let target = parts.uri.path_and_query().map_or("", |target| target.as_str());
        let headers = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let head = Head::parse(parts.method.as_str(), target, headers, &self.domains)?;
        if let Some(authority) = parts.uri.authority()
            && !head
                .header("host")
                .is_some_and(|host| host.eq_ignore_ascii_case(authority.as_str()))
        {
            return Err(error!(InvalidURI, "the host in the URL differs from the Host header"));
        }
        Ok(head)
    }

    /// Adds the message and request id to an error response, and attaches a `Fault` for the request
    /// log.
    fn amend_error(
        &self,
        mut response: s3s::HttpResponse,
        id: Option<RequestId>,
        is_guest: bool,
    ) -> Response {
        let mut document = ErrorDocument::parse(&text_of(&response));
        if document.code == "SignatureDoesNotMatch" && self.may_warn() {
            warn!(err = %document.message, "rejected an S3 request with a wrong signature");
        }
        let detail = format!("{}: {}", document.code, document.message);
        let status = response.status();
        let kind = if status.is_server_error() { Kind::Internal } else { Kind::Invalid };
        response.extensions_mut().insert(Fault::new(kind, detail));
        // Hide the details from anonymous clients, because server errors can name peers and paths.
        if is_guest && status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED {
            document.message = "the cluster cannot serve this request now; retry later".to_owned();
        }
        *response.body_mut() = document.render(id.as_ref().map(|id| id.0.as_str())).into();
        let headers = response.headers_mut();
        headers.remove(header::CONTENT_LENGTH);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        response.map(Body::new)
    }

    fn may_warn(&self) -> bool {
        let now_s = self.node.env().now().as_nanos() / 1_000_000_000;
        let next_s = self.next_warning_s.load(Ordering::Relaxed);
        let later_s = now_s + WARNING_INTERVAL_S;
        now_s >= next_s && self.next_warning_s.swap(later_s, Ordering::Relaxed) == next_s
    }
}

fn text_of(response: &s3s::HttpResponse) -> String {
    String::from_utf8_lossy(&response.body().bytes().unwrap_or_default()).into_owned()
}

/// Adjusts the status or body of a response where the output types of `s3s` cannot express what S3
/// returns.
fn amend(mut response: s3s::HttpResponse, operation: Option<&str>) -> Response {
    if response.status() == StatusCode::NOT_MODIFIED {
        *response.body_mut() = s3s::Body::empty();
    } else if response.headers().contains_key(header::CONTENT_RANGE) {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    } else if operation == Some("GetObjectAttributes") {
        // This is the only ETag that S3 does not quote.
        let text = text_of(&response).replace("<ETag>\"", "<ETag>").replace("\"</ETag>", "</ETag>");
        *response.body_mut() = text.into();
    } else if operation == Some("CompleteMultipartUpload") && response.body().bytes().is_none() {
        return response.map(|body| Body::from_stream(body.map_ok(without_second_declaration)));
    }
    response.map(Body::new)
}

/// Removes a duplicate XML declaration. A slow `CompleteMultipartUpload` sends its declaration
/// early. If the operation then fails, `s3s` writes another before the error, which makes the
/// document malformed.
fn without_second_declaration(mut frame: Bytes) -> Bytes {
    let start = frame.windows(9).position(|window| window == b"?><Error>");
    frame.split_off(start.map_or(0, |start| start + 2))
}

fn internal_error() -> Response {
    let document = error_document("InternalError", "internal error; see the peer's log");
    (StatusCode::INTERNAL_SERVER_ERROR, [(header::CONTENT_TYPE, "application/xml")], document)
        .into_response()
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use bytes::Bytes;

    use super::{amend, error, text_of};

    #[tokio::test]
    async fn a_slow_completion_that_fails_has_one_xml_declaration() {
        let failure = text_of(&error!(InvalidPart, "late").0.to_http_response().unwrap());
        let frames = ["<?xml version=\"1.0\"?>".to_owned(), " ".to_owned(), failure];
        let frames = frames.map(|text| Ok::<_, std::io::Error>(Bytes::from(text)));
        let body = s3s::Body::http_body_unsync(Body::from_stream(futures::stream::iter(frames)));
        let response = amend(s3s::HttpResponse::new(body), Some("CompleteMultipartUpload"));
        let document = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        assert!(document.starts_with(b"<?xml version=\"1.0\"?> <Error><Code>InvalidPart<"));
    }
}
