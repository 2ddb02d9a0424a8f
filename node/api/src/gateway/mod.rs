//! The IPFS gateway at `/ipfs/{cid}[/path]`: verifiable blocks and CARs, and plain files for browsers.
//!
//! Specification: <https://specs.ipfs.tech/http-gateways/trustless-gateway/>

mod access;
mod listing;
mod plain;
mod public_index;
mod request;
mod trustless;

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use axum::routing::{get, options};
use axum::{Extension, middleware};
use protocol_api::Problem;
use protocol_api::gateway::{Format, NegotiationError};
use protocol_base::cid::{CidError, VersionedCid};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::Principal;
use serde::Deserialize;
use utoipa_axum::router::OpenApiRouter;

use super::common::client::context_of;
use super::common::problem::{self, Failure};
use super::common::route::routes;
use super::common::{Api, Services, auth, guests};
use access::Authorizer;
use request::GatewayRequest;

/// The routes. A wildcard does not match an empty path, so the trailing slash needs its own.
pub(crate) const ROUTES: [&str; 3] = ["/ipfs/{cid}", "/ipfs/{cid}/", "/ipfs/{cid}/{*path}"];

/// The CID that clients request to detect a gateway.
const PROBE_CID: &str = "bafkqaaa";

/// Returns the gateway's routes and starts the task of its index.
pub(crate) fn router(api: &Api) -> OpenApiRouter<Arc<Api>> {
    let router = OpenApiRouter::new()
        .routes(routes!(read_root))
        .routes(routes!(read_path))
        .route(ROUTES[1], get(read_root));
    let preflight = || options(|| std::future::ready(StatusCode::NO_CONTENT));
    ROUTES
        .into_iter()
        .fold(router, |router, route| router.route(route, preflight()))
        .route_layer(Extension(Arc::new(Authorizer::start(&api.node))))
        .route_layer(middleware::map_response(|response: Response| {
            std::future::ready(with_cors(response))
        }))
}

#[derive(Deserialize)]
struct ContentPath {
    cid: String,
    #[serde(default)]
    path: String,
}

/// Reads content through the IPFS gateway.
///
/// Without a bearer token, only published content is served, and none while the audience is
/// `friends`. Session cookies are ignored.
#[utoipa::path(get, path = "/ipfs/{cid}", security((), ("token" = [])),
    params(("format" = Option<String>, Query), ("dag-scope" = Option<String>, Query),
        ("entity-bytes" = Option<String>, Query), ("car-dups" = Option<String>, Query),
        ("filename" = Option<String>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 301), (status = 304),
        (status = 404, body = Problem), (status = 429, body = Problem)))]
async fn read_root(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    Extension(authorizer): Extension<Arc<Authorizer>>,
    Path(ContentPath { cid, path }): Path<ContentPath>,
    Query(query): Query<Vec<(String, String)>>,
    parts: Parts,
) -> Result<Response, Failure> {
    let accept = parts.headers.get_all(header::ACCEPT).iter();
    let accept: Vec<&str> = accept.filter_map(|line| line.to_str().ok()).collect();
    let format = match Format::negotiate(&query, &accept.join(",")) {
        Err(error @ NegotiationError::NotAcceptable) => {
            let fault = Fault::new(Kind::Invalid, error.to_string());
            return Ok(problem::at_status(StatusCode::NOT_ACCEPTABLE, &fault));
        }
        format => format.map_err(|error| Failure::invalid(error.to_string()))?,
    };
    let request = GatewayRequest { path, query, parts, format };
    if cid == PROBE_CID && request.segments().next().is_none() {
        return trustless::probe(&request);
    }
    let root: VersionedCid = cid.parse().map_err(|error: CidError| {
        // A valid CID of another kind is content that this cluster does not have.
        let is_valid = matches!(error, CidError::Unsupported { .. });
        Fault::new(if is_valid { Kind::NotFound } else { Kind::Invalid }, error.to_string())
    })?;
    let Some(token) = auth::Credential::bearer(&request.parts.headers) else {
        let guest = guests::Guest::of(&request.parts.extensions, &root.cid().to_string());
        let slot = services.guests.admit(api.node.env(), &guest).await?;
        let response = Box::pin(respond(&api, &authorizer, None, root, &request)).await;
        let response = response.map_err(guests::redact)?;
        return Ok(response.map(|body| services.guests.pace(api.node.env(), body, slot)));
    };
    match token.latest_principal(&api, &services).await? {
        Some(user) => {
            let user = user.with_context(context_of(&request.parts.extensions));
            Box::pin(respond(&api, &authorizer, Some(user), root, &request)).await
        }
        None => Ok(auth::unauthorized(auth::INVALID_TOKEN)),
    }
}

/// Reads an entry of a directory tree through the IPFS gateway.
///
/// A CAR starts with the blocks that prove the path.
#[utoipa::path(get, path = "/ipfs/{cid}/{*path}", security((), ("token" = [])),
    params(("format" = Option<String>, Query), ("dag-scope" = Option<String>, Query),
        ("entity-bytes" = Option<String>, Query), ("car-dups" = Option<String>, Query),
        ("filename" = Option<String>, Query)),
    responses((status = 200, body = Vec<u8>), (status = 206, body = Vec<u8>), (status = 301), (status = 304),
        (status = 404, body = Problem), (status = 429, body = Problem)))]
async fn read_path(
    api: State<Arc<Api>>,
    services: Extension<Arc<Services>>,
    authorizer: Extension<Arc<Authorizer>>,
    path: Path<ContentPath>,
    query: Query<Vec<(String, String)>>,
    parts: Parts,
) -> Result<Response, Failure> {
    read_root(api, services, authorizer, path, query, parts).await
}

async fn respond(
    api: &Api,
    authorizer: &Arc<Authorizer>,
    user: Option<Principal>,
    root: VersionedCid,
    request: &GatewayRequest,
) -> Result<Response, Failure> {
    // Caches must revalidate, so that unpublishing and revoking take effect at once.
    let caching = if user.is_some() { "private, no-cache" } else { "public, no-cache" };
    let Some((reader, block)) = authorizer.open(user, root.cid()).await? else {
        let kind = if request.is_only_if_cached() { Kind::Precondition } else { Kind::NotFound };
        let detail = format!("content {root} does not exist here, or you may not read it");
        return Err(Fault::new(kind, detail).into());
    };
    let target = request.resolve(&reader, root, block).await?;
    let roots = target.segment_roots.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let mut response = match request.format {
        Format::Plain => plain::respond(api, request, reader, target).await?,
        Format::Raw => trustless::block(api, request, target).await?,
        Format::Car { scope, duplicates } => {
            trustless::car(request, reader, &target, scope, duplicates)?
        }
    };
    let path = request.parts.uri.path();
    for (name, value) in
        [("cache-control", caching), ("x-ipfs-path", path), ("x-ipfs-roots", &roots)]
    {
        request::set_header(&mut response, name, value);
    }
    Ok(response)
}

/// Lets pages of any origin read responses. This is safe because the gateway ignores cookies.
fn with_cors(mut response: Response) -> Response {
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, OPTIONS"),
        // The wildcard does not cover `Authorization`.
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, *"),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, "*"),
        (header::VARY, "Accept, Authorization"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
