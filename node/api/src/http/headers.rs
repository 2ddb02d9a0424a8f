//! Header rules for all routes. A request header that changes the meaning of a request is either
//! honoured or rejected, and responses are uncacheable and inert unless a handler says otherwise.

use std::sync::Arc;

use axum::body::HttpBody;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use protocol_base::{Fault, Kind};

use super::digest::Verifier;
use super::visitor;
use crate::common::headers::{insert, list};
use crate::common::problem::{self, Failure};
use crate::common::{Api, body};
use crate::{dav, gateway};

/// The only native route whose writes take preconditions.
const OBJECT_ROUTE: &str = "/api/v1/objects/{bucket}/{*key}";

/// Routes that serve stored bytes, with preconditions and ranges.
pub(super) const ENTITY_ROUTES: [&str; 7] = [
    OBJECT_ROUTE,
    "/api/v1/content/{cid}",
    "/api/v1/blocks/{cid}",
    "/public/{bucket}/{*key}",
    gateway::ROUTES[0],
    gateway::ROUTES[1],
    gateway::ROUTES[2],
];

/// Rejects headers that the route cannot honour, and verifies the body against its digest headers.
pub(super) async fn enforce(State(api): State<Arc<Api>>, request: Request, next: Next) -> Response {
    let Some(route) = request.extensions().get::<MatchedPath>() else {
        return next.run(request).await;
    };
    let rejection = match (unsupported_encoding(request.headers()), check(route.as_str(), &request))
    {
        (Some(rejection), _) => rejection,
        (None, Err(failure)) => failure.into_response(),
        (None, Ok(None)) => return next.run(request).await,
        (None, Ok(Some(verifier))) => {
            let env = api.node.env().clone();
            return next.run(request.map(|body| verifier.wrap(env, body))).await;
        }
    };
    // Dropping the stream drains it, so that the client sees the response instead of a reset.
    drop(body::pieces(api.node.env().clone(), request.into_body()));
    rejection
}

fn check(route: &str, request: &Request) -> Result<Option<Verifier>, Failure> {
    let headers = request.headers();
    if list(headers, "transfer-encoding").any(|coding| !coding.eq_ignore_ascii_case("chunked")) {
        return Err(Failure::invalid("Transfer-Encoding is not supported, except for chunked"));
    }
    if !request.method().is_safe() {
        check_write(route, headers)?;
    } else if !ENTITY_ROUTES.contains(&route)
        && !visitor::ROUTES.contains(&route)
        && !dav::ROUTES.contains(&route)
    {
        // Cache validators and ranges remain allowed: a full response is correct for them.
        reject(headers, &["If-Match", "If-Unmodified-Since"], "this resource has no versions")?;
    }
    match Verifier::of(headers)? {
        // Handlers do not poll an empty body.
        Some(verifier) if request.body().is_end_stream() => {
            verifier.finish().map(|()| None).map_err(Failure::invalid)
        }
        verifier => Ok(verifier),
    }
}

fn check_write(route: &str, headers: &HeaderMap) -> Result<(), Failure> {
    let remedy = "send the whole body, or change part of an object with PATCH and ?offset=N";
    reject(headers, &["Content-Range", "Range", "If-Range"], remedy)?;
    if dav::ROUTES.contains(&route) {
        return Ok(());
    }
    let dates = ["If-Unmodified-Since", "If-Modified-Since"];
    if route == OBJECT_ROUTE {
        return reject(
            headers,
            &dates,
            "dates cannot tell writes within one second apart; use If-Match",
        );
    }
    let reason = "only writes to objects take preconditions";
    reject(headers, &dates, reason)?;
    reject(headers, &["If-Match", "If-None-Match"], reason)
}

fn reject(headers: &HeaderMap, names: &[&str], reason: &str) -> Result<(), Failure> {
    match names.iter().find(|name| headers.contains_key(**name)) {
        Some(name) => {
            Err(Failure::invalid(format!("{name} is not supported on this request: {reason}")))
        }
        None => Ok(()),
    }
}

fn unsupported_encoding(headers: &HeaderMap) -> Option<Response> {
    list(headers, "content-encoding").find(|coding| !coding.eq_ignore_ascii_case("identity"))?;
    let detail = "Content-Encoding is not supported: decode the body, or omit the header to store it as it is";
    let mut response =
        problem::at_status(StatusCode::UNSUPPORTED_MEDIA_TYPE, &Fault::new(Kind::Invalid, detail));
    insert(&mut response, header::ACCEPT_ENCODING, "identity");
    Some(response)
}

/// Adds the protective headers that the handler did not set itself.
pub(super) fn add_defaults(response: &mut Response) {
    // A 304 overwrites the headers of the cached response, which has its own already.
    if response.status() == StatusCode::NOT_MODIFIED {
        return;
    }
    let uncacheable = HeaderValue::from_static("private, no-store");
    response.headers_mut().entry(header::CACHE_CONTROL).or_insert(uncacheable);
    make_inert(response);
}

/// Stops a browser from running scripts in a response, unless the handler set its own policy.
pub(super) fn make_inert(response: &mut Response) {
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
}
