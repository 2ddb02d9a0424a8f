//! Detects and logs the loss and return of quorum.

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::{Disk, Env};
use node_services::calls::GetStats;
use protocol_api as api;
use protocol_base::WallTime;
use protocol_base::limits::DISK_RESERVE_BYTES_MAX;
use protocol_base::wire::Class;
use tracing::{error, info, warn};

use super::{INTERVAL, LOCAL_TIMEOUT, cluster, members, removal_reason};

/// Consecutive failed checks before a warning. One can fail just because this process was paused.
const FAILED_CHECKS: u32 = 2;

/// Consecutive failed checks before a warning at startup, when other peers may be starting too.
const FAILED_CHECKS_AT_STARTUP: u32 = 10;

/// How many members a peer without a leader asks for their voters.
const ASKED_MAX: usize = 8;

/// A peer that reaches no other member cannot tell whether they are gone or were recovered without it.
const LOST_MAJORITY: &str = "if another peer was recovered, restart this one with --rejoin TICKET; \
                             if a majority is lost for good, see `shoald recover --help`";

/// Explains from local state why a request found the cluster unavailable, if the cause is known.
pub(crate) async fn outage_reason(node: &Node<RealEnv>, is_write: bool) -> Option<String> {
    let reason = quorum_error(node).await;
    if reason.is_none() && is_write && is_metadata_disk_full(node).await {
        let reason = "the file system of this peer's data directory is full, so metadata changes \
                      wait; free some space on it";
        return Some(reason.to_owned());
    }
    reason
}

async fn is_metadata_disk_full(node: &Node<RealEnv>) -> bool {
    let space = node.env().within(LOCAL_TIMEOUT, node.env().disk().metadata_space()).await;
    matches!(space, Some(Ok(space)) if space.free_bytes < DISK_RESERVE_BYTES_MAX)
}

/// Explains why there is no quorum, from local state. Returns `None` if there is one.
async fn quorum_error(node: &Node<RealEnv>) -> Option<String> {
    if let Some(reason) = removal_reason(node) {
        return Some(reason);
    }
    // A peer with a stuck disk loses contact with healthy voters, and must not suggest recovery.
    if let Err(stuck) = node.meta().check_disk_progress() {
        return Some(format!("{}; free space on it or check the device", stuck.detail));
    }
    let mut peers = node.env().in_time(LOCAL_TIMEOUT, cluster(node)).await.ok()?.peers;
    let (view, has_leader) = (node.peers().view(), node.meta().check_quorum_contact().is_ok());
    if !has_leader {
        let others = view.peers().keys().filter(|it| **it != view.own() && view.is_online(**it));
        let ask =
            |peer: &_| node.objects().rpc.call(*peer, Class::Control, GetStats, LOCAL_TIMEOUT);
        let reports = join_all(others.take(ASKED_MAX).map(ask)).await;
        let details = reports.iter().flatten().map(|report| &report.details);
        members::show_newest_voters(node, &mut peers, details);
    }
    let reason = api::quorum_error(&peers, has_leader)?;
    if view.is_part_time(view.own()) {
        return Some(format!("{reason}, unless this part-time machine is away from its network"));
    }
    Some(with_remedy(&reason, &peers, node.env().wall()))
}

/// Recovery does harm while a majority of voters is running: when the leader merely stalls, or a
/// wrong clock makes healthy voters look offline.
fn with_remedy(reason: &str, peers: &[api::Peer], now: WallTime) -> String {
    let voters = || peers.iter().filter(|peer| peer.is_voter());
    let online = voters().filter(|peer| peer.is_online()).count();
    match api::clock_error(now) {
        Some(clock) => format!("no quorum: {clock}"),
        None if api::doctor::lacks_majority(online as u64, voters().count() as u64) => {
            format!("{reason}; {LOST_MAJORITY}")
        }
        None => format!("{reason}; try again shortly"),
    }
}

/// Logs each outage once, and its end.
pub(super) async fn log_changes(node: Node<RealEnv>, is_stopping: impl Fn() -> bool) {
    let env = node.env();
    if let Some(reason) = api::clock_error(env.wall()) {
        error!("{reason}");
    }
    let mut failed = 0_u32;
    let mut threshold = FAILED_CHECKS_AT_STARTUP;
    while !is_stopping() {
        if node.meta().check_quorum_if_silent().is_ok() {
            if failed >= threshold {
                info!("quorum restored");
            }
            (failed, threshold) = (0, FAILED_CHECKS);
        } else {
            failed = failed.saturating_add(1);
            if failed == threshold {
                let reason = quorum_error(&node).await;
                warn!(reason, "quorum lost");
            }
        }
        env.sleep_until(env.now().after(INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::{WallTime, api, with_remedy};

    const NOW_MS: u64 = 1_800_000_000_000;

    /// One letter per peer: `v` is a voter, `l` a learner; upper case is online.
    fn error(layout: &str, now_ms: u64) -> String {
        let peer = |letter: char| api::Peer {
            state: if letter.is_uppercase() { "alive" } else { "dead" }.to_owned(),
            raft: if "vV".contains(letter) { "voter" } else { "learner" }.to_owned(),
            ..api::Peer::default()
        };
        let peers: Vec<_> = layout.chars().map(peer).collect();
        with_remedy("no quorum", &peers, WallTime::from_unix_millis(now_ms))
    }

    #[test]
    fn recovery_is_suggested_only_while_no_majority_responds() {
        for layout in ["V", "VVV", "VVv", "VVvlll", "L"] {
            assert_eq!(error(layout, NOW_MS), "no quorum; try again shortly", "{layout}");
        }
        for layout in ["vL", "Vv", "Vvv", "VvvLL"] {
            assert!(error(layout, NOW_MS).contains("shoald recover"), "{layout}");
        }
    }

    #[test]
    fn recovery_is_not_suggested_to_a_peer_with_an_unset_clock() {
        let error = error("Vvv", 60_000);
        assert!(error.contains("clock says 1970") && !error.contains("recover"));
    }
}
