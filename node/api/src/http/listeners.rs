//! `/api/v1/listeners`: where this peer serves S3 and websites.

use std::sync::Arc;

use axum::{Extension, Json};
use protocol_api as api;

/// Returns where this peer serves the S3 API and websites.
///
/// Works without quorum.
#[utoipa::path(get, path = "/api/v1/listeners", responses((status = 200, body = api::Listeners)))]
pub(super) async fn show(
    Extension(listeners): Extension<Arc<api::Listeners>>,
) -> Json<api::Listeners> {
    Json(api::Listeners::clone(&listeners))
}
