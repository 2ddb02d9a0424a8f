//! Detects and logs the loss and return of quorum.

use protocol::api;
use tracing::{info, warn};

use super::{INTERVAL, LOCAL_TIMEOUT, cluster};
use crate::env::Env;
use crate::env::real::RealEnv;
use crate::node::Node;

/// Consecutive failed checks before a warning. One can fail just because this process was paused.
const FAILED_CHECKS: u32 = 2;

/// The same at startup, when the other peers may be starting too.
const FAILED_CHECKS_AT_STARTUP: u32 = 10;

/// A peer cannot tell whether the others are gone or were recovered without it.
const LOST_MAJORITY: &str = "if another peer was recovered, restart this one with --rejoin TICKET; \
                             if a majority is lost for good, see `shoald recover --help`";

/// Explains why there is no quorum, from local state. Returns `None` if there is one.
pub(in crate::api) async fn quorum_error(node: &Node<RealEnv>) -> Option<String> {
    let cluster = node.env().in_time(LOCAL_TIMEOUT, cluster(node)).await.ok()?;
    let reason = api::quorum_error(&cluster.peers, node.meta().in_touch().is_ok())?;
    Some(format!("{reason}; {LOST_MAJORITY}"))
}

/// Logs each outage once, and its end.
pub(super) async fn log_changes(node: Node<RealEnv>, is_stopping: impl Fn() -> bool) {
    let env = node.env();
    let (mut failed, mut threshold) = (0_u32, FAILED_CHECKS_AT_STARTUP);
    while !is_stopping() {
        if node.meta().in_touch().is_ok() {
            if failed >= threshold {
                info!("quorum restored");
            }
            (failed, threshold) = (0, FAILED_CHECKS);
        } else {
            failed = failed.saturating_add(1);
            if failed == threshold {
                let reason = quorum_error(&node).await;
                warn!(reason, "quorum lost: reads and writes fail until it is restored");
            }
        }
        env.sleep_until(env.now().after(INTERVAL)).await;
    }
}
