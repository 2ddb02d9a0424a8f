//! The paths of share links.

use std::sync::Arc;

use axum::routing::get;
use axum::{Extension, Router};

use super::serve;
use crate::common::Api;
use crate::http::zip::Budget;

/// The routes of share links. A request for one has a secret in its path, so only its route may be logged.
pub(in crate::http) const ROUTES: [&str; 3] =
    ["/s/{secret}", "/s/{secret}/", "/s/{secret}/{*path}"];

pub(in crate::http) fn router() -> Router<Arc<Api>> {
    Router::new()
        .route(ROUTES[0], get(serve).post(serve))
        .route(ROUTES[1], get(serve))
        .route(ROUTES[2], get(serve).put(serve))
        .route_layer(Extension(Budget::default()))
}
