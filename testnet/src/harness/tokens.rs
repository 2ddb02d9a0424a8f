//! A process-wide registry of admin tokens, so that a test needs only a peer's URL to call it.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;

use super::state::ClusterState;

/// Tokens by origin, such as `http://127.0.0.1:PORT`. Bounded by the nodes that this process has
/// used.
static TOKENS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

fn tokens() -> MutexGuard<'static, BTreeMap<String, String>> {
    TOKENS.lock()
}

/// Registers a cluster's token, if it has one, for all of its nodes.
pub(super) fn remember(cluster: &ClusterState) {
    if let Some(token) = &cluster.admin_token {
        tokens().extend(cluster.nodes.iter().map(|node| (node.http.clone(), token.clone())));
    }
}

/// Registers the token of a peer that is not part of a `Testnet`.
#[cfg(feature = "fault-tests")]
pub(crate) fn register(origin: String, token: &str) {
    tokens().insert(origin, token.to_owned());
}

/// Returns the admin token for the peer at `url`.
#[must_use]
pub fn of(url: &str) -> Option<String> {
    let origin: String = url.split('/').take(3).collect::<Vec<_>>().join("/");
    tokens().get(&origin).cloned()
}

/// Adds the admin token for the peer at `url` to a request, if one is registered.
pub fn authorised(request: reqwest::RequestBuilder, url: &str) -> reqwest::RequestBuilder {
    match of(url) {
        Some(token) => request.bearer_auth(token),
        None => request,
    }
}
