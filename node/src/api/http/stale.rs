//! `--stale-reads`: serves reads from the local metadata when there is no quorum.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::Next;
use axum::response::Response;
use protocol::api::STALE_HEADER;

use super::Api;
use crate::env::Env;
use crate::meta::Freshness;

/// How often a waiting read checks whether the quorum is lost.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Marks a request that is not to wait for the leader again.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadLocally;

/// Catches up with the leader if possible, and otherwise marks the response as stale.
pub(super) async fn allow(
    State(api): State<Arc<Api>>,
    mut request: Request,
    next: Next,
) -> Response {
    if !request.method().is_safe() {
        return next.run(request).await;
    }
    let is_stale = tokio::select! {
        biased; // do not wait for a leader that is known to be gone
        () = until_quorum_is_lost(&api) => true,
        caught_up = api.node.meta().read(Freshness::Latest, |_| Ok(())) => caught_up.is_err(),
    };
    request.extensions_mut().insert(ReadLocally);
    let mut response = next.run(request).await;
    if is_stale {
        response.headers_mut().insert(STALE_HEADER, HeaderValue::from_static("true"));
    }
    response
}

async fn until_quorum_is_lost(api: &Api) {
    while api.node.meta().in_touch().is_ok() {
        api.node.env().sleep_until(api.now().after(POLL_INTERVAL)).await;
    }
}
