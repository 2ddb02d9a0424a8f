//! `/api/v1/cluster/backup`: streams a snapshot of the metadata.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use futures::stream;
use node_runtime::env::Env;
use protocol_api as api;
use protocol_base::Fault;
use protocol_base::limits::UNREAD_MAX;
use protocol_metadata::backup::COMPRESSED_MEDIA_TYPE;
use protocol_metadata::metadata::FeatureLevel;
use tokio::sync::mpsc;

use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::{Api, Services};

/// Returns a consistent, checksummed snapshot of the metadata, for `shoald recover --from`.
///
/// It contains no blocks, but does contain the catalog signing key. Requires an administrator.
/// In `Accept: application/vnd.shoal.backup.v2; level=N`, the parameter names the highest feature
/// level that the client accepts in the header.
#[utoipa::path(get, path = "/api/v1/cluster/backup", responses(
    (status = 200, body = String, content_type = "application/octet-stream"), (status = 429, body = api::Problem)))]
pub(super) async fn download(
    State(api): State<Arc<Api>>,
    Extension(services): Extension<Arc<Services>>,
    caller: Caller,
    request_headers: HeaderMap,
) -> Result<Response, Failure> {
    caller.must_be_admin()?;
    let slot = Arc::clone(&services.backups).try_acquire_owned().map_err(|_| {
        Fault::busy("this peer is already serving a backup", Duration::from_secs(5))
    })?;
    let accept = request_headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let mut backup = api.node.meta().backup(client_level(accept.unwrap_or_default())).await?;
    let (sender, mut receiver) = mpsc::channel(1);
    let env = api.node.env().clone();
    // A task of its own can time out while the connection is not being polled.
    api.node.env().spawn("backup", async move {
        let _slot = slot;
        while let Some(chunk) = backup.next().await.transpose() {
            let has_failed = chunk.is_err();
            let sent = env.within(UNREAD_MAX, sender.send(chunk)).await;
            if has_failed || !matches!(sent, Some(Ok(()))) {
                return;
            }
        }
    });
    let body = Body::from_stream(stream::poll_fn(move |context| receiver.poll_recv(context)));
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"metadata.backup\""),
    ];
    Ok((headers, body).into_response())
}

/// Returns the highest level that a client with this `Accept` header is sure to support.
fn client_level(accept: &str) -> FeatureLevel {
    let media_type = accept.split(',').find(|it| it.contains(COMPRESSED_MEDIA_TYPE));
    let mut parameters = media_type.unwrap_or_default().split(';');
    let level = parameters.find_map(|it| it.trim().strip_prefix("level=")?.parse().ok());
    level.map_or(FeatureLevel::FLOOR, FeatureLevel)
}
