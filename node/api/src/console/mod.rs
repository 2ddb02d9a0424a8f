//! Serves the web console from files embedded in the binary.
//!
//! The files hold no cluster data, so they need neither a token nor quorum. The console's source is
//! in `node/console` and is served as written, with no build step.

mod assets;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use protocol_api::Problem;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::s3::ReadVerdict;

use crate::common::conditions;
use assets::{ASSETS, Asset};

/// Allows no inline code and no other origin. Trusted Types leave lit-html's static templates as the
/// only way to create markup from a string. A form starts the download of a long selection.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; media-src 'self'; frame-src 'self'; connect-src 'self'; base-uri 'none'; \
    form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
    trusted-types lit-html; manifest-src 'self'";

/// Assets and their entity tags, by URL path.
type Files = BTreeMap<String, (&'static Asset, String)>;

/// Returns the routes of the page at `/` and its assets under `/console/`.
pub(crate) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let files: Files = ASSETS.iter().map(|asset| (asset.url(), (asset, asset.etag()))).collect();
    Router::new()
        .route("/", get(serve))
        .route("/console/{*path}", get(serve))
        .with_state(Arc::new(files))
}

async fn serve(State(files): State<Arc<Files>>, uri: Uri, request: HeaderMap) -> Response {
    if let Some((asset, etag)) = files.get(uri.path()) {
        return respond(asset, etag, &request);
    }
    let detail = format!("the console has no file {:.200}; reload the page", uri.path());
    let problem = Json(Problem::from(&Fault::new(Kind::NotFound, detail)));
    let content_type = [(header::CONTENT_TYPE, "application/problem+json")];
    (StatusCode::NOT_FOUND, content_type, problem).into_response()
}

fn respond(asset: &Asset, etag: &str, request: &HeaderMap) -> Response {
    let headers = [
        (header::ETAG, etag),
        // Revalidate on every load, so that an upgrade never mixes old and new modules.
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    match conditions::evaluate_etag(request, etag) {
        ReadVerdict::Proceed => {
            (headers, [(header::CONTENT_TYPE, asset.content_type())], asset.bytes).into_response()
        }
        ReadVerdict::NotModified => (StatusCode::NOT_MODIFIED, headers).into_response(),
        ReadVerdict::Failed => StatusCode::PRECONDITION_FAILED.into_response(),
    }
}
