//! WebDAV (RFC 4918, classes 1 and 2), which presents buckets as folder trees.
//!
//! Each method plans its change on one snapshot of the metadata, and then proposes the same
//! conditional commands as the native API. `protocol_api::dav` parses the requests.

mod aliases;
mod call;
mod conditions;
mod cross_origin;
mod delete;
mod error;
mod folder;
mod get;
mod lock;
mod members;
mod multistatus;
mod propfind;
mod proppatch;
mod put;
mod spelling;
mod transfer;
mod tree;
mod write_access;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, options};
use axum::{Extension, Router};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, Stream};
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::dav::BODY_BYTES_MAX;
use protocol_base::{Fault, Kind};
use tokio::sync::oneshot;
use tracing::Instrument as _;

use super::common::allowance::{Allowance, Holder};
use super::common::client::context_of;
use super::common::headers::insert;
use super::common::{Api, Services, auth, basic, body, problem};
use call::{Call, DavRequest};
use error::{DavError, Result};

pub(crate) const ROUTES: [&str; 3] = ["/dav", "/dav/", "/dav/{*path}"];

pub(crate) const METHODS: [&str; 12] = [
    "OPTIONS",
    "GET",
    "HEAD",
    "PUT",
    "DELETE",
    "MKCOL",
    "COPY",
    "MOVE",
    "PROPFIND",
    "PROPPATCH",
    "LOCK",
    "UNLOCK",
];

/// Requests that may run on after their client has left. Each holds one page of a listing.
const DETACHED_MAX: usize = 256;

const CHALLENGE: &str = "Basic realm=\"Shoal\", charset=\"UTF-8\"";

/// The concurrency limit for requests that run under [`detached`].
#[derive(Clone)]
struct DetachedSlots(Arc<Allowance>);

pub(crate) fn router() -> Router<Arc<Api>> {
    // Windows asks the server's root whether it speaks WebDAV.
    let root = Router::new().route("/", options(|| std::future::ready(capabilities())));
    let routes = ROUTES.into_iter().fold(Router::new(), |router, it| router.route(it, any(serve)));
    routes.route_layer(Extension(DetachedSlots(Allowance::new(DETACHED_MAX)))).merge(root)
}

fn capabilities() -> Response {
    let mut response = with_allow(StatusCode::OK.into_response());
    insert(&mut response, HeaderName::from_static("dav"), "1, 2");
    insert(&mut response, HeaderName::from_static("ms-author-via"), "DAV");
    response
}

fn with_allow(mut response: Response) -> Response {
    insert(&mut response, header::ALLOW, &METHODS.join(", "));
    response
}

async fn serve(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(slots): Extension<DetachedSlots>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    // Wrap the body first, so that it is drained even if the request is rejected early.
    let pieces = body::pieces(api.node.env().clone(), body);
    let may_withhold_body = parts.headers.contains_key(header::EXPECT);
    let mut response = match cross_origin::response_headers(&api, &parts).await {
        Ok(headers) => {
            let result = Box::pin(dispatch(api, services, slots, parts, pieces)).await;
            (headers, result.unwrap_or_else(IntoResponse::into_response)).into_response()
        }
        Err(error) => error.into_response(),
    };
    response.headers_mut().append(header::VARY, HeaderValue::from_static("Origin"));
    if response.status() == StatusCode::METHOD_NOT_ALLOWED {
        response = with_allow(response);
    } else if response.status() == StatusCode::UNAUTHORIZED {
        insert(&mut response, header::WWW_AUTHENTICATE, CHALLENGE);
    }
    if may_withhold_body && !response.status().is_success() {
        // Otherwise the client's next request could be read as the body that it never sent.
        insert(&mut response, header::CONNECTION, "close");
    }
    // A browser that has cached Basic credentials also sends them for other sites' pages.
    insert(&mut response, HeaderName::from_static("cross-origin-resource-policy"), "same-origin");
    response
}

async fn dispatch(
    api: Arc<Api>,
    services: Arc<Services>,
    slots: DetachedSlots,
    parts: Parts,
    pieces: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
) -> Result<Response> {
    let Some(method) = METHODS.into_iter().find(|method| parts.method == *method) else {
        let detail = format!("WebDAV does not support {:.20}", parts.method.as_str());
        return Err(DavError::Status(StatusCode::METHOD_NOT_ALLOWED, detail));
    };
    // Office and browsers ask before they sign in, and Office sends an empty bearer token. The
    // answer is the same for every path. Other clients use this request to test a password.
    if method == "OPTIONS" && basic::credentials(&parts.headers).is_none() {
        return Ok(capabilities());
    }
    // Later reads are local, and so see every write that was acknowledged before this request.
    // PUT catches up while it stores the body instead.
    let attempts = if method == "PUT" { auth::LOCAL_FIRST } else { &[Freshness::Latest] };
    let context = context_of(&parts.extensions);
    let Some(caller) = basic::caller(&api, &services, &parts.headers, context, attempts).await?
    else {
        let detail = "sign in with your user name, and your password or a token; with single sign-on, first sign in again in the console";
        return Err(DavError::Status(StatusCode::UNAUTHORIZED, detail.to_owned()));
    };
    let admitted = services.transfers.admit(&caller.user().name, &parts.method, &parts.headers)?;
    let request = Arc::new(DavRequest::new(parts, caller, api.node.env().wall())?);
    let call = Call { api, services, request }.prepared().await?;
    if method == "PUT" {
        return Box::pin(put::file(&call, pieces)).await;
    }
    let body = body::whole(pieces, BODY_BYTES_MAX).await?;
    if !body.is_empty() && !["PROPFIND", "PROPPATCH", "LOCK", "OPTIONS"].contains(&method) {
        let detail = format!("{method} takes no request body");
        return Err(DavError::Status(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail));
    }
    let detach = |work| detached(&call, &slots, work).boxed();
    let work: BoxFuture<'_, Result<Response>> = match method {
        "GET" | "HEAD" => get::serve(&call).boxed(),
        "PROPFIND" => propfind::serve(&call, body).boxed(),
        "PROPPATCH" => proppatch::serve(&call, body).boxed(),
        "MKCOL" => folder::create(&call).boxed(),
        "UNLOCK" => lock::unlock(&call).boxed(),
        "LOCK" => detach(lock::lock(call.clone(), body).boxed()),
        "DELETE" => detach(delete::serve(call.clone()).boxed()),
        "COPY" | "MOVE" => detach(transfer::serve(call.clone()).boxed()),
        _ => return Ok(capabilities()),
    };
    Ok(admitted.respond(work.await?)?)
}

/// Runs a change of several commands to its end, even if the client gives up. A timeout would
/// otherwise leave a folder half moved, or a lock without a holder.
async fn detached(
    Call { api, request, .. }: &Call,
    DetachedSlots(slots): &DetachedSlots,
    work: BoxFuture<'static, Result<Response>>,
) -> Result<Response> {
    let user = Holder::User(request.caller.user().name.clone());
    let slot = slots.try_claim(&[user], 1).ok_or_else(|| {
        let detail = "too many WebDAV changes are in progress";
        Fault::busy(detail, Duration::from_secs(1))
    })?;
    let (sender, receiver) = oneshot::channel();
    let task = async move {
        let result = AssertUnwindSafe(work).catch_unwind().await;
        drop(slot);
        sender.send(result.unwrap_or_else(|payload| Ok(problem::panicked(payload)))).ok();
    };
    api.node.env().spawn("dav.change", task.in_current_span());
    receiver.await.map_err(|_| Fault::new(Kind::Unavailable, "the peer is stopping"))?
}
