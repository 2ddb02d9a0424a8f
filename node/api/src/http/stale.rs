//! `--stale-reads`: serves reads from the local metadata when there is no quorum.

use axum::Router;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::middleware::{self, Next};
use axum::response::Response;
use node_services::meta::allow_stale_reads;
use protocol_api::STALE_HEADER;

use super::RouterOptions;

/// Applies the setting to every route of `router`.
pub(super) fn apply(router: Router, options: RouterOptions) -> Router {
    if options.stale_reads { router.layer(middleware::from_fn(allow)) } else { router }
}

async fn allow(request: Request, next: Next) -> Response {
    if !request.method().is_safe() && request.method() != "PROPFIND" {
        return next.run(request).await;
    }
    let (mut response, is_stale) = allow_stale_reads(next.run(request)).await;
    if is_stale {
        response.headers_mut().insert(STALE_HEADER, HeaderValue::from_static("true"));
    }
    response
}
