//! Advises clusters that have two storage peers.

use cli_client::discovery;
use cli_client::endpoint::Endpoints;
use cli_client::status::Snapshot;
use protocol_api::doctor::storage_peers;

use super::Severity::Warning;
use super::{Check, Finding};

pub(super) async fn two_machines(endpoints: &Endpoints, snapshot: &Snapshot) -> Vec<Finding> {
    let mut check = Check::new("two-machines");
    let status = &snapshot.status;
    if storage_peers(status).count() != 2 {
        return check.findings;
    }
    if status.peers.len() == 2 {
        let remedy = "Add a small third machine with `sudo shoald setup --join TICKET --witness`, then run `shoal cluster config --degraded-writes true`.";
        check.report(Warning, "two machines cannot take over from each other", remedy);
    } else if status.replicas > 1
        && snapshot.status.peer_details.values().any(|peer| peer.witness)
        && matches!(discovery::options(endpoints).await, Ok(Some(it)) if !it.degraded_writes)
    {
        let remedy = "Add a storage peer, or accept one copy during an outage with `shoal cluster config --degraded-writes true`.";
        check.report(Warning, "uploads stop while either storage peer is offline", remedy);
    }
    check.findings
}
