//! Starts the peer that the routes serve.

use futures::future::LocalBoxFuture;
use node_drivers::env::real::RealEnv;
use node_peer::{Node, NodeSettings};
use protocol_base::Fault;

/// Calls [`node_peer::start`]. The peer is generic, so rustc compiles it in each crate that uses it.
/// Boxing it here lets the routes and the background tasks share one copy of their common code.
pub fn start(
    env: RealEnv,
    settings: NodeSettings,
) -> LocalBoxFuture<'static, Result<Node<RealEnv>, Fault>> {
    Box::pin(node_peer::start(env, settings))
}
